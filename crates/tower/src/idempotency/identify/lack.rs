//! What keeps a request from being identified.

use crate::message::problem::Problem;

/// A reason, with the refusal that a protected route gives for it.
#[derive(Clone, Debug)]
pub struct Lack {
    pub reason: Reason,
    /// Whether the request names several callers, each of whom can have stored its key.
    pub(in crate::idempotency) has_several_callers: bool,
    /// Boxed, because few requests lack anything.
    problem: Box<Problem>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    KeyMissing,
    KeyInvalid,
    /// A part of the scope is missing or ambiguous.
    Caller,
    /// The verifier has not accepted the credentials or the signature.
    Unverified,
}

// === impl Lack ===

impl Lack {
    pub(super) fn new(reason: Reason, problem: Problem) -> Self {
        Self { reason, has_several_callers: false, problem: Box::new(problem) }
    }
}

impl From<Lack> for Problem {
    fn from(lack: Lack) -> Self {
        *lack.problem
    }
}
