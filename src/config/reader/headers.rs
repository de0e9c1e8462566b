//! Checks the headers that proxies and load balancers add.

use http::HeaderName;
use oncegate_core::settings::Value;
use oncegate_tower::idempotency::section::headers::{read_end_to_end, read_own};

use crate::config::model::Config;

/// Reads the name of a header that proxies add to requests.
pub(super) fn read_of_proxies(value: &Value<'_>) -> Option<HeaderName> {
    let name = read_end_to_end(value)?;
    if matches!(name.as_str(), "content-length" | "expect" | "host") {
        return value.is_not("is part of every client's request", "leave it out");
    }
    Some(name)
}

/// Reads the name of the header that a load balancer adds if it had no server for a request.
///
/// Refuses names that an API or a proxy could add to any 503. Such an answer would free the key of a
/// payment that has run.
pub(super) fn read_of_balancer(value: &Value<'_>) -> Option<HeaderName> {
    let name = read_own(value)?;
    let is_usual = matches!(name.as_str(), "cache-control" | "retry-after" | "server" | "warning");
    if is_usual || name.as_str().starts_with("x-envoy-") {
        return value.is_not(
            "can also be in a response to a request that has run",
            "name a header that only your load balancer adds, like `X-Not-Sent`",
        );
    }
    Some(name)
}

/// Refuses a `not_sent_header` that identifies keys or callers, because the gateway removes it from
/// requests.
pub(super) fn not_sent_and_identity(file: &Value<'_>, config: &Config) {
    for route in &config.routes {
        let upstream = config.upstream_of(route);
        let (Some(rules), Some(name)) = (&route.idempotency, &upstream.not_sent_header) else {
            continue;
        };
        let field =
            file.get("upstreams").and_then(|it| it.get(&upstream.name)?.get("not_sent_header"));
        if let Some(field) = field
            && rules.scope.headers().chain([&rules.header]).any(|header| header == name)
        {
            let right = "name a header that only your load balancer adds, like `X-Not-Sent`";
            field.error(&format!("identifies the requests of route `{}`", route.name), right);
        }
    }
}
