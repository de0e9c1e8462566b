//! Decides from a key's nodes what a request may do with it, without asking the servers.

use crate::{
    domain::StoredBody,
    ledger::{
        Begin, Begun,
        codec::Stored,
        lifecycle::{
            begin::{KeyStatus, judge},
            state::State,
        },
        zookeeper::attempt::stored::Found,
    },
};

/// `children` are those of the key's node. `found` is its record, read after them or unchanged
/// since.
pub(super) fn key_status(request: &Begin, children: &[String], found: Option<&Found>) -> KeyStatus {
    judge(request, found.map_or(State::Absent, |found| found.clone().into_state(children)))
}

// === impl KeyStatus ===

impl KeyStatus {
    /// Whether a client gives up after this answer. Then a server that lags behind must not be
    /// believed.
    pub(super) fn is_final(&self) -> bool {
        match self {
            Self::Closed(Begun::Completed(record)) => record.response.body == StoredBody::Dropped,
            Self::Closed(Begun::FingerprintMismatch(..) | Begun::Unknown(_)) => true,
            Self::Closed(Begun::Owner(_) | Begun::InProgress) | Self::Held | Self::Open(_) => false,
        }
    }

    /// Whether an earlier attempt may have run, and has ended without a known outcome.
    pub(super) fn is_unknown(&self) -> bool {
        match self {
            Self::Closed(begun) => matches!(begun, Begun::Unknown(_)),
            Self::Open(opening) => opening.may_have_run(),
            Self::Held => false,
        }
    }
}

/// Whether the record is an intent that has not ended. If its gateway sent nothing, or still waits
/// for the answer, it comes back with another session and queues for the lock.
pub(super) fn may_return(found: Option<&Found>) -> bool {
    matches!(found, Some(Found { stored: Stored::Intent { ended_at: None, .. }, .. }))
}
