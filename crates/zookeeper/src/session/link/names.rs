//! Looks up the names of the servers, and notices when a server's name leads elsewhere.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use oncegate_ledger::names::{self, FOLLOW_INTERVAL};
use tokio::time::sleep;

use crate::{
    session::ask::ask_all,
    settings::{Ensemble, Settings},
    tls::Tls,
};

const TARGET: &str = "oncegate::ledger::zookeeper::session::link";

/// Waits for the first lookup of each server, also of the record store. Call it before a time limit
/// begins.
pub(crate) async fn learn_names(settings: &Settings) {
    let servers = &settings.ensemble.servers;
    #[cfg(any(test, feature = "testing"))]
    if servers.iter().any(|server| crate::memory::parse(server).is_some()) {
        return;
    }
    let hosts = settings.records.iter().flat_map(|(store, _)| store.hosts());
    let all: Vec<_> = servers.iter().chain(hosts).cloned().collect();
    names::learn(&all).await;
}

/// What to add to the time limit of a connection.
///
/// The library checks a certificate for the host that it connects to. So with TLS it must get the
/// name, and looks it up itself.
pub(crate) fn lookup_time(ensemble: &Ensemble) -> Duration {
    let servers = ensemble.servers.iter().filter(|_| ensemble.tls.is_some());
    servers.map(|server| names::delay(server)).max().unwrap_or_default()
}

/// Resolves when the name of `server` has none of the `used` addresses anymore, and a new one serves.
pub(super) async fn moved(
    ensemble: Arc<Ensemble>,
    server: String,
    used: Vec<SocketAddr>,
    tls: Option<Tls>,
) {
    loop {
        sleep(FOLLOW_INTERVAL).await;
        // The session can need any of them at a moment's notice.
        for server in &ensemble.servers {
            names::refresh(server);
        }
        if used.iter().all(|address| names::has_left(&server, address.ip()))
            && ask_all([server.clone()], tls.as_ref())
                .await
                .iter()
                .any(oncegate_ledger::Server::serves)
        {
            tracing::info!(target: TARGET, server, "leaving an address that the name no longer has");
            return;
        }
    }
}
