//! Opens a session, or finds out why the servers give none.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use oncegate_core::domain::{Secret, jitter};
use oncegate_ledger::{Attempts, Server, names};
use zookeeper_client::{Acl, Error};

use super::{
    ask,
    error::OpenError,
    lease::Terms,
    link::{
        self, Link,
        screen::{ADVICE, Arrival, Screen},
        wire::{DialError, Wire},
    },
    login,
};
use crate::{paths::Layout, settings::Settings, tls::Tls};

/// A session that has logged in.
pub(crate) struct Connected {
    pub(crate) link: Link,
    pub(crate) terms: Terms,
    /// The access list of the nodes that it creates.
    pub(crate) acls: Arc<[Acl]>,
    /// The credentials of `sasl`. The session presents the same ones at each reconnection.
    pub(crate) password: Option<Secret>,
}

/// Opens a session with one of `addresses`, and checks that it is long enough for a lease.
pub(crate) async fn connect(
    settings: &Settings,
    addresses: &[String],
    tls: Option<&Tls>,
) -> Result<Connected, OpenError> {
    connect_screened(settings, addresses, tls, None).await
}

/// Opens a session as `connect` does, but the session uses only the servers that `screen` accepts.
pub(super) async fn connect_screened(
    settings: &Settings,
    addresses: &[String],
    tls: Option<&Tls>,
    screen: Option<Arc<dyn Screen>>,
) -> Result<Connected, OpenError> {
    link::learn_names(settings).await;
    let mut passwords = Attempts::new(settings.key_rules.password.as_ref());
    loop {
        let password = passwords.secret().or(settings.ensemble.sasl_credentials()).cloned();
        match log_in(settings, addresses, tls, password.as_ref(), screen.clone()).await {
            Err(error) if error.is_refusal() && passwords.fall_back(&addresses.join(",")) => {}
            connected => return connected,
        }
    }
}

/// Tries each server once, in a random order, which the session keeps for its reconnections.
async fn log_in(
    settings: &Settings,
    addresses: &[String],
    tls: Option<&Tls>,
    password: Option<&Secret>,
    screen: Option<Arc<dyn Screen>>,
) -> Result<Connected, OpenError> {
    let ensemble = &settings.ensemble;
    let dialer = link::dialer(ensemble, password, tls);
    let mut servers = addresses.to_vec();
    servers.sort_by_cached_key(|_| jitter(Duration::from_secs(1)));
    let mut servers = VecDeque::from(servers);
    let (mut refusal, mut local, mut source) = (None, None, Error::NoHosts);
    let mut passed_over = Vec::new();
    for _ in 0..servers.len() {
        servers.rotate_left(1);
        let wire = match dialer.dial(&servers[0], link::silence(ensemble.session_timeout)).await {
            Ok(wire) => wire,
            Err(error) => {
                match error {
                    DialError::Server(Error::AuthFailed) => {
                        refusal =
                            Some(login::refusal(ensemble).map_or(OpenError::Auth, Into::into));
                    }
                    DialError::Server(error) => source = error,
                    DialError::Local(error) => local = Some(error),
                }
                continue;
            }
        };
        if let Some(screen) = &screen
            && let Some(trouble) =
                screen.check(&servers[0], arrival(&*wire, &ensemble.root).await).await.trouble()
        {
            passed_over.push((servers[0].clone(), trouble));
            continue;
        }
        let terms = Terms { timeout: wire.session_timeout(), tick: ensemble.tick_time };
        ensure_lease(terms)?;
        match login::acls(|| wire.list_auth_users(), ensemble).await.map_err(OpenError::from) {
            Ok(acls) => {
                let link = Link::new(wire, servers, screen);
                return Ok(Connected { link, terms, acls, password: password.cloned() });
            }
            Err(error) if error.is_refusal() => refusal = Some(error),
            Err(error) => local = Some(error),
        }
    }
    match refusal.or(local) {
        Some(error) => Err(error),
        None => Err(diagnose(addresses, &passed_over, tls, source).await),
    }
}

/// A server that lags or fails only makes the check more thorough.
async fn arrival(wire: &dyn Wire, root: &str) -> Arrival {
    let shard = wire.check_stat(&Layout::new(root).shard(0)).await;
    if matches!(shard, Ok(Some(_))) { Arrival::New } else { Arrival::First }
}

/// Finds out why there is no session, because the client library does not report which server failed, or why.
async fn diagnose(
    addresses: &[String],
    passed_over: &[(String, &str)],
    tls: Option<&Tls>,
    source: Error,
) -> OpenError {
    if let Some(tls) = tls
        && passed_over.is_empty()
        && let Some(refusal) = tls.diagnose(addresses).await
    {
        return OpenError::Tls(refusal);
    }
    let servers = ask::ask_all(addresses.iter().cloned(), tls).await;
    let explain = |server: &Server| match passed_over.iter().find(|it| it.0 == server.address) {
        Some((address, trouble)) => format!("{address} {trouble}"),
        None => explained(server, tls.is_some()),
    };
    let mut servers: Vec<String> = servers.iter().map(explain).collect();
    if !passed_over.is_empty() {
        servers.push(format!("run `oncegate doctor`, and {ADVICE}"));
    }
    OpenError::Connect { servers: servers.join("; "), source }
}

/// Fails if sessions with these terms are too short for a lease.
pub(super) fn ensure_lease(terms: Terms) -> Result<(), OpenError> {
    if terms.shortest_lease().is_zero() {
        return Err(OpenError::NoLease { negotiated: terms.timeout, tick: terms.tick });
    }
    Ok(())
}

/// Why a server gave no session, as far as its answer shows.
fn explained(server: &Server, has_tls: bool) -> String {
    let Server { address, mode, trouble, .. } = server;
    if let Some(trouble) = trouble {
        return format!("{address} {trouble}");
    }
    let mode = mode.as_deref().unwrap_or("mode unknown");
    match names::trouble(address).filter(|_| has_tls) {
        Some(error) => format!("{address} serves ({mode}), but TLS needs its name, and {error}"),
        None => format!(
            "{address} serves ({mode}), but gives no session; check its log and its maxClientCnxns"
        ),
    }
}
