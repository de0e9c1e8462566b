//! What this gateway knows of erasures.

use std::sync::atomic::{AtomicU64, Ordering};

use tokio::{sync::Mutex, time::Instant};

#[derive(Debug, Default)]
pub(crate) struct Erasures {
    /// Grows whenever a response that was read earlier may have been erased.
    count: AtomicU64,
    pub(super) seen: Mutex<Seen>,
}

#[derive(Debug, Default)]
pub(super) struct Seen {
    /// The `pzxid` that the servers of all sessions have reached.
    pub(super) settled: Option<i64>,
    /// Until then, a standby of the record store may still return an erased response.
    pub(super) lags_until: Option<Instant>,
}

// === impl Erasures ===

impl Erasures {
    pub(crate) fn count(&self) -> u64 {
        self.count.load(Ordering::SeqCst)
    }

    pub(super) fn raise(&self) {
        self.count.fetch_add(1, Ordering::SeqCst);
    }
}
