//! The keys whose hints are still to be added.

use std::collections::HashSet;

use oncegate_core::domain::KeyId;
use parking_lot::Mutex;

/// The keys for which a task is about to try a hint. Each list and each sweep can find a hint missing again, so
/// without this, the tasks would pile up for as long as the servers refuse it.
#[derive(Debug, Default)]
pub(crate) struct PendingHints(Mutex<HashSet<KeyId>>);

/// The most keys that wait for their hint. A sweep adds those of further keys.
const MAX_PENDING: usize = 100_000;

// === impl PendingHints ===

impl PendingHints {
    /// Returns whether the caller must try the hint.
    pub(super) fn insert(&self, key: KeyId) -> bool {
        let mut keys = self.0.lock();
        keys.len() < MAX_PENDING && keys.insert(key)
    }

    pub(super) fn remove(&self, key: &KeyId) {
        self.0.lock().remove(key);
    }
}
