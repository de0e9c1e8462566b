//! Estimates how much of each server's heap the ledger takes, and refuses new keys before the heap is full.
//!
//! ZooKeeper keeps all nodes in memory, and has no limit of its own. All servers have the same nodes, so they
//! would run out of memory together, also for the ensemble's other users.

#![expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "all of these numbers are estimates, and none is negative"
)]

pub(crate) mod follow;
mod read;
pub(crate) mod recent;
mod sample;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use oncegate_ledger::LedgerError;
use parking_lot::Mutex;

use self::{read::Reader, sample::Totals};
use crate::{
    paths::Layout,
    session::{client::Client, request_error::RequestError},
};

/// What a key's two nodes take in a server's heap besides its value, in bytes.
pub(crate) const KEY_OVERHEAD: u32 = 850;

/// Each estimate is raised by this factor, because one that is too low does more harm than one that is too high.
pub(crate) const MARGIN: f64 = 1.1;

const FULL: LedgerError = LedgerError::Overloaded { what: "two thirds of `ledger.zookeeper.heap`" };

/// What requests share with the task that estimates.
#[derive(Debug, Default)]
pub(crate) struct Heap {
    has_estimate: AtomicBool,
    /// The last estimate, plus what this gateway has stored in the second since.
    bytes: AtomicU64,
    own_keys: AtomicU64,
    own_bytes: AtomicU64,
    /// The number and the total length of this tick's own records that are too large to share a transaction.
    large: Mutex<(usize, usize)>,
}

/// The size at which new keys are refused. The garbage collector and the [`recent`] transactions need the rest.
pub(crate) fn capacity(heap: u64) -> u64 {
    heap / 3 * 2
}

/// What the estimate counts for a key whose record has this length.
pub(crate) fn cost(value_bytes: u64) -> u64 {
    ((value_bytes as f64 + f64::from(KEY_OVERHEAD)) * MARGIN) as u64
}

/// How many keys a ledger takes with this `ledger.zookeeper.heap`, if each record has `value_bytes`.
pub fn keys_that_fit(heap: u64, value_bytes: u64) -> u64 {
    capacity(heap) / cost(value_bytes)
}

/// Estimates the size once, for a command.
pub(crate) async fn measure(client: &Client, layout: &Layout) -> Result<u64, RequestError> {
    let reader = Reader { client, layout };
    let totals = Heap::default().totals(reader.counts(Layout::SHARDS).await?.iter().sum());
    let mean = reader.survey(|| totals).await?.mean(totals);
    Ok((totals.keys * mean.unwrap_or_default() * MARGIN) as u64)
}

// === impl Heap ===

impl Heap {
    /// Fails if no new key may begin. `heap` is the setting.
    pub(crate) fn check_room(&self, heap: Option<u64>) -> Result<(), LedgerError> {
        let is_full = heap.is_some_and(|heap| self.bytes().is_some_and(|it| it >= capacity(heap)));
        if is_full { Err(FULL) } else { Ok(()) }
    }

    pub(crate) fn bytes(&self) -> Option<u64> {
        self.has_estimate.load(Relaxed).then(|| self.bytes.load(Relaxed))
    }

    /// Notes that this gateway stores a record of this length.
    pub(crate) fn storing(&self, value_bytes: usize, heap: Option<u64>) {
        let bytes = value_bytes as u64 + u64::from(KEY_OVERHEAD);
        let excess = recent::excess(value_bytes, heap);
        if excess > 0 {
            let mut large = self.large.lock();
            *large = (large.0 + 1, large.1 + value_bytes);
        }
        self.bytes.fetch_add(bytes + excess, Relaxed);
        self.own_keys.fetch_add(1, Relaxed);
        self.own_bytes.fetch_add(bytes, Relaxed);
    }

    fn set(&self, bytes: u64) {
        self.bytes.store(bytes, Relaxed);
        self.has_estimate.store(true, Relaxed);
    }

    fn totals(&self, keys: f64) -> Totals {
        let [own_keys, own_bytes] =
            [&self.own_keys, &self.own_bytes].map(|it| it.load(Relaxed) as f64);
        Totals { keys, own_keys, own_bytes }
    }
}
