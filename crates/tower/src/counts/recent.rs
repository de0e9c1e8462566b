//! Remembers who ran the latest keys, to notice an equal request that runs under another scope.
//!
//! That is a retry with a renewed credential, or another caller who chose the same key and body. Nothing
//! tells them apart, so no answer may depend on this.

use std::{hash::BuildHasher, time::Duration};

use foldhash::{HashMap, quality::RandomState};
use oncegate_core::domain::{Fingerprint, IdempotencyKey, KeyId, Scope};
use parking_lot::Mutex;
use tokio::time::Instant;

/// They take less than 8 MiB.
const MAX_RUNS: usize = 65_536;

const LOG_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct RecentRuns {
    hasher: RandomState,
    ring: Mutex<Ring>,
}

/// A request and its caller. Short hashes are enough, because a collision only changes a count.
#[derive(Clone, Copy)]
pub struct RunDigest {
    request: u64,
    scope: u64,
    pub(super) id: KeyId,
}

/// The namespace, key and fingerprint of a request.
pub(super) type Unscoped<'a> = (&'a str, &'a IdempotencyKey, &'a Fingerprint);

/// An equal request that ran under another scope.
#[derive(Debug, PartialEq)]
pub(super) struct Earlier {
    pub(super) id: KeyId,
    pub(super) may_log: bool,
}

#[derive(Default)]
struct Ring {
    runs: Vec<RunDigest>,
    /// The place of each request's latest run.
    places: HashMap<u64, usize>,
    next: usize,
    logged_at: Option<Instant>,
}

// === impl RecentRuns ===

impl RecentRuns {
    /// Takes no lock and allocates nothing, because replays pay for it, too.
    pub(super) fn digest(&self, request: Unscoped<'_>, scope: Scope, id: KeyId) -> RunDigest {
        let (namespace, key, fingerprint) = request;
        let request = self.hasher.hash_one((namespace, key, fingerprint.digest));
        RunDigest { request, scope: self.hasher.hash_one(scope), id }
    }

    pub(super) fn add(&self, run: RunDigest) -> Option<Earlier> {
        let mut ring = self.ring.lock();
        let earlier = ring.push(run).filter(|earlier| earlier.scope != run.scope)?;
        let may_log = ring.logged_at.is_none_or(|at| at.elapsed() >= LOG_INTERVAL);
        if may_log {
            ring.logged_at = Some(Instant::now());
        }
        Some(Earlier { id: earlier.id, may_log })
    }
}

// === impl Ring ===

impl Ring {
    /// Returns the last run of an equal request.
    fn push(&mut self, run: RunDigest) -> Option<RunDigest> {
        let place = self.next;
        self.next = (place + 1) % MAX_RUNS;
        let earlier = self.places.insert(run.request, place).map(|place| self.runs[place]);
        if let Some(slot) = self.runs.get_mut(place) {
            let oldest = std::mem::replace(slot, run).request;
            if oldest != run.request && self.places.get(&oldest) == Some(&place) {
                self.places.remove(&oldest);
            }
        } else {
            self.runs.push(run);
        }
        earlier
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(request: usize, scope: u8) -> RunDigest {
        RunDigest {
            request: request as u64,
            scope: scope.into(),
            id: KeyId::from_bytes([scope; 32]),
        }
    }

    #[test]
    fn only_the_latest_runs_are_remembered() {
        let recent = RecentRuns::default();
        for request in 0..=MAX_RUNS {
            assert_eq!(recent.add(run(request, 1)), None);
        }
        assert_eq!(recent.ring.lock().places.len(), MAX_RUNS);
        assert!(recent.add(run(1, 2)).is_some());
        assert!(recent.add(run(3, 2)).is_some());
        // This overwrites the first run of request 3, but not its second one.
        assert_eq!(recent.add(run(0, 2)), None);
        assert!(recent.add(run(1, 3)).is_some());
        assert!(recent.add(run(3, 3)).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn each_change_of_scope_counts_and_one_per_second_is_logged() {
        let recent = RecentRuns::default();
        let earlier = |scope, may_log| Some(Earlier { id: run(0, scope).id, may_log });
        assert_eq!(recent.add(run(0, 1)), None);
        assert_eq!(recent.add(run(0, 1)), None);
        assert_eq!(recent.add(run(0, 2)), earlier(1, true));
        assert_eq!(recent.add(run(0, 3)), earlier(2, false));
        tokio::time::advance(LOG_INTERVAL).await;
        assert_eq!(recent.add(run(0, 4)), earlier(3, true));
    }
}
