//! Reads the options and the configuration, and makes a rehearsal of them.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::PathBuf,
};

use clap::Args;
use oncegate_core::settings::ProcessEnvironment;
use uuid::Uuid;

use super::{
    Rehearsal, introduction::Introduction, isolation, production, refusal::Refusal, test_system,
};
use crate::{
    app::Addresses,
    config::{self, Config, Setup},
};

#[derive(Args, Debug)]
pub(crate) struct Rehearse {
    /// The URL of the test system, with its base path if it has one. If the file has several upstreams,
    /// write `--upstream NAME=URL` for each.
    #[arg(long, value_name = "URL")]
    upstream: Vec<String>,
    /// The configuration file.
    #[arg(long, value_name = "FILE", default_value = config::DEFAULT_FILE)]
    config: PathBuf,
    /// The gateway's address. By default 127.0.0.1:8180. Port 0 picks a free port.
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<SocketAddr>,
    /// The address for the console and the operator's API. By default 127.0.0.1:9190.
    #[arg(long, value_name = "ADDRESS")]
    admin: Option<SocketAddr>,
}

const LISTEN: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8180);
const ADMIN: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9190);

// === impl Rehearse ===

impl Rehearse {
    /// Looks up names, but connects to nothing.
    pub(crate) async fn prepare(&self) -> Result<Rehearsal, Refusal> {
        let (file, lacking) = Setup::load_for_rehearsal(&self.config, &ProcessEnvironment)
            .map_err(Refusal::Config)?;
        let systems = test_system::of_upstreams(&self.upstream, &file).map_err(Refusal::Usage)?;
        isolation::refuse_stand_ins(&file, &lacking).map_err(Refusal::Usage)?;
        let addresses = Addresses {
            public: address("--listen", self.listen, LISTEN, &file)?,
            admin: address("--admin", self.admin, ADMIN, &file)?,
        };
        let unresolved =
            production::refuse(&systems, &file, addresses).await.map_err(Refusal::Usage)?;
        let token = Uuid::new_v4().simple().to_string();
        let setup = isolation::isolated(file.clone(), &systems, addresses, &token);
        let setup = setup.without_dangers().map_err(Refusal::Config)?;
        let introduction = Introduction::new(&file, &setup, &systems, &unresolved, token);
        Ok(Rehearsal { setup, introduction })
    }
}

/// Refuses a default that is a port of the real gateway, because real clients could arrive there.
fn address(
    flag: &str,
    given: Option<SocketAddr>,
    default: SocketAddr,
    file: &Config,
) -> Result<SocketAddr, Refusal> {
    let real_ports = [file.listen.address.port(), file.admin.address.port()];
    match given {
        Some(given) => Ok(given),
        None if real_ports.contains(&default.port()) => Err(Refusal::Usage(format!(
            "the file's own gateway has port {}, which a rehearsal takes by default; name another \
             address with {flag}",
            default.port()
        ))),
        None => Ok(default),
    }
}
