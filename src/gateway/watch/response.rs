//! Lets a comparison wait for the body of a response, if `response_rules` look into it.

use http::{HeaderMap, StatusCode};
use oncegate_tower::message::{Overflow, Passed, Tap};

use super::{Comparison, copy::BodyCopy};

/// Ends the comparison when dropped. If the client has not read the whole body, rules can't read it.
pub(super) struct PendingResponse {
    pub(super) comparison: Comparison,
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) body: BodyCopy,
}

// === impl PendingResponse ===

impl Tap for PendingResponse {
    fn note(&self, passed: Passed<'_>) {
        self.body.note(passed);
    }
}

impl Drop for PendingResponse {
    fn drop(&mut self) {
        let body = self.body.take();
        let body = body.as_deref().ok_or(Overflow::TooLarge);
        self.comparison.forget_if_released(self.status, &self.headers, body);
    }
}
