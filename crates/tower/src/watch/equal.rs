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

/// When `newer` is full or a minute old, it replaces `older`.
#[derive(Default)]
struct Shard {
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
        let is_recent = |at| now.saturating_sub(at) <= ticks(WINDOW);
        let shard = &mut *self.shards[usize::from(request.to_le_bytes()[0]) % SHARDS].lock();
        if shard.newer.len() >= MAX_RUNS || !is_recent(shard.since) {
            mem::swap(&mut shard.newer, &mut shard.older);
            shard.newer.clear();
            shard.since = now;
        }
        let earlier = shard.newer.insert(request, Run { key, at: now });
        let earlier = earlier.or_else(|| shard.older.get(&request).copied());
        earlier.is_some_and(|earlier| is_recent(earlier.at) && (key == 0 || key != earlier.key))
    }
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
        ] {
            tokio::time::advance(Duration::from_secs(seconds)).await;
            assert_eq!(runs.add(AskedDigest { request: 7, key }), counts, "{seconds} {key}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_200_000_requests_are_remembered_in_under_9_mib() {
        let runs = EqualRuns::new();
        let add = |request| runs.add(AskedDigest { request, key: 0 });
        let memory = allocation_counter::measure(|| assert!(!(0..700_000).any(add)));
        println!("{} bytes", memory.bytes_max);
        assert!(memory.bytes_max < 9 << 20);
        assert!(add(500_000) && !add(0));
    }
}
