//! The settings for a slow or failing API, as the recipes `keys` and `order` spell them.

/// The end of the upstream's line, and the next line.
const TIMEOUTS: &str = ", request_timeout: 80s }
drain_timeout: 90s # lets the slowest call finish; docs/operations/reloads-and-restarts.md has the stop timeout for it
";

pub(super) const BREAKER: &str = "      \
      # While the API fails, new keys are refused and stay free. With only one caller, a bad batch can block everybody.
      circuit_breaker: true
";

/// Adds the timeouts to a text that ends with the line of an upstream.
pub(super) fn with_timeouts(upstream: &str) -> String {
    format!("{}{TIMEOUTS}", upstream.strip_suffix(" }").unwrap_or(upstream))
}

pub(crate) fn has_timeouts(text: &str) -> bool {
    text.contains(TIMEOUTS)
}

pub(super) fn without_timeouts(text: &str) -> String {
    text.replace(TIMEOUTS, " }\n")
}

pub(crate) fn without_breaker(text: &str) -> String {
    text.replace(BREAKER, "")
}

/// Adds the setting of a `health` check to a file that [`has_timeouts`].
pub(super) fn with_health(text: &str, health: Option<String>) -> String {
    let health = health.map_or_default(|it| format!(", {it}"));
    text.replace(TIMEOUTS, &format!("{health}{TIMEOUTS}"))
}
