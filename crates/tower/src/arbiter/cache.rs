//! Keeps completed records in memory, so that most retries don't ask the ledger.
//!
//! The cache can only replay or refuse a request. A miss goes to the ledger, so losing an entry never runs a
//! key twice. The danger is the opposite one: replaying a response that has expired or was erased. So each
//! entry lasts only for the time that the ledger gave it, and carries the ledger's *generation*, a number
//! that changes after an erasure, an accepted loss of data or the removal of a secret.
//!
//! Callers must read the generation *before* they ask the ledger. Otherwise, a record that was read just
//! before an erasure would be cached under the new generation, and replayed until it expires.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, AtomicU64, Ordering},
    },
    time::Duration,
};

use oncegate_core::domain::{BootInstant, Clock, KeyId, Record};
use quick_cache::{Weighter, sync::Cache};

/// Holds completed records only, because no other state of a key is final. The capacity is in bytes of memory.
pub(super) struct ReplayCache {
    records: Cache<KeyId, Arc<Cached>, ByMemory>,
    clock: Clock,
    /// The generation of the ledger that the records are from.
    generation: AtomicU64,
}

struct Cached {
    record: Arc<Record>,
    /// The ledger's generation before the record was read.
    generation: u64,
    /// When the entry expires. It uses the boot-time clock, so that a step of the wall clock can't prolong
    /// it.
    until: BootInstant,
    replays: AtomicU32,
    /// The milliseconds that were left until `until` at the last replay. Subtracting the time that is left now
    /// gives how long ago that replay was. Unlike an instant, this number fits into an atomic, so it needs no lock.
    left: AtomicU64,
}

/// A record that was found.
pub(super) struct Hit {
    cached: Arc<Cached>,
    left: Duration,
}

/// How often a record was replayed from memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replays {
    pub times: u32,
    /// How long ago the last time was.
    pub last: Duration,
}

#[derive(Clone)]
struct ByMemory;

/// The bytes that an answer takes in the cache's own tables.
const ENTRY: usize = 216;

/// The shortest pause between two sweeps. A sweep looks at each record, so a large cache pauses longer.
const MIN_PAUSE: Duration = Duration::from_secs(30);
const PAUSE_PER_RECORD: Duration = Duration::from_micros(100);

// === impl ReplayCache ===

impl ReplayCache {
    pub(super) fn new(capacity: u64, clock: Clock) -> Self {
        // `quick_cache` needs an estimate of the number of items, which is not a limit. It remembers up to half
        // that number of evicted keys, and their memory does not count towards `capacity`. To keep that memory
        // small, the estimate is low: one item for each 16 KiB, although a record can be much smaller.
        let items = usize::try_from(capacity / (16 * 1024)).unwrap_or(usize::MAX).max(1);
        Self {
            records: Cache::with_weighter(items, capacity, ByMemory),
            clock,
            generation: AtomicU64::new(0),
        }
    }

    /// Drops all records if the ledger's generation has changed. A response may have been erased, or a key
    /// that the ledger has lost may have got another response.
    pub(super) fn follow(&self, generation: u64) {
        if self.generation.load(Ordering::Acquire) != generation {
            self.records.clear();
            self.generation.store(generation, Ordering::Release);
        }
    }

    pub(super) fn get(&self, key: &KeyId, generation: u64) -> Option<Hit> {
        self.follow(generation);
        let cached = self.records.get(key)?;
        let left = cached.until.since(self.clock.boot());
        if !left.is_zero() && cached.generation == generation {
            return Some(Hit { cached, left });
        }
        self.records.remove(key);
        None
    }

    /// Returns how often the record was replayed, or `None` if it never was. This lookup doesn't count as a use of
    /// the record, so it doesn't delay the record's eviction.
    pub(super) fn replays(&self, key: &KeyId) -> Option<Replays> {
        let cached = self.records.peek(key)?;
        let times = cached.replays.load(Ordering::Relaxed);
        let left = Duration::from_millis(cached.left.load(Ordering::Relaxed));
        let last = left.saturating_sub(cached.until.since(self.clock.boot()));
        (times > 0).then_some(Replays { times, last })
    }

    /// Keeps the record for `remaining`, which is the time until it expires. `generation` must have been read
    /// before the ledger was asked for the record.
    pub(super) fn insert(
        &self,
        key: KeyId,
        record: &Arc<Record>,
        remaining: Duration,
        generation: u64,
    ) {
        let until = self.clock.boot().after(remaining);
        let record = Arc::clone(record);
        let (replays, left) = (AtomicU32::new(0), AtomicU64::new(0));
        self.records.insert(key, Arc::new(Cached { record, generation, until, replays, left }));
    }

    /// Drops the records that have expired.
    pub(super) fn sweep(&self) {
        let now = self.clock.boot();
        self.records.retain(|_, cached| cached.until > now);
    }

    /// The time until the next sweep.
    pub(super) fn pause(&self) -> Duration {
        let records = u32::try_from(self.records.len()).unwrap_or(u32::MAX);
        MIN_PAUSE.max(PAUSE_PER_RECORD * records)
    }

    pub(super) fn weight(&self) -> u64 {
        self.records.weight()
    }

    pub(super) fn resize(&self, capacity: u64) {
        self.records.set_capacity(capacity);
    }
}

// === impl Hit ===

impl Hit {
    pub(super) fn record(&self) -> Arc<Record> {
        Arc::clone(&self.cached.record)
    }

    pub(super) fn replayed(&self) {
        let left = u64::try_from(self.left.as_millis()).unwrap_or(u64::MAX);
        self.cached.replays.fetch_add(1, Ordering::Relaxed);
        self.cached.left.store(left, Ordering::Relaxed);
    }
}

// === impl ByMemory ===

impl Weighter<KeyId, Arc<Cached>> for ByMemory {
    fn weight(&self, _: &KeyId, cached: &Arc<Cached>) -> u64 {
        (ENTRY + cached.record.memory()) as u64
    }
}
