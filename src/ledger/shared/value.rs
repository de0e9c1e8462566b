//! Converts between the row of a key and its state.

use std::time::Duration;

use bytes::Bytes;

use super::{
    rows::{self, Holder, SessionId},
    settings::Settings,
    store::Row,
    time::Time,
};
use crate::{
    domain::{FencingToken, Intent, KeyId, Record, Timestamp},
    ledger::{
        Entry, LedgerError,
        codec::{DecodeError, Stored},
        lifecycle::{
            expiry,
            state::{Seen, State},
        },
    },
    telemetry,
};

/// What is stored for a key, with its final token and the retention in effect.
#[derive(Debug)]
pub(super) struct Value {
    pub(super) stored: Stored,
    pub(super) holder: Option<SessionId>,
    /// Unless it is held.
    pub(super) expires_at: Timestamp,
}

/// The rank and the value of a record.
pub(super) fn of_record(settings: &Settings, key: &KeyId, record: &Record) -> (i64, Bytes) {
    let value = settings.key_rules.codec().encode_record(key, record);
    (rows::expiry_rank(record.expires_at), Holder::None.before(&value))
}

/// The rank and the value of an intent.
pub(super) fn of_intent(
    settings: &Settings,
    key: &KeyId,
    (intent, ended_at): (&Intent, Option<Timestamp>),
    holder: Holder,
) -> (i64, Bytes) {
    let value = settings.key_rules.codec().encode_intent(key, intent, ended_at);
    (rows::intent_rank(ended_at.unwrap_or(intent.begun_at)), holder.before(&value))
}

/// The longest time from stamping an intent until its call has begun, or never will.
pub(super) fn longest_lease(settings: &Settings) -> Duration {
    settings.options.session_timeout + settings.timeout
}

// === impl Value ===

impl Value {
    pub(super) fn decode(settings: &Settings, key: &KeyId, row: &Row) -> Result<Self, LedgerError> {
        let decoded = Holder::strip(&row.value)
            .ok_or(DecodeError::Corrupt("its holder is malformed"))
            .and_then(|(holder, value)| {
                Ok((holder, settings.key_rules.codec().decode(key, &value)?))
            });
        let (holder, mut stored) = decoded.map_err(|error| {
            telemetry::record_unreadable();
            LedgerError::RecordUnreadable { reason: error.to_string() }
        })?;
        let expires_at = match &mut stored {
            Stored::Completed(record) => record.expires_at,
            Stored::Intent { intent, ended_at } => {
                if let Holder::Beginning(_) = holder {
                    intent.token = FencingToken::new(intent.token.get() + row.version);
                }
                settings.key_rules.extend_retention(intent);
                expiry::of_intent(
                    intent,
                    *ended_at,
                    intent.begun_at,
                    settings.options.session_timeout,
                )
            }
        };
        Ok(Self { stored, holder: holder.session(), expires_at })
    }

    pub(super) fn into_state(self, is_held: bool, time: &Time) -> State {
        let is_expired = time.last_expiry().is_some_and(|last| self.expires_at <= last);
        State::of(self.stored, Seen { is_held, is_expired })
    }

    /// `None` if it has expired.
    pub(super) fn into_entry(self, key: KeyId, is_held: bool, time: &Time) -> Option<Entry> {
        let expires_at = Some(self.expires_at).filter(|at| *at != expiry::NEVER);
        match self.into_state(is_held, time) {
            State::Absent => None,
            State::InProgress(intent) => Some(Entry::in_progress(key, intent)),
            State::Completed(record) => Some(Entry::completed(key, &record)),
            State::Unknown(unknown) => {
                Some(Entry { expires_at, ..Entry::unknown(key, unknown.intent, unknown.ended_at) })
            }
        }
    }
}
