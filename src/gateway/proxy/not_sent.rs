//! Recognises the answer of a load balancer that had no server for a request.

use std::sync::atomic::{AtomicBool, Ordering};

use http::{HeaderMap, HeaderName, StatusCode, response::Parts};
use oncegate_tower::call::NotSentByBalancer;

/// The header that a load balancer adds if it had no server for a request.
#[derive(Debug)]
pub(super) struct NotSentHeader {
    name: HeaderName,
    /// Set when an answer shows that the API sends the header, too. Then it proves nothing.
    is_ambiguous: AtomicBool,
}

// === impl NotSentHeader ===

impl NotSentHeader {
    pub(super) fn new(name: HeaderName) -> Self {
        Self { name, is_ambiguous: AtomicBool::new(false) }
    }

    /// Removes the header from a request. Some APIs repeat a client's headers in their answers.
    pub(super) fn strip(&self, request: &mut HeaderMap) {
        request.remove(&self.name);
    }

    /// Removes the header from an answer, and adds [`NotSentByBalancer`] if it proves that.
    ///
    /// Clients don't get the header. One of them could be another gateway, for which it would prove
    /// something else.
    pub(super) fn read(&self, answer: &mut Parts, upstream: &str) {
        if answer.headers.remove(&self.name).is_none() {
            return;
        }
        if answer.status.is_success() && !self.is_ambiguous.swap(true, Ordering::Relaxed) {
            tracing::error!(
                upstream,
                header = %self.name,
                "a successful answer has the not_sent_header, so the header proves nothing; ignoring \
                 it until the gateway restarts; make the load balancer remove it from the API's answers"
            );
        }
        let is_proof = !self.is_ambiguous.load(Ordering::Relaxed);
        if answer.status == StatusCode::SERVICE_UNAVAILABLE && is_proof {
            answer.extensions.insert(NotSentByBalancer);
        }
    }
}
