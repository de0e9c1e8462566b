//! Finds the callers whose keys take more of the ledger than `limits.stored_bytes_per_scope`.
//!
//! A nearly full ledger refuses the new keys of such a caller. Dropping its responses is not enough, because
//! each key takes room without its response, too. This count includes that room. It is separate from the count
//! that drops responses, so that it drops none sooner.

use std::time::Duration;

use oncegate_core::domain::Clock;

use super::{
    KeyedCall, TIME_TO_DECIDE,
    stored::{StoredBytes, StoredLimits},
};

/// About what a key takes in a store besides its response.
const BYTES_PER_KEY: u64 = 1024;

/// Counts only while it has a limit.
pub(super) struct CallerLimit(StoredBytes);

// === impl CallerLimit ===

impl CallerLimit {
    pub(super) fn new(clock: Clock) -> Self {
        Self(StoredBytes::new(StoredLimits::default(), clock))
    }

    pub(super) fn set(&self, limit: Option<u64>) {
        self.0.resize(StoredLimits { total: None, per_scope: limit });
    }

    /// Counts a key that has a response of this size.
    pub(super) fn add_completed(&self, call: &KeyedCall, response_bytes: u64, retention: Duration) {
        self.0.add(call.permit.scope(), BYTES_PER_KEY + response_bytes, retention);
    }

    /// Counts a key whose outcome is unknown. One that never expires counts until somebody has probably
    /// decided about it, and at least as long as a response would.
    pub(super) fn add_unknown(&self, call: &KeyedCall) {
        let retention = call.policy.retention;
        let kept_for = retention.unknown.unwrap_or(retention.completed.max(TIME_TO_DECIDE));
        self.0.add(call.permit.scope(), BYTES_PER_KEY, kept_for);
    }

    pub(super) fn is_exceeded_by(&self, call: &KeyedCall) -> bool {
        call.permit.scope().is_some_and(|scope| self.0.is_over_limit(&scope))
    }
}
