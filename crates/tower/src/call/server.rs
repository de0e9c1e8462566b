//! Lets the circuit breaker blame a failed call on the server that has got it.

use std::fmt;

use http::StatusCode;
use oncegate_core::domain::Scope;

/// One of the interchangeable servers of an upstream.
pub trait Server: fmt::Debug + Send + Sync {
    fn count_failure(&self, call: &FailedCall);
}

/// A call that has failed at a server.
#[derive(Debug)]
pub struct FailedCall {
    /// `None` with `scope: none`.
    pub caller: Option<Scope>,
    /// The name of its operation.
    pub operation: Box<str>,
    /// Whether it is the operation's first failure since its last success, at any server.
    pub is_first_in_a_row: bool,
}

/// Whether a response with this status shows that the API works. A 307 or 308 only says where to send the payment.
pub fn shows_success(status: StatusCode) -> bool {
    matches!(status.as_u16(), 200..=306 | 309..=399)
}
