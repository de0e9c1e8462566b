//! Checks with an invented value that the upstream doesn't ignore the search.

use oncegate_core::domain::ProbeResult;
use uuid::Uuid;

use super::{absence::is_blank, ask::Asker, reply::operations};

/// The characters that change at the end of a value. Its prefix and its magnitude stay.
const MAX_CHANGED: usize = 8;

/// An integer with this many digits fits into 32 bits, and is unlikely to exist.
const RARE_INTEGER: &[u8] = b"900000000";

/// Where a UUID has its version and its variant.
const UUID_MARKS: [usize; 2] = [14, 19];

/// Succeeds if the upstream finds nothing for an invented value that looks like the `real` one.
pub(super) async fn check(
    asker: &Asker<'_>,
    more: Option<&str>,
    real: &[u8],
) -> Result<(), (ProbeResult, String)> {
    if finds_none(asker, more, &alike(real)).await.is_ok() {
        return Ok(());
    }
    // A neighbour of the real value can exist, above all in a sequence.
    let rare = if real.iter().all(u8::is_ascii_digit) {
        alike(RARE_INTEGER)
    } else {
        Uuid::new_v4().to_string().into_bytes()
    };
    finds_none(asker, more, &rare).await
}

async fn finds_none(
    asker: &Asker<'_>,
    more: Option<&str>,
    value: &[u8],
) -> Result<(), (ProbeResult, String)> {
    let reply = asker.ask_once(value).await;
    let reply =
        reply.map_err(|error| (ProbeResult::Failed, format!("the API didn't respond: {error}")))?;
    // An upstream that calls the question invalid has read the value, too.
    if matches!(reply.status.as_u16(), 400 | 422) || is_blank(asker.rule, more, &reply) {
        return Ok(());
    }
    let found = operations(asker.rule, more, &reply)
        .map_err(|(result, why)| (result, format!("for a key that doesn't exist, {why}")))?;
    if found.is_empty() {
        return Ok(());
    }
    let why = "the API finds something for a key that doesn't exist; does `request` filter by key?";
    Err((ProbeResult::Unusable, why.to_owned()))
}

/// Replaces the last digits of a value with other ones, or its last letters if it has no digit.
fn alike(real: &[u8]) -> Vec<u8> {
    let has_digit = real.iter().any(u8::is_ascii_digit);
    let is_uuid = Uuid::try_parse_ascii(real).is_ok();
    let mut value = real.to_vec();
    let places = value.iter_mut().enumerate().rev().filter_map(|(index, byte)| {
        let (first, count) = match *byte {
            _ if is_uuid && UUID_MARKS.contains(&index) => return None,
            b'0'..=b'9' => (b'1', 9),
            b'a'..=b'z' if is_uuid || !has_digit => (b'a', 6),
            b'A'..=b'Z' if is_uuid || !has_digit => (b'A', 6),
            _ => return None,
        };
        Some((byte, first, count))
    });
    for ((byte, first, count), random) in places.take(MAX_CHANGED).zip(Uuid::new_v4().into_bytes())
    {
        let other = first + random % (count - 1);
        *byte = if other == *byte { first + count - 1 } else { other };
    }
    value
}
