//! Repeats a request that a busy server has refused.
//!
//! Such a server refuses a part of each burst of requests. Work that needs all replies of a burst would never
//! succeed if it began again after each refusal.

use std::time::Duration;

use crate::{pause::Pauses, session::request_error::RequestError};

/// How long a request is repeated after its first refusal.
const PATIENCE: Duration = Duration::from_secs(5);

/// The first and the longest pause between two tries.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_millis(500);

/// Repeats `request` while it is throttled. That is always safe, because a throttled request changes nothing.
pub(crate) async fn unthrottled<T, F>(request: impl FnMut() -> F) -> Result<T, RequestError>
where
    F: Future<Output = Result<T, RequestError>>,
{
    Pauses::new(FIRST_PAUSE, MAX_PAUSE).repeat(PATIENCE, RequestError::is_throttled, request).await
}
