//! The reasons to refuse a request, and what they mean for its retry.

use oncegate_core::domain::Part;
use oncegate_ledger::KeyState;

/// Why a request doesn't get an answer of the upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The key belongs to a different request. The fields are the state of the key, and the first part in which the
    /// two requests differ, if that part is known.
    KeyReused(KeyState, Option<Part>),
    /// A request with this key still runs, and this one has waited long enough.
    InProgress,
    OutcomeUnknown,
    /// The outcome is unknown, but the gateway will ask the upstream again.
    AskingUpstream,
    /// Too many requests wait in this process for this key.
    TooManyWaiters,
    /// Nothing was sent for this request.
    NotSent {
        reason: NotSent,
        /// Whether an earlier attempt may have run.
        may_have_run: bool,
        /// Whether a retry can still get a response although an earlier attempt may have run, because the gateway
        /// asks the upstream or sends the request again.
        can_settle: bool,
    },
    /// The request was sent, and how it ended is unknown.
    Unanswered {
        reason: Unanswered,
        /// Whether a retry can still get a response without the help of an operator.
        can_settle: bool,
    },
    /// A limit of the ledger is reached.
    LedgerOverloaded,
    RecordUnreadable,
    /// The session was lost while waiting for the lock.
    SessionLostWaiting,
    /// The upstream has responded, but the ledger has not confirmed that it has stored the outcome. If the write
    /// has failed, the ledger keeps trying.
    AnswerNotStored,
}

/// Why nothing was sent for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotSent {
    LedgerUnavailable,
    /// The lock was lost, or the gateway stopped.
    SessionLost,
    UpstreamUnreachable,
}

/// Why a request that was sent has no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unanswered {
    /// The lock was lost while the upstream worked.
    SessionLost,
    /// The gateway stopped while the upstream worked.
    Stopped,
    /// The connection broke, or the answer was invalid.
    Interrupted,
    TimedOut,
}

impl From<NotSent> for Refusal {
    /// Builds the refusal for a request that began no attempt, or that began the first attempt of its key. It
    /// doesn't report an earlier attempt.
    fn from(reason: NotSent) -> Self {
        Self::NotSent { reason, may_have_run: false, can_settle: false }
    }
}

impl From<Unanswered> for Refusal {
    /// For a key that no retry can settle, so that it needs an operator.
    fn from(reason: Unanswered) -> Self {
        Self::Unanswered { reason, can_settle: false }
    }
}
