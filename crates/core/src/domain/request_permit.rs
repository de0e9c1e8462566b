//! Keeps a request counted by the connection on which it arrived.

use std::sync::Arc;

use tokio::sync::OwnedSemaphorePermit;

/// Travels in the extensions of a request. Whatever runs the request holds it until the end, so a
/// client can't run more requests by resetting streams.
#[derive(Clone, Debug)]
pub struct RequestPermit(
    #[expect(dead_code, reason = "counts until dropped")] Arc<OwnedSemaphorePermit>,
);

// === impl RequestPermit ===

impl RequestPermit {
    pub fn new(permit: OwnedSemaphorePermit) -> Self {
        Self(Arc::new(permit))
    }
}
