//! Asks an address for its health, on connections of its own.

use std::{net::SocketAddr, sync::Arc};

use http::{
    HeaderValue, Request,
    header::{CONNECTION, HOST, USER_AGENT},
};
use oncegate_core::{BoxError, domain::jitter, telemetry::Chain};
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout_at};

use super::{Address, health::Checks};
use crate::gateway::proxy::{
    Endpoint, HealthCheck, RequestBody,
    connect::Connector,
    framing::Heads,
    link::{Failure, Link},
};

/// In bytes, for the status line and the headers of an answer.
const MAX_ANSWER_HEAD: usize = 64 * 1024;

const AGENT: &str = concat!("oncegate-health/", env!("CARGO_PKG_VERSION"));

/// Checks `address` until the future is dropped.
pub(super) async fn repeat(
    upstream: Arc<str>,
    address: Arc<Address>,
    connector: Arc<Connector>,
    check: HealthCheck,
) {
    let mut checks = Checks::new();
    // Starts at a random time, so that many gateways don't ask at the same moment.
    let mut ticks = interval_at(Instant::now() + jitter(check.interval), check.interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let result = once(&connector, &address.endpoint, address.socket, &check).await;
        let Some(is_healthy) = checks.add(result.is_ok()) else { continue };
        address.health.checked(is_healthy);
        let endpoint = &*address;
        match result {
            Ok(()) => tracing::info!(%upstream, %endpoint, "address is healthy again"),
            Err(error) => {
                let error = Chain(&*error);
                tracing::warn!(%upstream, %endpoint, %error, "address is unhealthy");
            }
        }
    }
}

pub(crate) fn request(
    endpoint: &Endpoint,
    check: &HealthCheck,
) -> http::Result<Request<RequestBody>> {
    let host = check.host.as_deref().unwrap_or(&endpoint.host);
    let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    Request::get(check.path.clone())
        .header(HOST, host.as_bytes())
        .header(USER_AGENT, AGENT)
        .body(RequestBody::empty())
}

/// Sends one request. Returns an error that says why the check failed.
pub(crate) async fn once(
    connector: &Connector,
    endpoint: &Endpoint,
    address: SocketAddr,
    check: &HealthCheck,
) -> Result<(), BoxError> {
    let mut request = request(endpoint, check)?;
    request.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    let deadline = Instant::now() + check.timeout;
    let checking = async {
        let wire = connector.connect(endpoint, address, None).await?;
        let mut link = Link::open(wire, Heads::up_to(MAX_ANSWER_HEAD)).await?;
        match link.send(&mut Some(request), None, deadline, None).await {
            Ok(response) => Ok(response.status()),
            Err(Failure::Unsent(error) | Failure::Unanswered(error)) => Err(error),
            Err(Failure::Final(error)) => Err(error.into()),
        }
    };
    let late = |_| format!("no response within {:?}", check.timeout);
    let status = timeout_at(deadline, checking).await.map_err(late)??;
    if check.status.contains(status) {
        return Ok(());
    }
    Err(format!("the response is {}, not {}", status.as_u16(), check.status).into())
}
