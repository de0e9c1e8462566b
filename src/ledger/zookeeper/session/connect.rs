//! Opens a session, or finds out why the servers give none.

use zookeeper_client::{self as library, Error};

use super::{ask, client::Client, error::OpenError, id, lease::Terms};
use crate::{
    ledger::{
        Server,
        zookeeper::{paths::Layout, settings::Settings, tls::Tls},
    },
    telemetry::ensemble::OperationMetrics,
};

/// Opens a session with one of `addresses`, and checks that it is long enough for a lease.
pub(crate) async fn connect(
    settings: &Settings,
    addresses: &[String],
    tls: Option<&Tls>,
) -> Result<(library::Client, Terms), OpenError> {
    let mut connector = library::Client::connector()
        .with_session_timeout(settings.ensemble.session_timeout)
        .with_fail_eagerly();
    for auth in &settings.ensemble.auth {
        connector = connector.with_auth(&auth.scheme, auth.credentials.expose());
    }
    let cluster = addresses.join(",");
    let connected = match tls {
        Some(tls) => connector.with_tls(tls.options()).secure_connect(&cluster).await,
        None => connector.connect(&cluster).await,
    };
    let library = match connected {
        Ok(library) => library,
        Err(Error::AuthFailed) => return Err(OpenError::Auth),
        Err(source) => {
            // The library does not say which server failed, or why.
            if let Some(tls) = tls
                && let Some(refusal) = tls.diagnose(addresses).await
            {
                return Err(OpenError::Tls(refusal));
            }
            let servers = ask::ask_all(addresses.iter().cloned(), tls).await;
            let servers: Vec<String> = servers.iter().map(explained).collect();
            return Err(OpenError::Connect { servers: servers.join("; "), source });
        }
    };
    let terms = Terms { timeout: library.session_timeout(), tick: settings.ensemble.tick_time };
    ensure_lease(terms)?;
    Ok((library, terms))
}

/// Opens a session for a few requests, apart from those of a running gateway.
pub(crate) async fn visit(settings: &Settings) -> Result<(Client, Layout), OpenError> {
    let tls = settings.ensemble.tls.as_ref().map(Tls::load).transpose()?;
    let (library, _) = connect(settings, &settings.ensemble.servers, tls.as_ref()).await?;
    let client = Client::new(library, settings.ensemble.acls(), OperationMetrics::new());
    let layout = Layout::new(&settings.ensemble.root);
    id::check(&client, &layout, &settings.key_rules.id).await?;
    Ok((client, layout))
}

/// Fails if sessions with these terms are too short for a lease.
pub(super) fn ensure_lease(terms: Terms) -> Result<(), OpenError> {
    if terms.shortest_lease().is_zero() {
        return Err(OpenError::NoLease { negotiated: terms.timeout, tick: terms.tick });
    }
    Ok(())
}

/// Why a server gave no session, as far as its answer shows.
fn explained(server: &Server) -> String {
    let Server { address, mode, trouble, .. } = server;
    match (trouble, mode) {
        (Some(trouble), _) => format!("{address} {trouble}"),
        (None, mode) => format!(
            "{address} serves ({}), but gives no session; check its log and its maxClientCnxns",
            mode.as_deref().unwrap_or("mode unknown")
        ),
    }
}
