//! Remembers the requests of the last minute, to notice one that its caller repeats without its key.
//!
//! That is a double click, a job that ran again, or a second purchase. So no answer may depend on this.

use std::{hash::BuildHasher, mem, time::Duration};

use foldhash::{HashMap, quality::RandomState};
use oncegate_core::domain::{BodyMode, Fingerprint, IdempotencyKey, Scope, Subject};
use parking_lot::Mutex;
use tokio::time::Instant;

const WINDOW: Duration = Duration::from_mins(1);

/// Keeps threads from waiting for each other, and a table that grows from holding up many requests.
const SHARDS: usize = 16;

/// What a table of 16,384 places holds. All tables together take 8.5 MiB.
const MAX_RUNS: usize = 14_336;

/// The same for 1,024 places, and 544 KiB. Anybody can send requests without a key, so they get tables of their own.
const MAX_RUNS_WITHOUT_KEY: usize = 896;

pub(super) struct EqualRuns {
    hasher: RandomState,
    started: Instant,
    shards: [Mutex<Shard>; SHARDS],
}

/// A request of one caller.
#[derive(Clone, Copy, Debug)]
pub struct Asked<'a> {
    pub namespace: &'a str,
    /// `None` if all callers are one.
    pub scope: Option<Scope>,
    pub key: Option<&'a IdempotencyKey>,
    pub subject: &'a Subject,
    pub fingerprint: &'a Fingerprint,
}

/// Short hashes of an [`Asked`]. A collision only changes a count.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AskedDigest {
    request: u64,
    /// 0 without a key.
    key: u32,
}

/// If both have a request, its latest run had no key.
#[derive(Default)]
struct Shard {
    with_key: Runs,
    without_key: Runs,
}

/// When `newer` is full or a minute old, it replaces `older`.
#[derive(Default)]
struct Runs {
    newer: HashMap<u64, Run>,
    older: HashMap<u64, Run>,
    since: Ticks,
}

#[derive(Clone, Copy)]
struct Run {
    key: u32,
    at: Ticks,
}

/// Tenths of a second, which last for 13 years.
type Ticks = u32;

// === impl EqualRuns ===

impl EqualRuns {
    pub(super) fn new() -> Self {
        Self { hasher: RandomState::default(), started: Instant::now(), shards: Default::default() }
    }

    /// `None` if the fingerprint ignores the body, so that different requests look equal.
    ///
    /// Takes no lock and allocates nothing, because replays pay for it, too.
    pub(super) fn digest(&self, asked: Asked<'_>) -> Option<AskedDigest> {
        let Asked { namespace, scope, key, subject, fingerprint } = asked;
        let is_compared = subject.body.is_empty() || fingerprint.recipe.mode != BodyMode::None;
        is_compared.then(|| AskedDigest {
            request: self.hasher.hash_one((namespace, scope, fingerprint.digest)),
            key: key.map_or(0, |key| (self.hasher.hash_one(key) >> 32) as u32 | 1),
        })
    }

    /// Returns whether an equal request ran within the last minute, and not with the same key.
    pub(super) fn add(&self, AskedDigest { request, key }: AskedDigest) -> bool {
        let now = ticks(self.started.elapsed());
        let shard = &mut *self.shards[usize::from(request.to_le_bytes()[0]) % SHARDS].lock();
        let run = Run { key, at: now };
        let earlier = if key == 0 {
            let without_key = shard.without_key.replace(request, run, MAX_RUNS_WITHOUT_KEY);
            without_key.or_else(|| shard.with_key.get(request))
        } else {
            let with_key = shard.with_key.replace(request, run, MAX_RUNS);
            shard.without_key.remove(request).or(with_key)
        };
        earlier
            .is_some_and(|earlier| is_recent(earlier.at, now) && (key == 0 || key != earlier.key))
    }
}

// === impl Runs ===

impl Runs {
    /// Returns the earlier run.
    fn replace(&mut self, request: u64, run: Run, max: usize) -> Option<Run> {
        if self.newer.len() >= max || !is_recent(self.since, run.at) {
            mem::swap(&mut self.newer, &mut self.older);
            self.newer.clear();
            self.since = run.at;
        }
        self.newer.insert(request, run).or_else(|| self.older.get(&request).copied())
    }

    fn get(&self, request: u64) -> Option<Run> {
        self.newer.get(&request).or_else(|| self.older.get(&request)).copied()
    }

    fn remove(&mut self, request: u64) -> Option<Run> {
        // Most gateways never get a request without a key.
        if self.newer.is_empty() && self.older.is_empty() {
            return None;
        }
        let older = self.older.remove(&request);
        self.newer.remove(&request).or(older)
    }
}

fn is_recent(at: Ticks, now: Ticks) -> bool {
    now.saturating_sub(at) <= ticks(WINDOW)
}

fn ticks(time: Duration) -> Ticks {
    Ticks::try_from(time.as_millis() / 100).unwrap_or(Ticks::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_equal_request_counts_for_a_minute_unless_it_has_the_same_key() {
        let runs = EqualRuns::new();
        for (seconds, key, counts) in [
            (50, 1, false),
            (0, 1, false),
            (59, 3, true),
            (60, 0, true),
            (1, 0, true),
            (61, 5, false),
            (1, 0, true),
            (1, 5, true),
            (1, 5, false),
        ] {
            tokio::time::advance(Duration::from_secs(seconds)).await;
            assert_eq!(runs.add(AskedDigest { request: 7, key }), counts, "{seconds} {key}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_200_000_requests_are_remembered_in_under_9_mib() {
        let runs = EqualRuns::new();
        let add = |request, key| runs.add(AskedDigest { request, key });
        let memory = allocation_counter::measure(|| assert!(!(0..700_000).any(|it| add(it, 1))));
        println!("{} bytes", memory.bytes_max);
        assert!(memory.bytes_max < 9 << 20);
        assert!(add(500_000, 3) && !add(0, 3));
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_without_keys_takes_little_memory_and_displaces_no_request_with_a_key() {
        let runs = EqualRuns::new();
        let add = |request, key| runs.add(AskedDigest { request, key });
        add(0, 1);
        let memory = allocation_counter::measure(|| assert!(!(1..500_000).any(|it| add(it, 0))));
        assert!(memory.bytes_max < 600 << 10, "{} bytes", memory.bytes_max);
        assert!(add(486_000, 0) && add(0, 3));
    }
}
