//! Examines every address of the upstreams.

use std::net::SocketAddr;

use oncegate_core::{
    domain::{Clock, Timestamp},
    telemetry::Chain,
    tls::EXPIRES_SOON,
};
use oncegate_ledger::{Finding, Severity};
use tokio::{task::JoinSet, time::timeout};
use tokio_util::sync::CancellationToken;

use crate::{
    config::Model,
    gateway::proxy::{
        Endpoint, KeyedConnections, ServerTls, Settings, check_health, examine, look_up,
    },
};

/// The place of an upstream in the file, and of one of its endpoints.
type Place = (usize, usize);

/// One finding for each address, in the order of the file.
pub(super) async fn upstreams(config: &Model, stop: &CancellationToken) -> Vec<Finding> {
    let mut checks = JoinSet::new();
    for (number, upstream) in config.upstreams.iter().enumerate() {
        for endpoint in &upstream.endpoints {
            let place = (number, checks.len());
            checks.spawn(check_endpoint(place, upstream.settings.clone(), endpoint.clone()));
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
    found.into_iter().map(|(_, finding)| finding).collect()
}

/// Turns failures of one upstream into warnings if another of its addresses works, because the
/// gateway then uses that one.
fn forgive_some(findings: &mut [(Place, Finding)]) {
    if findings.iter().any(|(_, finding)| finding.severity != Severity::Fail) {
        for (_, finding) in findings.iter_mut().filter(|(_, it)| it.severity == Severity::Fail) {
            finding.severity = Severity::Warn;
        }
    }
}

/// Returns `place` with each finding, to sort by.
async fn check_endpoint(
    place: Place,
    settings: Settings,
    endpoint: Endpoint,
) -> Vec<(Place, Finding)> {
    let limit = settings.connect_timeout;
    let reason = match timeout(limit, look_up(endpoint.clone())).await {
        Ok(Ok(mut addresses)) => {
            addresses.sort();
            let mut checks = Vec::new();
            for address in addresses {
                let (settings, endpoint) = (settings.clone(), endpoint.clone());
                checks.push(tokio::spawn(check_address(settings, endpoint, address)));
            }
            let mut findings = Vec::new();
            for check in checks {
                findings.extend(check.await.ok().map(|finding| (place, finding)));
            }
            return findings;
        }
        Ok(Err(error)) => Chain(&error).to_string(),
        Err(_) => format!("no answer within {limit:?}"),
    };
    let subject = format!("upstream {} {endpoint}", settings.name);
    let detail = format!("name lookup failed ({reason}); is the name right?");
    vec![(place, Finding::fail(subject, detail))]
}

async fn check_address(settings: Settings, endpoint: Endpoint, address: SocketAddr) -> Finding {
    let subject = format!("upstream {} {}", settings.name, endpoint.at(address));
    let limit = settings.connect_timeout;
    let examined = match examine(&settings, &endpoint, address).await {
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
            return Finding::fail(subject, detail);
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
                let (path, error) = (&check.path, Chain(&*error));
                details.push(format!(
                    "fails the health check of {path} ({error}); fix the API, or the upstream's \
                     `health`"
                ));
            }
        }
    }
    Finding::new(severity, subject, details.join("; "))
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
