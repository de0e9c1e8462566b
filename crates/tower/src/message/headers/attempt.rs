//! The headers that the gateway itself adds.

use http::{HeaderMap, HeaderName, HeaderValue};
use oncegate_core::domain::{FencingToken, Receipt};

/// Headers of requests that only the gateway sets.
pub(super) const ABOUT_ATTEMPT: [&str; 3] =
    ["idempotency-attempt", "idempotency-fencing-token", Receipt::NAME];

/// To the upstream: the number of this attempt; the first is 1.
pub const IDEMPOTENCY_ATTEMPT: HeaderName = HeaderName::from_static(ABOUT_ATTEMPT[0]);
/// To the upstream: a number that grows with every attempt of a key.
pub const IDEMPOTENCY_FENCING_TOKEN: HeaderName = HeaderName::from_static(ABOUT_ATTEMPT[1]);
/// To the client: the gateway itself made this answer.
pub const IDEMPOTENCY_ERROR_SOURCE: HeaderName =
    HeaderName::from_static("idempotency-error-source");
/// To the client: how long the answer is replayed.
pub const IDEMPOTENCY_EXPIRES: HeaderName = HeaderName::from_static("idempotency-expires");

/// To the client: whether to send the same request again. Stripe's SDKs obey the first, and SDKs
/// made by Stainless the second.
pub const SHOULD_RETRY: [HeaderName; 2] =
    [HeaderName::from_static("stripe-should-retry"), HeaderName::from_static("x-should-retry")];

/// Adds the attempt and its fencing token. Call it after everything that removes headers.
pub fn add_attempt(headers: &mut HeaderMap, attempt: u32, token: FencingToken) {
    headers.insert(IDEMPOTENCY_ATTEMPT, attempt.into());
    headers.insert(IDEMPOTENCY_FENCING_TOKEN, token.get().into());
}

/// Sets the headers that make SDKs retry or give up. Replaces the upstream's own.
pub fn set_should_retry(headers: &mut HeaderMap, retry: bool) {
    for name in SHOULD_RETRY {
        headers.insert(name, HeaderValue::from_static(if retry { "true" } else { "false" }));
    }
}
