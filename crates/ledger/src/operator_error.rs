//! Why an operator's list, decision or erasure failed.

use std::time::Duration;

use oncegate_core::domain::FencingToken;

use super::LedgerError;

/// Why `list` failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ListError {
    #[error("the `after` cursor does not belong to this ledger")]
    Cursor,
    #[error(transparent)]
    Ledger(#[from] LedgerError),
}

/// Why a decision failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum DecideError {
    /// Nothing is stored, or its retention has ended.
    #[error("the key is absent: nothing is stored for it")]
    Absent,
    #[error("the key is in progress: an attempt holds it")]
    InProgress,
    #[error("the key is completed: its response is final")]
    Completed,
    #[error("the key holds another attempt by now, with the fencing token {now}; look at it again")]
    KeyChanged { now: FencingToken },
    /// No attempt has the lock of the key.
    #[error("the key is unknown already: no attempt holds it")]
    NotHeld,
    #[error("the lock cannot be taken from its holder: {reason}")]
    NotForced { reason: String },
    /// The key cannot be released yet.
    #[error(
        "its gateway lost the lock, but lets the call finish; release the key in {left:?}, when the \
         call has certainly ended, or resolve it"
    )]
    CallOpen { left: Duration },
    /// Nothing was decided.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    /// The ledger goes on trying. Check the key before deciding again.
    #[error("the decision could not be stored in time: {reason}")]
    NotStored { reason: String },
}

/// Why a response may still be there.
#[derive(Clone, Debug, thiserror::Error)]
pub enum EraseError {
    #[error("the key has no response: it is in progress, or its outcome is unknown")]
    NotCompleted,
    #[error("{0}")]
    Unsupported(&'static str),
    #[error(
        "the response is erased in the ledger, but other gateways may still replay it from their \
         memory; erase it again: {0}"
    )]
    NotAnnounced(String),
    #[error(transparent)]
    Decide(#[from] DecideError),
}

// === impl EraseError ===

impl EraseError {
    /// Whether this release of a completed key, or an earlier try, may have deleted its record.
    pub fn may_be_gone(released: &Result<(), Self>) -> bool {
        use DecideError::{Absent, KeyChanged, NotStored};
        matches!(
            released,
            Ok(()) | Err(Self::Decide(Absent | KeyChanged { .. } | NotStored { .. }))
        )
    }
}

impl From<LedgerError> for EraseError {
    fn from(error: LedgerError) -> Self {
        Self::Decide(error.into())
    }
}

// === impl DecideError ===

impl DecideError {
    /// Its name in the operator's API and in the audit log.
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Absent => "key-absent",
            Self::InProgress => "key-in-progress",
            Self::Completed => "key-completed",
            Self::KeyChanged { .. } => "key-changed",
            Self::NotHeld => "key-not-held",
            Self::NotForced { .. } => "force-refused",
            Self::CallOpen { .. } => "call-open",
            Self::Ledger(LedgerError::RecordUnreadable { .. }) => "record-unreadable",
            Self::Ledger(_) => "ledger-unavailable",
            Self::NotStored { .. } => "decision-not-stored",
        }
    }

    /// Fails if the key holds another attempt than the one that was looked at.
    pub fn unless_same(looked_at: Option<FencingToken>, now: FencingToken) -> Result<(), Self> {
        if looked_at == Some(now) { Ok(()) } else { Err(Self::KeyChanged { now }) }
    }
}
