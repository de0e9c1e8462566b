//! Reads the addresses on which the new gateway will listen.

use std::net::{Ipv4Addr, SocketAddr};

use clap::Args;

use super::{error::InitError, platform::Target};

#[derive(Args, Clone, Copy, Debug, Default)]
pub(super) struct Addresses {
    /// The gateway's address for clients, or only its port. By default `127.0.0.1:8080`.
    #[arg(long, value_name = "ADDRESS", value_parser = parse)]
    pub(super) listen: Option<SocketAddr>,
    /// The same for metrics, health checks and `oncegate keys`. By default `127.0.0.1:9090`.
    #[arg(long, value_name = "ADDRESS", value_parser = parse)]
    pub(super) admin: Option<SocketAddr>,
}

impl Addresses {
    /// Refuses an address that would have no effect, or that the `target` can't use.
    pub(super) fn check(self, target: Option<Target>, file_exists: bool) -> Result<(), InitError> {
        let flag = match (self.listen, self.admin) {
            (None, None) => return Ok(()),
            (Some(_), None) => "--listen",
            (_, Some(_)) => "--admin",
        };
        let is_published = self.listen.is_some_and(|it| it.ip() != Ipv4Addr::LOCALHOST);
        let mistake = match target {
            _ if file_exists => "is only for a new file; the existing one has its addresses",
            Some(Target::Helm) => "has no use in a pod, which has ports of its own; leave it out",
            Some(Target::Docker) if self.admin.is_some() => {
                "the image's health check needs the default; leave it out"
            }
            Some(Target::Docker) if is_published => {
                "`docker run` decides who can connect; write only a port, like `8081`"
            }
            Some(Target::Docker) | None => return Ok(()),
        };
        Err(InitError::Mistake { flag, mistake: mistake.to_owned() })
    }
}

fn parse(text: &str) -> Result<SocketAddr, &'static str> {
    let port = text.trim_prefix("localhost:").parse::<u16>();
    let address =
        port.map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port))).or_else(|_| text.parse());
    address.map_err(|_| "write a port like `8081`, or an IP address and a port like `0.0.0.0:8081`")
}
