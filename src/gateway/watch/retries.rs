//! Decides whether protection would refuse a retry, for the log and for the report alike.

use http::StatusCode;
use oncegate_ledger::Takeover;
use oncegate_tower::{
    arbiter::Disposition,
    counts::Row,
    idempotency::{Protection, identify::KeyKind},
};

/// Whether a retry would get a stored error or 409, unless that is its client's own decline.
///
/// `first` is the text for the first response, like `502` or `no response`. The report also passes the
/// class that it has merged rare rows into, like `4xx`. Such a class counts if a part of it may.
pub(crate) fn refuses_retry(settings: &Protection, first: &str) -> bool {
    let resends = settings.resends() || settings.policy.takeover != Takeover::Never;
    let Some(status) = first.get(..3).and_then(|digits| digits.parse::<StatusCode>().ok()) else {
        return match Row::class_of(first) {
            // A request with the key of a different one counts as a mismatch.
            "2xx" | "3xx" | Row::KEY_REUSED => false,
            "4xx" | "5xx" => true,
            _ => !resends,
        };
    };
    // Shadow mode remembers no response that releases its key, so a 503 had no `Retry-After`.
    if settings.policy.responses.disposition(status, false, 1) == Disposition::Unknown {
        return !resends;
    }
    status.as_u16() >= 400 && !is_own_decline(settings, status)
}

/// Whether the client takes a new key after this status. After a 403, it often keeps its key.
fn is_own_decline(settings: &Protection, status: StatusCode) -> bool {
    let has_client_keys =
        settings.keyless.is_none() && KeyKind::of_route(settings) == KeyKind::Client;
    has_client_keys && status.is_client_error() && status != StatusCode::FORBIDDEN
}
