//! Opens the addresses of the gateway, or uses the sockets of another process.

use std::{
    io,
    net::{SocketAddr, TcpListener},
    num::NonZero,
    sync::Arc,
    thread,
};

use oncegate_core::tls::{Acceptance, Reloaded};

use super::{RunError, build, descriptors::Descriptors, handover::Sockets};
use crate::{
    config::Config,
    server::{self, Bound, Server},
};

/// The addresses of a gateway, bound.
#[derive(Debug)]
pub(super) struct Listeners {
    pub(super) public: Bound,
    pub(super) admin: Bound,
    /// Copies of all sockets, for the next process.
    pub(super) sockets: Sockets,
    /// How the public address is served.
    pub(super) settings: server::Settings,
    /// Those of both addresses, to reload them.
    pub(super) certificates: Vec<Arc<Reloaded<Acceptance>>>,
}

// === impl Listeners ===

impl Listeners {
    pub(super) fn open(
        config: &Config,
        descriptors: &Descriptors,
        inherited: Sockets,
    ) -> Result<Self, RunError> {
        let public_failed = cannot_listen("listen.address", config.listen.address);
        let admin_failed = cannot_listen("admin.address", config.admin.address);
        let mut settings = build::public_server(config)?;
        let limits = &mut settings.limits;
        limits.max_connections = descriptors.max_connections(limits.max_connections);
        let public = bind(&settings, inherited.public, processors()).map_err(public_failed)?;
        let admin = server::Settings {
            replaced: settings.replaced.clone(),
            ..build::admin_server(config)?
        };
        let certificates = settings.tls.iter().chain(&admin.tls).cloned().collect();
        let admin = bind(&admin, inherited.admin, 1).map_err(admin_failed)?;
        let sockets = Sockets {
            public: public.sockets().map_err(public_failed)?,
            admin: admin.sockets().map_err(admin_failed)?,
        };
        Ok(Self { public, admin, sockets, settings, certificates })
    }
}

/// The error for an `address`, which the setting `what` has.
pub(super) fn cannot_listen(
    what: &'static str,
    address: SocketAddr,
) -> impl Fn(io::Error) -> RunError + Copy {
    move |source| RunError::Listen { what, address, source }
}

/// The number of workers.
pub(super) fn processors() -> usize {
    thread::available_parallelism().map_or(1, NonZero::get)
}

/// Uses the `inherited` sockets if they have the address in `settings`.
fn bind(
    settings: &server::Settings,
    inherited: Vec<TcpListener>,
    count: usize,
) -> io::Result<Bound> {
    let Some(socket) = inherited.first() else { return Server::bind(settings, count) };
    let (configured, address) = (settings.address, socket.local_addr()?);
    let is_same_host = configured.ip() == address.ip()
        || configured.ip().is_unspecified() && address.ip().is_unspecified();
    if is_same_host && [0, address.port()].contains(&configured.port()) {
        return Server::adopt(settings, inherited, count);
    }
    tracing::warn!(
        %address,
        %configured,
        "the socket that this process was given has another address, so it is not used"
    );
    drop(inherited);
    Server::bind(settings, count)
}
