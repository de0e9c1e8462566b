//! Estimates how much of each server's heap the ledger takes, and refuses new keys before the heap is full.
//!
//! ZooKeeper keeps all nodes in memory, and has no limit of its own. All servers have the same nodes, so they
//! would run out of memory together, also for the ensemble's other users.
//!
//! Each gateway estimates the heap that the whole ledger takes: the number of keys, times their mean size, plus a
//! tenth. A key's size is the length of its record plus 850 bytes. The hint of an unknown key adds 550 bytes.
//! Requests in shadow mode count like keys, and a full ledger stores none.
//!
//! - It counts the keys of all shards every 20 seconds, from their `Stat`s. Each second, 16 shards show how that
//!   number has changed, and one more read counts the hints.
//! - It first measures up to 4,000 keys at once, and repeats that whenever a smaller ledger has doubled. Then it
//!   measures one more shard a minute. Together with the counts, that takes at most 50 reads a second. If a shard
//!   shows that the sizes have changed, the gateway takes a whole sample again.
//! - It assumes that the keys since a measurement are as large as those that it has stored itself.
//!
//! A server needs several times the size of a reply to build it. So with a `heap` below 1 GiB, a sweep or a search
//! begins with fewer than the usual 32 records: one for each 32 MiB. Their size then decides how many it reads at
//! once.
//!
//! If a read fails, the last estimate stays. Nothing is refused before the first one. With `heap`, the gateway
//! begins it with its first session, and otherwise after a minute.
//!
//! `cache.rs` and `recent.rs` add what the servers keep besides the nodes.

#![expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "all of these numbers are estimates, and none is negative"
)]

pub(crate) mod cache;
pub(crate) mod follow;
mod read;
pub(crate) mod recent;
mod sample;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use oncegate_ledger::LedgerError;
use parking_lot::Mutex;

use self::{
    cache::CACHED_RECORDS,
    read::Reader,
    sample::{Sample, Totals},
};
use crate::{
    paths::Layout,
    session::{client::Client, request_error::RequestError},
};

/// What a key's two nodes take in a server's heap besides its value, in bytes.
pub(crate) const KEY_OVERHEAD: u32 = 850;

/// The length of the record for an encrypted response of 3 KB.
pub const USUAL_RECORD_BYTES: u64 = 3650;

/// What the hint of an unknown key takes, with a note of the probe.
const HINT_BYTES: u32 = 550;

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
    own_large_keys: AtomicU64,
    own_large_bytes: AtomicU64,
    /// The number and the total length of this tick's own records that are too large to share a transaction.
    large: Mutex<(usize, usize)>,
}

/// What a ledger takes in each server's heap, in bytes, and the keys behind that estimate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Size {
    /// The nodes of the keys, and the hints of the unknown ones.
    pub(crate) nodes: u64,
    /// The most that retries add to the server's response [`cache`].
    pub(crate) cached: u64,
    pub(crate) keys: u64,
    /// The mean length of their records.
    pub(crate) record_bytes: u64,
}

/// The size at which new keys are refused. The garbage collector and the [`recent`] transactions need the rest.
pub(crate) fn capacity(heap: u64) -> u64 {
    heap / 3 * 2
}

/// What the estimate counts for the nodes of a key whose record has this length.
pub(crate) fn cost(value_bytes: u64) -> u64 {
    ((value_bytes as f64 + f64::from(KEY_OVERHEAD)) * MARGIN) as u64
}

/// What the estimate counts for the hint of an unknown key.
pub(crate) fn cost_of_hint() -> u64 {
    (f64::from(HINT_BYTES) * MARGIN) as u64
}

/// How many keys a ledger takes with this `ledger.zookeeper.heap`, if each record has `value_bytes`.
pub fn keys_that_fit(heap: u64, value_bytes: u64) -> u64 {
    let cached_records = u64::from(CACHED_RECORDS);
    let keys_if_all_are_cached = capacity(heap) / (cost(value_bytes) + value_bytes);
    if keys_if_all_are_cached <= cached_records {
        return keys_if_all_are_cached;
    }
    (capacity(heap) - cached_records * value_bytes) / cost(value_bytes)
}

/// Estimates the size once, for a command.
pub(crate) async fn measure(client: &Client, layout: &Layout) -> Result<Size, RequestError> {
    let reader = Reader { client, layout };
    let counts = reader.counts(Layout::SHARDS).await?;
    let totals = Totals { keys: counts.keys_per_shard.iter().sum(), ..Totals::default() };
    let sample = reader.survey(|| totals).await?;
    // The sample is only empty if the keys have expired since they were counted.
    Ok(Size::estimate(&sample, totals, counts.hints).unwrap_or(Size::EMPTY))
}

/// Counts the keys of each shard, in a few round trips.
pub(crate) async fn keys_per_shard(
    client: &Client,
    layout: &Layout,
) -> Result<Vec<f64>, RequestError> {
    Ok(Reader { client, layout }.counts(Layout::SHARDS).await?.keys_per_shard)
}

// === impl Size ===

impl Size {
    pub(crate) const EMPTY: Self = Self { nodes: 0, cached: 0, keys: 0, record_bytes: 0 };

    /// `None` if there are keys, but the size of none is known yet.
    fn estimate(sample: &Sample, totals: Totals, hints: f64) -> Option<Self> {
        let mean_bytes = if totals.keys > 0.0 { sample.mean(totals)? } else { 0.0 };
        let bytes_of_keys = (totals.keys * mean_bytes * MARGIN) as u64;
        let bytes_of_hints = hints as u64 * cost_of_hint();
        let cached = sample.cached_bytes(totals) as u64;
        Some(Self {
            nodes: bytes_of_keys + bytes_of_hints,
            cached,
            keys: totals.keys as u64,
            record_bytes: (mean_bytes as u64).saturating_sub(KEY_OVERHEAD.into()),
        })
    }

    pub(crate) fn total(self) -> u64 {
        self.nodes + self.cached
    }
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
            self.own_large_keys.fetch_add(1, Relaxed);
            self.own_large_bytes.fetch_add(value_bytes as u64, Relaxed);
            // The cache's copy of a small record can wait for the next estimate.
            self.bytes.fetch_add(value_bytes as u64, Relaxed);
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
        Totals {
            keys,
            own_keys: self.own_keys.load(Relaxed) as f64,
            own_bytes: self.own_bytes.load(Relaxed) as f64,
            own_large_keys: self.own_large_keys.load(Relaxed) as f64,
            own_large_bytes: self.own_large_bytes.load(Relaxed) as f64,
        }
    }
}
