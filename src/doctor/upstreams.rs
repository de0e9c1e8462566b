//! Examines every address of the upstreams.

use std::net::{SocketAddr, UdpSocket};

use oncegate_core::{
    domain::{Clock, StatusRange, Timestamp},
    telemetry::Chain,
    tls::EXPIRES_SOON,
};
use oncegate_ledger::{Finding, Severity};
use tokio::{task::JoinSet, time::timeout};
use tokio_util::sync::CancellationToken;

use crate::{
    config::Config,
    gateway::proxy::{
        Endpoint, HealthCheck, KeyedConnections, ServerTls, Settings, check_health, examine,
        look_up, speaks_only_http2,
    },
};

/// The place of an upstream in the file, and of one of its endpoints.
type Place = (usize, usize);

/// What a check of one address has found.
struct Checked {
    finding: Finding,
    /// Whether it fails although it accepts connections, so that it would still get payments.
    is_trap: bool,
}

const OWN_ADDRESS: &str =
    "is the gateway's own address; write that of the API, or another port in `listen.address`";

const ONLY_HTTP2: &str = "speaks only HTTP/2, but the gateway sends HTTP/1.1; enable HTTP/1.1 in \
                          the API, or write a port that has it";

/// One finding for each address, in the order of the file.
pub(super) async fn upstreams(config: &Config, stop: &CancellationToken) -> Vec<Finding> {
    let mut checks = JoinSet::new();
    for (number, upstream) in config.upstreams.iter().enumerate() {
        for endpoint in &upstream.endpoints {
            let place = (number, checks.len());
            let (settings, listener) = (upstream.settings.clone(), config.listen.address);
            checks.spawn(check_endpoint(place, settings, endpoint.clone(), listener));
        }
    }
    let mut found = Vec::new();
    while let Some(Some(Ok(findings))) = stop.run_until_cancelled(checks.join_next()).await {
        found.extend(findings);
    }
    found.sort_by_key(|(place, _)| *place);
    for upstream in found.chunk_by_mut(|((one, _), _), ((other, _), _)| one == other) {
        forgive_some(upstream);
    }
    found.into_iter().map(|(_, checked)| checked.finding).collect()
}

/// Turns failures of one upstream into warnings if another of its addresses works, because the
/// gateway then uses that one.
fn forgive_some(addresses: &mut [(Place, Checked)]) {
    if addresses.iter().any(|(_, checked)| checked.finding.severity != Severity::Fail) {
        for (_, Checked { finding, is_trap }) in addresses {
            if finding.severity == Severity::Fail && !*is_trap {
                finding.severity = Severity::Warn;
            }
        }
    }
}

/// Returns `place` with each finding, to sort by.
async fn check_endpoint(
    place: Place,
    settings: Settings,
    endpoint: Endpoint,
    listener: SocketAddr,
) -> Vec<(Place, Checked)> {
    let limit = oncegate_ledger::names::FIRST_LOOKUP_TIMEOUT;
    let reason = match timeout(limit, look_up(endpoint.clone())).await {
        Ok(Ok(mut addresses)) => {
            addresses.sort();
            let mut checks = Vec::new();
            for address in addresses {
                let (settings, endpoint) = (settings.clone(), endpoint.clone());
                checks.push(tokio::spawn(check_address(settings, endpoint, address, listener)));
            }
            let mut findings = Vec::new();
            for check in checks {
                findings.extend(check.await.ok().map(|checked| (place, checked)));
            }
            return findings;
        }
        Ok(Err(error)) => Chain(&error).to_string(),
        Err(_) => format!("no response within {limit:?}"),
    };
    let subject = format!("upstream {} {endpoint}", settings.name);
    let detail = format!("name lookup failed ({reason}); is the name right?");
    vec![(place, Checked { finding: Finding::fail(subject, detail), is_trap: false })]
}

/// Whether a connection from this machine to `address` arrives at `listener`.
fn is_own(address: SocketAddr, listener: SocketAddr) -> bool {
    // This sends nothing. It asks which address the kernel would send from.
    let source = || {
        let socket = UdpSocket::bind((listener.ip(), 0))?;
        socket.connect(address)?;
        socket.local_addr()
    };
    Endpoint { host: address.ip().to_string(), port: address.port() }.is_at(listener)
        || address.port() == listener.port()
            && source().is_ok_and(|source| source.ip().to_canonical() == address.ip())
}

