//! Finds out how many bytes a transaction of several steps can have.
//!
//! A server closes the connection if a transaction is larger than its `jute.maxbuffer`. The steps would be
//! sent together again, and end the next connection, too. So a large size needs a *proof*, a test request
//! that all servers have answered, and a lost connection lowers the size.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{
    heap::recent::max_transaction,
    session::limits::{MIN_BYTES, Proven},
};

#[derive(Debug)]
pub(super) struct GroupSize {
    /// The size that needs no proof.
    first: usize,
    proven: Arc<Proven>,
    max: AtomicUsize,
    /// The most bytes that got a reply.
    accepted: AtomicUsize,
    /// The lower limit after a lost connection, and the time when that limit ends.
    halved: Mutex<Option<(usize, Instant)>>,
}

/// The size that needs no proof for steps that callers wait for.
pub(super) const FIRST_BYTES: usize = 256 * 1024;

/// Well below the default `jute.maxbuffer`, because a transaction grows on its way between servers.
pub(super) const MAX_BYTES: usize = 768 * 1024;

/// How long the lower limit lasts. It ends, because most connections break for other reasons than size.
const HALVED_FOR: Duration = Duration::from_mins(10);

impl GroupSize {
    pub(super) fn new(first: usize, proven: Arc<Proven>) -> Self {
        let (max, accepted) = (MAX_BYTES.into(), MIN_BYTES.into());
        Self { first, proven, max, accepted, halved: Mutex::default() }
    }

    /// The size of the next transaction.
    pub(super) fn next(&self) -> usize {
        let halved = self.halved.lock().filter(|(_, until)| Instant::now() < *until);
        let max = self.max.load(Ordering::Relaxed).min(self.allowed());
        let max = max.min(max_transaction(self.proven.rules.heap()));
        halved.map_or(max, |(bytes, _)| bytes.min(max))
    }

    pub(super) fn accepted(&self, bytes: usize) {
        self.accepted.fetch_max(bytes, Ordering::Relaxed);
        if 2 * bytes > self.allowed() {
            self.proven.wanted.notify_one();
        }
    }

    /// The connection broke, perhaps because of the size.
    pub(super) fn lost(&self, bytes: usize) {
        let accepted = self.accepted.load(Ordering::Relaxed);
        if bytes > accepted {
            self.max.fetch_min(accepted, Ordering::Relaxed);
        } else if bytes > MIN_BYTES {
            // Sizes are estimates, so the accepted transaction may have been the smaller one.
            let half = (self.next() / 2).max(MIN_BYTES);
            *self.halved.lock() = Some((half, Instant::now() + HALVED_FOR));
        }
    }

    fn allowed(&self) -> usize {
        self.first.max(self.proven.bytes.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_copies_of_500_transactions_fit_into_a_sixth_of_the_heap() {
        let size = GroupSize::new(FIRST_BYTES, Arc::default());
        size.proven.rules.set_heap(Some(600_000_000));
        assert!((99_000_000..=100_000_000).contains(&(3 * 500 * size.next())));
    }

    #[tokio::test(start_paused = true)]
    async fn a_loss_lowers_the_size_even_if_as_much_was_accepted() {
        let size = GroupSize::new(FIRST_BYTES, Arc::default());
        size.accepted(FIRST_BYTES);
        size.lost(FIRST_BYTES);
        assert_eq!(size.next(), FIRST_BYTES / 2);
        tokio::time::sleep(HALVED_FOR).await;
        assert_eq!(size.next(), FIRST_BYTES);
    }
}
