//! The decisions about a key that [`Operator::amend`](super::Operator::amend) makes.

use std::time::Duration;

/// Each names an attempt by its token, like every decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Amendment {
    /// `unknown -> unknown`: stores that the API has shown an operation for the key. Like a release, it is
    /// refused while the call may go on without its lock.
    Sighted,
    /// `unknown -> absent`, if the API has never shown one, and the key has been unknown for this long
    /// by the ledger's time.
    ReleaseUnseen(Duration),
    /// `completed -> absent`, if the response is a 5xx or the 4xx of a first attempt, or if `is_event`
    /// says that it is a webhook's or an order's. It changes the ledger's generation like an erasure, also
    /// if the key is absent already. So it can be repeated after an error.
    ReleaseCompleted { is_event: bool },
}
