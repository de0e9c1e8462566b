//! Decides whether a settled value has expired.
//!
//! Its place has the expiry with which it was stored. An unknown key stays longer if
//! `retention.unknown` was raised since.

use bytes::Bytes;
use oncegate_core::domain::{KeyId, Timestamp};
use oncegate_ledger::{CurrentRules, codec::Stored, lifecycle::expiry};

use super::store::{Kind, Place, Row};

pub(super) fn is_expired(
    rules: &CurrentRules,
    key: &KeyId,
    place: Place,
    value: &Bytes,
    now: Timestamp,
) -> bool {
    place.is_expired(now) && !is_extended(rules, key, value, now)
}

/// The same for a row. Copies no response.
pub(super) fn is_row_expired(rules: &CurrentRules, row: &Row<'_>, now: Timestamp) -> bool {
    row.place.is_expired(now)
        && (row.kind == Kind::Completed
            || !is_extended(rules, &row.key, &Bytes::copy_from_slice(row.value), now))
}

fn is_extended(rules: &CurrentRules, key: &KeyId, value: &Bytes, now: Timestamp) -> bool {
    let Ok(Stored::Intent { mut intent, ended_at }) = rules.codec().decode(key, value) else {
        return false;
    };
    rules.extend_retention_of(key, &mut intent);
    now < expiry::of_unknown(&intent, ended_at.unwrap_or(intent.begun_at))
}
