//! Lets the circuit breaker blame a failed call on the server that has got it.

use std::fmt;

use http::StatusCode;
use oncegate_core::domain::Scope;

/// One of the interchangeable servers of an upstream.
pub trait Server: fmt::Debug + Send + Sync {
    /// Counts a call that has failed at this server. `caller` is `None` with `scope: none`.
    fn count_failure(&self, caller: Option<Scope>);
}

/// Whether a response with this status shows that the API works. A 307 or 308 only says where to send the payment.
pub fn shows_success(status: StatusCode) -> bool {
    matches!(status.as_u16(), 200..=306 | 309..=399)
}
