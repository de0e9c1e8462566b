//! Remembers how often each key has reached the API, and why it could do so again.

use std::{collections::HashMap, fmt, mem};

use http::StatusCode;
use oncegate_core::domain::{Cause, KeyId};

/// So many of the latest keys are always remembered, and never more than twice as many.
pub(super) const MIN_KEYS: usize = 100_000;

/// Forgets the older half when the younger one is full.
#[derive(Debug, Default)]
pub(super) struct History {
    young: HashMap<KeyId, Past>,
    old: HashMap<KeyId, Past>,
    has_forgotten: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Past {
    /// How often the key has reached the API.
    pub(super) calls: u32,
    pub(super) last: Ending,
}

/// What became of a key after its last call. It prints as the reason for the next call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    /// Neither a response nor a failure was seen.
    Open,
    Released(StatusCode),
    ReleasedByOperator,
    Stored(StatusCode),
    Unknown(Cause),
    /// The request has passed without protection.
    Unprotected,
}

// === impl History ===

impl History {
    /// Counts a call of the API. Returns the past of the key, if it has one.
    pub(super) fn add_call(&mut self, key: KeyId) -> Option<Past> {
        let past = self.young.remove(&key).or_else(|| self.old.remove(&key));
        if self.young.len() == MIN_KEYS {
            self.has_forgotten |= !self.old.is_empty();
            self.old = mem::take(&mut self.young);
        }
        let calls = past.map_or(1, |past| past.calls.saturating_add(1));
        self.young.insert(key, Past { calls, last: Ending::Open });
        past
    }

    /// Ignores a key that has not reached the API.
    pub(super) fn end(&mut self, key: &KeyId, ending: Ending) {
        if let Some(past) = self.young.get_mut(key).or_else(|| self.old.get_mut(key)) {
            past.last = ending;
        }
    }

    pub(super) fn has_forgotten(&self) -> bool {
        self.has_forgotten
    }
}

// === impl Ending ===

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Open => f.write_str("The API had not taken the earlier request"),
            Self::Released(status) => {
                write!(f, "The API's status {} had released the key", status.as_u16())
            }
            Self::ReleasedByOperator => f.write_str("An operator had released the key"),
            Self::Stored(status) => write!(f, "Its stored {} had expired", status.as_u16()),
            Self::Unknown(cause) => {
                write!(f, "Its outcome was unknown ({}), and the key had expired", cause.code())
            }
            Self::Unprotected => f.write_str("The route's `mode` lets retries pass"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: usize) -> KeyId {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&(number as u64).to_be_bytes());
        KeyId::from_bytes(bytes)
    }

    #[test]
    fn the_latest_keys_are_remembered_within_the_limit() {
        let mut history = History::default();
        for number in 0..=2 * MIN_KEYS {
            assert!(!history.has_forgotten());
            assert!(history.add_call(key(number)).is_none());
        }
        assert!(history.has_forgotten());
        assert!(history.young.len() + history.old.len() <= 2 * MIN_KEYS);
        assert_eq!(history.add_call(key(MIN_KEYS + 1)).unwrap().calls, 1);
        assert!(history.add_call(key(0)).is_none());
    }
}
