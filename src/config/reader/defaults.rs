//! Computes the defaults that depend on other sections of the file.

use std::time::Duration;

use oncegate_core::settings::Value;

use crate::{
    config::model::Upstream,
    gateway::proxy::{KeyedConnections, Settings},
};

/// A `release_after` that needs less is refused, so that a slip can't both cut payments off and release them.
const MIN_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// For the ledger's writes before and after the slowest call.
const DRAIN_MARGIN: Duration = Duration::from_secs(10);

const MIN_DRAIN_TIMEOUT: Duration = Duration::from_secs(40);

/// Fits the `settings` that the `upstream` leaves out to those `routes` of the file that use it.
///
/// A route counts in each mode, so that a switch of its mode changes nothing else.
pub(super) fn fit_to_routes(settings: &mut Settings, upstream: &Value<'_>, routes: &[Value<'_>]) {
    let is_own = |route: &&Value<'_>| {
        route.get("upstream").and_then(|name| name.text()) == Some(&*settings.name)
    };
    let rules: Vec<_> =
        routes.iter().filter(is_own).filter_map(|it| it.get("idempotency")).collect();
    // Their API recognises a key, so a retry repairs what a closed connection has swallowed.
    let all_resend = !rules.is_empty() && rules.iter().all(has_retry_within);
    if upstream.is_default("keyed_connections") && all_resend {
        settings.keyed_connections = KeyedConnections::Reuse;
    }
    let release_times = rules.iter().filter_map(|it| it.get("probe")?.duration("release_after"));
    if upstream.is_default("request_timeout")
        && let Some(shortest) = release_times.min()
    {
        // The file has whole milliseconds.
        let half =
            Duration::from_millis(u64::try_from(shortest.as_millis() / 2).unwrap_or(u64::MAX));
        settings.request_timeout = half.clamp(MIN_REQUEST_TIMEOUT, settings.request_timeout);
    }
}

fn has_retry_within(rules: &Value<'_>) -> bool {
    rules.get("unknown_outcome").and_then(|it| it.get("retry")?.get("within")).is_some()
}

pub(super) fn read_drain_timeout(file: &Value<'_>, upstreams: &[Upstream]) -> Option<Duration> {
    if !file.is_default("drain_timeout") {
        return file.duration("drain_timeout");
    }
    let needed = upstreams.iter().map(|upstream| upstream.request_timeout + DRAIN_MARGIN);
    Some(needed.fold(MIN_DRAIN_TIMEOUT, Duration::max))
}
