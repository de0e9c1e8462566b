//! Opens a session, or finds out why the servers give none.

use std::{slice, sync::Arc};

use oncegate_core::{domain::Secret, telemetry::ensemble::OperationMetrics};
use oncegate_ledger::{Attempts, Server};
use zookeeper_client::{self as library, Acl, Error};

use super::{
    ask,
    client::Client,
    error::OpenError,
    id, kerberos,
    lease::Terms,
    login::{self, LoginError},
};
use crate::{
    paths::Layout,
    settings::{Auth, Settings},
    tls::Tls,
};

/// A session that has logged in.
pub(crate) struct Connected {
    pub(crate) library: library::Client,
    pub(crate) terms: Terms,
    /// The access list of the nodes that it creates.
    pub(crate) acls: Arc<[Acl]>,
    /// The credentials of `sasl`. The library presents the same ones at each reconnection.
    pub(crate) password: Option<Secret>,
}

/// If only one server accepts a login, this many tries for each server miss it once in 3,000 times.
const TRIES_PER_SERVER: usize = 8;

/// Opens a session with one of `addresses`, and checks that it is long enough for a lease.
pub(crate) async fn connect(
    settings: &Settings,
    addresses: &[String],
    tls: Option<&Tls>,
) -> Result<Connected, OpenError> {
    let mut passwords = Attempts::new(settings.key_rules.password.as_ref());
    loop {
        let password = passwords.secret().or(settings.ensemble.sasl_credentials()).cloned();
        match log_in(settings, addresses, tls, password.as_ref()).await {
            Err(error) if error.is_refusal() && passwords.fall_back(&addresses.join(",")) => {}
            connected => return connected,
        }
    }
}

/// Finds a server that accepts the login. The library picks one at random, and stops at a refusal.
async fn log_in(
    settings: &Settings,
    addresses: &[String],
    tls: Option<&Tls>,
    password: Option<&Secret>,
) -> Result<Connected, OpenError> {
    let refusal = match once(settings, addresses, tls, password).await {
        Err(error) if error.is_refusal() && addresses.len() > 1 => error,
        connected => return connected,
    };
    for address in addresses {
        if once(settings, slice::from_ref(address), tls, password).await.is_err() {
            continue;
        }
        // A session must know all servers, so that it can move to another one.
        for _ in 0..TRIES_PER_SERVER * addresses.len() {
            match once(settings, addresses, tls, password).await {
                Err(error) if error.is_refusal() => {}
                connected => return connected,
            }
        }
        return Err(LoginError::Uneven { accepting: address.clone() }.into());
    }
    Err(refusal)
}

async fn once(
    settings: &Settings,
    addresses: &[String],
    tls: Option<&Tls>,
    password: Option<&Secret>,
) -> Result<Connected, OpenError> {
    let ensemble = &settings.ensemble;
    let connector = login::connector(ensemble, password)
        .with_session_timeout(ensemble.session_timeout)
        .with_fail_eagerly();
    let (cluster, options) = (addresses.join(","), tls.map(Tls::options));
    let open = move |connector: library::Connector| async move {
        match options {
            Some(options) => connector.with_tls(options).secure_connect(&cluster).await,
            None => connector.connect(&cluster).await,
        }
    };
    let connected = if ensemble.has(Auth::KERBEROS) {
        let addresses = addresses.to_vec();
        let connecting = async move {
            let connector = kerberos::connector(connector, &addresses)?;
            Ok::<_, LoginError>(open(connector).await)
        };
        kerberos::on_own_thread(connecting).await.map_err(OpenError::Threads)??
    } else {
        open(connector).await
    };
    let library = match connected {
        Ok(library) => library,
        Err(Error::AuthFailed) => {
            return Err(login::refusal(ensemble).map_or(OpenError::Auth, OpenError::from));
        }
        Err(source) => return Err(diagnose(addresses, tls, source).await),
    };
    let terms = Terms { timeout: library.session_timeout(), tick: ensemble.tick_time };
    ensure_lease(terms)?;
    let acls = login::acls(&library, ensemble).await?;
    Ok(Connected { library, terms, acls, password: password.cloned() })
}

/// The library does not say which server failed, or why.
async fn diagnose(addresses: &[String], tls: Option<&Tls>, source: Error) -> OpenError {
    if let Some(tls) = tls
        && let Some(refusal) = tls.diagnose(addresses).await
    {
        return OpenError::Tls(refusal);
    }
    let servers = ask::ask_all(addresses.iter().cloned(), tls).await;
    let servers: Vec<String> = servers.iter().map(explained).collect();
    OpenError::Connect { servers: servers.join("; "), source }
}

/// Opens a session for a few requests, apart from those of a running gateway.
pub(crate) async fn visit(settings: &Settings) -> Result<(Client, Layout), OpenError> {
    let tls = settings.ensemble.tls.as_ref().map(Tls::load).transpose()?;
    let Connected { library, acls, .. } =
        connect(settings, &settings.ensemble.servers, tls.as_ref()).await?;
    let client = Client::new(library, acls, OperationMetrics::new());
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
