//! Reads stored keys without locking them.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{KeyId, Record};
use oncegate_ledger::{
    Entry, KeyState, LedgerError,
    codec::{Stored, decode_note},
    lifecycle::state::{Seen, State, Unknown},
};

use super::{
    core::Core,
    retention::is_expired,
    store::{Found, Place, StoreError},
};

/// A stored value that has not expired.
pub(super) struct Value {
    pub(super) stored: Stored,
    /// `None` for an intent that has not ended.
    pub(super) place: Option<Place>,
}

/// Reads a key that an attempt held a moment ago. By now it may have ended.
pub(super) fn held_entry(core: &Core, key: &KeyId) -> Result<Option<Entry>, LedgerError> {
    let found = core.store.find(key).map_err(|error| read_failed(core, &error))?;
    let value = read(core, key, found)?;
    Ok(value.and_then(|Value { stored, place }| entry(core, *key, stored, place.is_none())))
}

/// Reads the record of a key, if it is completed.
pub(super) fn completed(core: &Core, key: &KeyId) -> Result<Option<Arc<Record>>, LedgerError> {
    let found = core.store.find(key).map_err(|error| read_failed(core, &error))?;
    Ok(match read(core, key, found)? {
        Some(Value { stored: Stored::Completed(record), .. }) => Some(Arc::new(record)),
        Some(_) | None => None,
    })
}

/// Whether the key has a value that had not expired this long `ago`.
pub(super) fn was_stored(core: &Core, key: &KeyId, ago: Duration) -> Result<bool, LedgerError> {
    Ok(match core.store.find(key).map_err(|error| read_failed(core, &error))? {
        Found::Nothing => false,
        Found::Held(_) => true,
        Found::Settled(place, value) => {
            !is_expired(&core.rules, key, place, &value, core.time_for_expiry().before(ago))
        }
    })
}

/// Describes a value that has not expired.
pub(super) fn entry(core: &Core, key: KeyId, stored: Stored, is_held: bool) -> Option<Entry> {
    match State::of(stored, Seen { is_held, is_expired: false }) {
        State::Absent => None,
        State::Completed(record) => Some(Entry::completed(key, &record)),
        State::InProgress(intent) => Some(Entry::in_progress(key, intent)),
        State::Unknown(Unknown { mut intent, ended_at }) => {
            core.rules.extend_retention_of(&key, &mut intent);
            Some(Entry::unknown(key, intent, ended_at))
        }
    }
}

/// Adds what the upstream said about an unknown key.
pub(super) fn add_note(
    core: &Core,
    entry: &mut Entry,
    place: Option<Place>,
) -> Result<(), LedgerError> {
    if let (KeyState::Unknown, Some(place)) = (entry.state, place) {
        let note = core.store.note(place).map_err(|error| read_failed(core, &error))?;
        entry.probed = decode_note(&note, entry.token);
    }
    Ok(())
}

/// `None` if nothing is stored, or if it has expired.
pub(super) fn read(core: &Core, key: &KeyId, found: Found) -> Result<Option<Value>, LedgerError> {
    let (value, place) = match found {
        Found::Nothing => return Ok(None),
        Found::Held(value) => (value, None),
        Found::Settled(place, value)
            if is_expired(&core.rules, key, place, &value, core.time_for_expiry()) =>
        {
            return Ok(None);
        }
        Found::Settled(place, value) => (value, Some(place)),
    };
    let stored = core
        .codec()
        .decode(key, &value)
        .map_err(|error| LedgerError::RecordUnreadable { reason: error.to_string() })?;
    Ok(Some(Value { stored, place }))
}

pub(super) fn read_failed(core: &Core, error: &StoreError) -> LedgerError {
    core.read_failed(error);
    core.unavailable()
}