async fn check_address(
    settings: Settings,
    endpoint: Endpoint,
    address: SocketAddr,
    listener: SocketAddr,
) -> Checked {
    let subject = format!("upstream {} {}", settings.name, endpoint.at(address));
    let limit = settings.connect_timeout;
    if is_own(address, listener) {
        return Checked { finding: Finding::fail(subject, OWN_ADDRESS), is_trap: true };
    }
    let (is_http2, examined) = tokio::join!(
        speaks_only_http2(&settings, &endpoint, address),
        examine(&settings, &endpoint, address)
    );
    if is_http2 {
        return Checked { finding: Finding::fail(subject, ONLY_HTTP2), is_trap: true };
    }
    let examined = match examined {
        Ok(examined) => examined,
        Err(error) => {
            let reason = Chain(&*error);
            // Only errors of the network have a cause. Those of TLS contain advice.
            let detail = if error.source().is_some() {
                format!(
                    "accepts no connection within {limit:?} ({reason}); is it running, and can this \
                     machine reach it?"
                )
            } else {
                format!("cannot be used: {reason}")
            };
            return Checked { finding: Finding::fail(subject, detail), is_trap: false };
        }
    };
    let after = examined.connected_after.as_secs_f64() * 1000.0;
    let mut severity = Severity::Ok;
    let mut details = vec![format!("accepts connections, after {after:.1} ms")];
    if let Some(tls) = &examined.tls {
        let (is_soon, detail) = certificate(tls, Clock::system().wall());
        if is_soon {
            severity = Severity::Warn;
        }
        details.push(detail);
        if settings.tls.as_ref().is_some_and(|tls| tls.files.identity.is_some()) {
            details
                .push("did not refuse the gateway's certificate during the handshake".to_owned());
        }
    }
    if let Some(idle) = examined.closed_after
        && settings.keyed_connections == KeyedConnections::Reuse
    {
        severity = Severity::Warn;
        details.push(format!(
            "closes idle connections after {:.1} s, and a request sent at that moment makes its key \
             unknown; lower `idle_timeout`, or write `keyed_connections: fresh`",
            idle.as_secs_f64()
        ));
    }
    if let Some(check) = &settings.health {
        match check_health(&settings, &endpoint, address).await {
            Ok(()) => details.push("passes the health check".to_owned()),
            Err(error) => {
                severity = Severity::Fail;
                let (path, error) = (&check.path, Chain(&*error).to_string());
                let advice = health_advice(&settings, &endpoint, address, check).await;
                details.push(format!("fails the health check of {path} ({error}); {advice}"));
            }
        }
    }
    Checked { finding: Finding::new(severity, subject, details.join("; ")), is_trap: false }
}

/// Says what to do about a failed `check`. Asks again to find out whether the response is a 4xx, with
/// which Django and Rails refuse a host that is not in their list.
async fn health_advice(
    settings: &Settings,
    endpoint: &Endpoint,
    address: SocketAddr,
    check: &HealthCheck,
) -> String {
    let refusal = HealthCheck { status: StatusRange::Class(4), ..check.clone() };
    let expecting_refusal = Settings { health: Some(refusal), ..settings.clone() };
    if check_health(&expecting_refusal, endpoint, address).await.is_err() {
        return "fix the API, or the upstream's `health`".to_owned();
    }
    let host = check.host.as_deref().unwrap_or(&endpoint.host);
    format!(
        "if the API doesn't accept the host `{host}`, as with Django's ALLOWED_HOSTS, write one that it \
         accepts into the upstream's `health.host`; otherwise correct `health.path`"
    )
}

/// Describes a server's certificate. Returns whether it expires soon, too.
fn certificate(tls: &ServerTls, now: Timestamp) -> (bool, String) {
    let ServerTls { version, names, expiry } = tls;
    let names = if names.is_empty() {
        "without a DNS name".to_owned()
    } else {
        format!("for {}", names.join(", "))
    };
    let detail = format!("speaks {version} with a certificate {names}");
    match expiry {
        Some(expiry) => (*expiry < now.after(EXPIRES_SOON), format!("{detail} until {expiry}")),
        None => (false, detail),
    }
}
