//! Knows whether other gateways may still be recovering from a fault of the ensemble.
//!
//! A gateway that lost its session frees the keys of its unsent requests once it has another. After a fault
//! that hit all gateways, a retry can reach such a key first. It must not report an unknown outcome yet,
//! because the key's gateway may be about to return.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

/// Tracks the recovery, which is the period after a fault in which other gateways may still come back.
#[derive(Debug)]
pub(crate) struct Recovery {
    length: Duration,
    /// Whether there was a fault since the last lease began.
    is_due: AtomicBool,
    until: Mutex<Option<Instant>>,
}

// === impl Recovery ===

impl Recovery {
    pub(super) fn new(length: Duration) -> Self {
        Self { length, is_due: AtomicBool::new(false), until: Mutex::default() }
    }

    pub(crate) fn is_under_way(&self) -> bool {
        self.until.lock().is_some_and(|until| Instant::now() < until)
    }

    /// A session has lost its lease, or has ended. Another session may go on serving.
    pub(super) fn interrupted(&self) {
        self.failed();
        self.begin();
    }

    /// A new session could not be used. That alone begins no recovery, because such failures can go on for
    /// ever while another session serves.
    pub(super) fn failed(&self) {
        self.is_due.store(true, Ordering::Relaxed);
    }

    /// A session has got a lease.
    pub(super) fn leased(&self) {
        if self.is_due.swap(false, Ordering::Relaxed) {
            self.begin();
        }
    }

    fn begin(&self) {
        *self.until.lock() = Some(Instant::now() + self.length);
    }
}
