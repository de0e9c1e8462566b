//! What a gateway knows of erased responses.

use std::sync::atomic::{AtomicU64, Ordering};

use tokio::{sync::Mutex, time::Instant};

#[derive(Debug, Default)]
pub(super) struct Erasures {
    /// The counter in the last head that was read. It goes back if the store loses writes.
    stored: AtomicU64,
    /// Grows whenever a response that was read earlier may have been erased.
    count: AtomicU64,
    /// When this gateway last began to raise the counter, with success.
    pub(super) raised_at: Mutex<Option<Instant>>,
}

// === impl Erasures ===

impl Erasures {
    pub(super) fn see(&self, stored: u64) {
        if self.stored.swap(stored, Ordering::SeqCst) != stored {
            self.raise();
        }
    }

    pub(super) fn raise(&self) {
        self.count.fetch_add(1, Ordering::SeqCst);
    }

    pub(super) fn count(&self) -> u64 {
        self.count.load(Ordering::SeqCst)
    }
}
