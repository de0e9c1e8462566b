//! Which header lines of an answer are stored and replayed.

use http::{
    HeaderMap, HeaderName,
    header::{CONNECTION, CONTENT_LENGTH, DATE, SERVER, SET_COOKIE, UPGRADE, WWW_AUTHENTICATE},
};
use oncegate_ledger::codec::Note;

use super::{IDEMPOTENCY_ERROR_SOURCE, IDEMPOTENCY_EXPIRES, hop};

/// Headers about one message or one moment, not about the result of the operation.
static NOT_REPLAYED: [HeaderName; 9] = [
    CONNECTION,
    UPGRADE,
    CONTENT_LENGTH,
    DATE,
    SERVER,
    SET_COOKIE,
    WWW_AUTHENTICATE,
    IDEMPOTENCY_ERROR_SOURCE,
    IDEMPOTENCY_EXPIRES,
];

/// Returns the header lines to store. It removes those for one connection, those of
/// [`NOT_REPLAYED`], forged notes, the replay header and the route's own `drop_headers`.
///
/// Values stay byte for byte, and the lines of one name keep their order.
#[must_use]
pub fn storable(
    mut headers: HeaderMap,
    replay_header: &HeaderName,
    drop_headers: &[HeaderName],
) -> HeaderMap {
    hop::strip(&mut headers, |_| false);
    storable_copy(&headers, replay_header, drop_headers)
}

/// The same for a response that has passed [`strip_response`](super::strip_response).
pub(crate) fn storable_copy(
    headers: &HeaderMap,
    replay_header: &HeaderName,
    drop_headers: &[HeaderName],
) -> HeaderMap {
    let mut copy = HeaderMap::new();
    for (name, line) in headers {
        let is_dropped = NOT_REPLAYED.contains(name)
            || Note::is_reserved(name)
            || name == replay_header
            || drop_headers.contains(name);
        if !is_dropped {
            copy.append(name, line.clone());
        }
    }
    copy
}
