//! Repeats the requests of a move and of `ledger init`, so that a busy server, a lost reply or an election ends neither.

use std::time::Duration;

use crate::{
    pause::Pauses,
    records::moved::MovedError,
    session::{error::OpenError, request_error::RequestError},
};

/// The error of a request, or of a step that has several.
pub(super) trait Failure {
    /// Whether the error can be temporary, so that the request is worth repeating.
    fn may_pass(&self) -> bool;
}

/// How long a request is repeated after its first failure.
const PATIENCE: Duration = Duration::from_secs(15);

/// The first and the longest pause between two tries.
const FIRST_PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Repeats `request` while its failure may pass. It must do no harm if the servers apply it twice.
pub(super) async fn patiently<T, E: Failure, F>(request: impl FnMut() -> F) -> Result<T, E>
where
    F: Future<Output = Result<T, E>>,
{
    Pauses::new(FIRST_PAUSE, MAX_PAUSE).repeat(PATIENCE, E::may_pass, request).await
}

impl Failure for RequestError {
    fn may_pass(&self) -> bool {
        matches!(self, Self::InDoubt(_)) || self.is_throttled()
    }
}

impl Failure for OpenError {
    fn may_pass(&self) -> bool {
        matches!(self, Self::Root { is_final: false, .. })
    }
}

impl Failure for MovedError {
    fn may_pass(&self) -> bool {
        matches!(self, Self::Request(error) if error.may_pass())
    }
}
