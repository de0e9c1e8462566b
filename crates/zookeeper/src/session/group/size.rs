//! Finds out how many bytes a transaction of several steps can have.
//!
//! Servers with a lower `jute.maxbuffer` close the connection if it has more. Its steps would be sent
//! together again, and end the next connection, too. So the size grows only with what got a reply.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::session::limits::MIN_BYTES;

#[derive(Debug)]
pub(super) struct GroupSize {
    max: AtomicUsize,
    /// The most bytes that got a reply.
    accepted: AtomicUsize,
}

/// The limit for the first transactions of a session.
pub(super) const FIRST_BYTES: usize = 256 * 1024;

/// Well below the default `jute.maxbuffer`, because a transaction grows on its way between servers.
pub(super) const MAX_BYTES: usize = 768 * 1024;

impl GroupSize {
    pub(super) fn new() -> Self {
        Self { max: MAX_BYTES.into(), accepted: MIN_BYTES.into() }
    }

    /// The largest size that is worth a try.
    pub(super) fn next(&self) -> usize {
        self.max.load(Ordering::Relaxed).min(2 * self.accepted.load(Ordering::Relaxed))
    }

    /// The same for steps that callers wait for.
    pub(super) fn of_group(&self) -> usize {
        self.max.load(Ordering::Relaxed).min(self.next().max(FIRST_BYTES))
    }

    pub(super) fn accepted(&self, bytes: usize) {
        self.accepted.fetch_max(bytes, Ordering::Relaxed);
    }

    /// The connection broke, perhaps because of the size.
    pub(super) fn lost(&self, bytes: usize) {
        let accepted = self.accepted.load(Ordering::Relaxed);
        if bytes > accepted {
            self.max.fetch_min(accepted, Ordering::Relaxed);
        }
    }
}
