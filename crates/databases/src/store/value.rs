//! Converts between the row of a key and its state.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use oncegate_core::{
    domain::{FencingToken, Intent, KeyId, Record, StoredBody, StoredResponse, Timestamp},
    telemetry,
};
use oncegate_ledger::{
    Entry, LedgerError,
    codec::{DecodeError, Stored},
    lifecycle::{
        expiry,
        late::Term,
        state::{Seen, State},
    },
};

use super::{
    Row,
    rows::{self, Holder, SessionId},
};
use crate::{settings::Settings, time::Time};

/// What is stored for a key, with its final token and the retention in effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Value {
    pub(crate) stored: Stored,
    pub(crate) holder: Option<SessionId>,
    /// Unless it is held.
    pub(crate) expires_at: Timestamp,
}

/// The expiry of a marker.
const RELEASED: Timestamp = Timestamp::from_millis(0);

/// The rank and the value of a record.
pub(crate) fn of_record(settings: &Settings, key: &KeyId, record: &Record) -> (i64, Bytes) {
    let value = settings.key_rules.codec().encode_record(key, record);
    (rows::expiry_rank(record.expires_at), Holder::None.before(&value))
}

/// The same, with the mark that its stamp is confirmed.
pub(crate) fn of_confirmed(settings: &Settings, key: &KeyId, record: &Record) -> (i64, Bytes) {
    let value = settings.key_rules.codec().encode_confirmed(key, record);
    (rows::expiry_rank(record.expires_at), Holder::None.before(&value))
}

/// The rank and the value of an intent.
pub(crate) fn of_intent(
    settings: &Settings,
    key: &KeyId,
    (intent, ended_at): (&Intent, Option<Timestamp>),
    holder: Holder,
) -> (i64, Bytes) {
    let value = settings.key_rules.codec().encode_intent(key, intent, ended_at);
    (rows::intent_rank(ended_at.unwrap_or(intent.begun_at)), holder.before(&value))
}

/// The rank and the value of the marker that says that an attempt was released.
///
/// It is a record that has always been expired. So the key counts as absent, and the first sweep after
/// the roll call deletes it. While no key expires, older builds take it for a response without a body.
pub(crate) fn of_release(settings: &Settings, key: &KeyId, released: &Stored) -> (i64, Bytes) {
    let response =
        StoredResponse::new(StatusCode::NO_CONTENT, HeaderMap::new(), StoredBody::Dropped);
    let record = match released {
        Stored::Intent { intent, .. } => intent.clone().complete(response, RELEASED),
        Stored::Completed(record) => Record { response, ..record.clone() },
    };
    let marker = Record { name: None, completed_at: RELEASED, expires_at: RELEASED, ..record };
    of_record(settings, key, &marker)
}

pub(crate) fn is_marker(row: &Row) -> bool {
    row.rank == rows::expiry_rank(RELEASED)
}

/// Whether the row of a key has a response. Intents have negative ranks.
pub(crate) fn is_response(row: &Row) -> bool {
    row.rank > rows::expiry_rank(RELEASED)
}

/// The longest time from stamping an intent until its call has begun, or never will.
pub(crate) fn longest_lease(settings: &Settings) -> Duration {
    settings.options.session_timeout + settings.timeout
}

// === impl Value ===

impl Value {
    pub(crate) fn decode(settings: &Settings, key: &KeyId, row: &Row) -> Result<Self, LedgerError> {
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
                settings.key_rules.extend_retention_of(key, intent);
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

    /// Counts the retention from when its `row` appeared, if that was long after its stamp.
    pub(crate) fn arrived(self, settings: &Settings, key: &KeyId, row: &Row, time: &Time) -> Self {
        let is_confirmed = key.is_keyless()
            && Holder::strip(&row.value)
                .is_some_and(|(_, value)| settings.key_rules.codec().is_confirmed(key, &value));
        let term = Term::of(&self.stored).map(|term| term.confirmed(is_confirmed));
        let late = term.and_then(|term| time.late_expiry(term, row.version));
        Self { expires_at: late.map_or(self.expires_at, |late| late.max(self.expires_at)), ..self }
    }

    /// The rank and the value. The token no longer depends on the row's version.
    pub(crate) fn encode(&self, settings: &Settings, key: &KeyId) -> (i64, Bytes) {
        match &self.stored {
            Stored::Completed(record) => of_record(settings, key, record),
            Stored::Intent { intent, ended_at } => {
                let holder = self.holder.map_or(Holder::None, Holder::Session);
                of_intent(settings, key, (intent, *ended_at), holder)
            }
        }
    }

    pub(crate) fn is_marker(&self) -> bool {
        self.expires_at == RELEASED
    }

    /// A marker always is, however much the clocks differ.
    pub(crate) fn is_expired(&self, time: &Time) -> bool {
        self.expires_at <= time.last_expiry()
    }

    pub(crate) fn into_state(self, is_held: bool, time: &Time) -> State {
        let is_expired = self.is_expired(time);
        State::of(self.stored, Seen { is_held, is_expired })
    }

    /// `None` if it has expired.
    pub(crate) fn into_entry(self, key: KeyId, is_held: bool, time: &Time) -> Option<Entry> {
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
