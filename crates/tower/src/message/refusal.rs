//! Turns the arbiter's refusals into problems.

use oncegate_core::domain::{Code, Part, Record};
use oncegate_ledger::KeyState;

use super::problem::{KnownOutcome, Problem, REUSE_ADVICE};
use crate::arbiter::{NotSent, Refusal, Unanswered};

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        let (code, known, detail) = match refusal {
            Refusal::KeyReused(state, differs) => return key_reused(state, differs),
            Refusal::InProgress => (
                Code::InProgress,
                KnownOutcome::InProgress,
                "A request with this key is being executed.",
            ),
            Refusal::OutcomeUnknown => (
                Code::OutcomeUnknown,
                KnownOutcome::Unknown,
                "An earlier attempt with this key may have been executed; how it ended is not \
                 known. Look the operation up at the upstream, or ask its operator.",
            ),
            Refusal::AskingUpstream => (
                Code::OutcomeUnknown,
                KnownOutcome::Unknown,
                "An earlier attempt with this key may have been executed. The gateway asks the \
                 upstream how it ended.",
            ),
            Refusal::TooManyWaiters => (
                Code::Overloaded,
                KnownOutcome::InProgress,
                "Too many requests wait for the one with this key that is being executed.",
            ),
            Refusal::NotSent { reason, may_have_run, can_settle } => {
                return not_sent(reason, may_have_run).settling(can_settle);
            }
            Refusal::Unanswered { reason, can_settle } => {
                return unanswered(reason).settling(can_settle);
            }
            Refusal::LedgerOverloaded => (
                Code::Overloaded,
                KnownOutcome::NotSent,
                "The ledger is at a limit, so this request was not forwarded.",
            ),
            Refusal::RecordUnreadable => (
                Code::RecordUnreadable,
                KnownOutcome::Unknown,
                "There is a record of this key that this gateway cannot read.",
            ),
            Refusal::SessionLostWaiting => (
                Code::SessionLost,
                KnownOutcome::InProgress,
                "The gateway lost its session while it waited for the one that holds this key.",
            ),
            Refusal::AnswerNotStored => (
                Code::AnswerNotStored,
                KnownOutcome::Unknown,
                "The upstream answered, but the answer could not be stored yet.",
            ),
        };
        let can_settle = matches!(
            refusal,
            // During an upgrade, a retry can reach a gateway that reads the record.
            Refusal::AskingUpstream | Refusal::RecordUnreadable | Refusal::AnswerNotStored
        );
        Self::new(code, known, detail).settling(can_settle)
    }
}

fn key_reused(state: KeyState, differs: Option<Part>) -> Problem {
    let request = match differs {
        None => "different request".to_owned(),
        Some(Part::Headers) => "request with other headers".to_owned(),
        Some(part) => format!("request with another {}", part.as_str()),
    };
    let detail = format!("This key was first used for a {request}.{REUSE_ADVICE}");
    Problem::new(Code::KeyReused, KnownOutcome::from(state), detail)
}

fn unanswered(reason: Unanswered) -> Problem {
    let (code, detail) = match reason {
        Unanswered::SessionLost => (
            Code::SessionLost,
            "The gateway lost this key's lock while the upstream worked. The operation may have \
             been executed.",
        ),
        Unanswered::Stopped => (
            Code::SessionLost,
            "The gateway stopped while the upstream worked. The operation may have been executed.",
        ),
        Unanswered::Interrupted => (
            Code::UpstreamInterrupted,
            "The connection broke or the answer was not whole. The operation may have been \
             executed.",
        ),
        Unanswered::TimedOut => (
            Code::UpstreamTimeout,
            "The upstream did not answer in time. The operation may have been executed.",
        ),
    };
    Problem::new(code, KnownOutcome::Unknown, detail)
}

fn not_sent(reason: NotSent, may_have_run: bool) -> Problem {
    let (code, detail) = match reason {
        NotSent::LedgerUnavailable => (
            Code::LedgerUnavailable,
            "The ledger cannot be written, so this request was not forwarded.",
        ),
        NotSent::SessionLost => (
            Code::SessionLost,
            "The gateway lost this key's lock, or stopped, before it sent this request.",
        ),
        NotSent::UpstreamUnreachable => (
            Code::UpstreamUnreachable,
            "No connection to the upstream could be used, so this request was not sent.",
        ),
    };
    if may_have_run {
        let detail = format!("{detail} An earlier attempt may have been executed.");
        Problem::new(code, KnownOutcome::Unknown, detail)
    } else {
        Problem::new(code, KnownOutcome::NotSent, detail)
    }
}

// === impl Problem ===

impl Problem {
    /// The answer was given once and is not stored.
    pub(crate) fn not_replayable(record: &Record) -> Self {
        let status = record.response.status.as_u16();
        let why = if record.response.is_erased() {
            "an operator has erased it"
        } else {
            "it was too large, or a limit on stored answers was reached"
        };
        let detail = format!(
            "The operation was executed and answered with status {status}. The answer is \
             not stored: {why}."
        );
        Self::new(Code::NotReplayable, KnownOutcome::Completed, detail)
    }
}

// === impl KnownOutcome ===

impl From<KeyState> for KnownOutcome {
    fn from(state: KeyState) -> Self {
        match state {
            KeyState::InProgress => Self::InProgress,
            KeyState::Unknown => Self::Unknown,
            KeyState::Completed => Self::Completed,
        }
    }
}
