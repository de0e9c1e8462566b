//! What moves between ledgers, in a form that depends on neither.

use std::time::Duration;

use oncegate_core::domain::{Cause, Intent, KeyId, Probed, Record, Timestamp};

use crate::{Counts, Day, codec::Stored, lifecycle::expiry};

/// One part of an export.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    Key(Box<Key>),
    /// What a gateway has counted on watched routes.
    Counts {
        day: Day,
        gateway: String,
        counts: Counts,
    },
}

/// A completed or unknown key. Its token and its times are final, and its body is never apart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Key {
    pub id: KeyId,
    /// An intent has a cause and no holder. Without `ended_at`, its call may go on until
    /// `settles_within` after `begun_at`.
    pub stored: Stored,
    /// What the upstream said about an unknown key.
    pub note: Option<Probed>,
}

// === impl Item ===

impl Item {
    /// The bytes of its response body, if it has one.
    pub fn body_size(&self) -> usize {
        if let Self::Key(key) = self
            && let Stored::Completed(record) = &key.stored
        {
            return record.response.body_length().unwrap_or_default();
        }
        0
    }
}

// === impl Key ===

impl Key {
    pub fn completed(id: KeyId, record: Record) -> Self {
        Self { id, stored: Stored::Completed(record), note: None }
    }

    /// Writes into an intent what only its ledger knows, so that it expires no earlier in any other.
    /// It must have its token, and the retention that is in effect.
    pub fn unknown(
        id: KeyId,
        mut intent: Intent,
        ended_at: Option<Timestamp>,
        written_at: Timestamp,
        session_timeout: Duration,
    ) -> Self {
        intent.cause.get_or_insert(Cause::HolderGone);
        let ended_at = match (ended_at, intent.settles_within) {
            (Some(ended_at), _) => Some(expiry::retention_start(written_at, ended_at)),
            (None, None) => {
                Some(expiry::retention_start(written_at, intent.begun_at).after(session_timeout))
            }
            (None, Some(call)) => {
                let delay = written_at.since(intent.begun_at);
                intent.settles_within = Some(call.max(session_timeout).saturating_add(delay));
                None
            }
        };
        Self { id, stored: Stored::Intent { intent, ended_at }, note: None }
    }

    /// A target may keep the key longer, but never shorter.
    pub fn expires_at(&self) -> Timestamp {
        match &self.stored {
            Stored::Completed(record) => record.expires_at,
            Stored::Intent { intent, ended_at } => {
                expiry::of_intent(intent, *ended_at, intent.begun_at, Duration::ZERO)
            }
        }
    }
}

impl From<Key> for Item {
    fn from(key: Key) -> Self {
        Self::Key(Box::new(key))
    }
}
