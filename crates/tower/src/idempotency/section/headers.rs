//! Checks which header a setting can name.

use http::HeaderName;
use oncegate_core::settings::Value;

use crate::message::headers::REQUEST_ID;

/// These belong to one connection and are removed first (RFC 9110 section 7.6.1).
const HOP_BY_HOP: [&str; 9] = [
    "connection",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// These have a meaning in HTTP, or the gateway sets them.
const RESERVED: [&str; 20] = [
    "authorization",
    "client-cert",
    "content-encoding",
    "content-length",
    "content-type",
    "cookie",
    "date",
    "expect",
    "host",
    "idempotency-attempt",
    "idempotency-error-source",
    "idempotency-expires",
    "idempotency-fencing-token",
    "idempotency-receipt",
    "set-cookie",
    "stripe-should-retry",
    "via",
    "www-authenticate",
    "x-request-id",
    "x-should-retry",
];

/// The gateway replaces these before it forwards a request.
const FORWARDED: [&str; 4] =
    ["forwarded", "x-forwarded-for", "x-forwarded-host", "x-forwarded-proto"];

/// Reads the name of the header for keys.
pub(super) fn read_for_keys(value: &Value<'_>) -> Option<HeaderName> {
    if value.header()? == REQUEST_ID { Some(REQUEST_ID) } else { read_own(value) }
}

/// Reads the name of a header that must have no other meaning.
pub fn read_own(value: &Value<'_>) -> Option<HeaderName> {
    let name = read_end_to_end(value)?;
    let taken = RESERVED.iter().chain(&FORWARDED);
    if taken.into_iter().any(|taken| *taken == name.as_str()) {
        return value.is_not("has another meaning in HTTP", "name another header");
    }
    Some(name)
}

/// Reads the name of a header that is forwarded.
pub fn read_end_to_end(value: &Value<'_>) -> Option<HeaderName> {
    forwarded(value, value.header()?)
}

fn forwarded(value: &Value<'_>, name: HeaderName) -> Option<HeaderName> {
    if HOP_BY_HOP.contains(&name.as_str()) {
        return value.is_not("belongs to one connection and is never forwarded", "leave it out");
    }
    Some(name)
}

/// The header `name`, unless it belongs to one connection.
pub(crate) fn end_to_end(name: &str) -> Option<HeaderName> {
    name.parse().ok().filter(|name: &HeaderName| !HOP_BY_HOP.contains(&name.as_str()))
}

/// Reads the name of a header that identifies callers. `text` is that part of `value`.
pub fn read_identity(value: &Value<'_>, text: &str) -> Option<HeaderName> {
    let name = forwarded(value, value.header_in(text)?)?;
    if matches!(name.as_str(), "content-length" | "date" | "x-request-id" | "traceparent") {
        return value.is_not(
            "changes with every retry, so that each retry would run as a new request",
            "name a header that identifies the caller, like `X-Api-Key`",
        );
    }
    Some(name)
}

/// Reads the name of a header that replays leave out.
pub(super) fn read_dropped(value: &Value<'_>) -> Option<HeaderName> {
    let name = read_end_to_end(value)?;
    if matches!(name.as_str(), "content-length" | "idempotency-expires") {
        return value.is_not("is set for each response", "leave it out");
    }
    Some(name)
}
