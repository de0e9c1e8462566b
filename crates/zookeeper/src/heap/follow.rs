//! Keeps the estimate current. Each gateway does that by itself, so it needs no write.
//!
//! One loop counts the keys, with 29 reads a second. Another measures them, with at most 20 reads a second and
//! one listing a minute. Both only read, so they can be dropped anywhere.

use std::{sync::Arc, time::Duration};

use oncegate_core::{in_process, telemetry};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::{
    KEY_OVERHEAD, MARGIN, capacity,
    read::Reader,
    recent::Recent,
    sample::{KEYS_PER_OWN, Measured, Sample, Totals},
};
use crate::{core::Core, paths::Layout};

const TICK: Duration = Duration::from_secs(1);

/// Without `heap`, only a gauge waits for the estimate, so a process that ends soon reads nothing for it.
const START_WITHOUT_LIMIT: Duration = Duration::from_mins(1);

/// All shards are counted this often. In between, the first few show how the number changes.
const FULL_COUNT_INTERVAL: Duration = Duration::from_secs(20);
const WATCHED_SHARDS: usize = 16;

const LISTING_INTERVAL: Duration = Duration::from_mins(1);
const SIZES_PER_TICK: usize = 20;
const SIZES_PER_LISTING: usize = 500;

struct Estimate<'a> {
    core: &'a Core,
    keys: Mutex<Option<f64>>,
    full: Mutex<Option<FullCount>>,
    sample: Mutex<Sample>,
    recent: Mutex<Recent>,
}

#[derive(Clone, Copy)]
struct FullCount {
    at: Instant,
    keys: f64,
    in_watched: f64,
}

pub(crate) fn start(core: &Arc<Core>, runtime: &tokio::runtime::Handle) {
    let core = Arc::clone(core);
    drop(runtime.spawn(in_process(async move {
        core.closing.run_until_cancelled(run(&core)).await;
    })));
}

async fn run(core: &Core) {
    let started = Instant::now();
    while core.settings.key_rules.heap().is_none() && started.elapsed() < START_WITHOUT_LIMIT {
        sleep(TICK).await;
    }
    let (keys, full, sample, recent) = Default::default();
    let estimate = Estimate { core, keys, full, sample, recent };
    // The ledger may be full, so the first estimate doesn't wait for a tick.
    drop(core.sessions.first().await);
    estimate.count(FULL_COUNT_INTERVAL).await;
    let counting = async {
        loop {
            estimate.publish();
            let before = estimate.keys.lock().map(|keys| core.heap.totals(keys));
            sleep(TICK).await;
            if let (Some(()), Some(before)) = (estimate.count(FULL_COUNT_INTERVAL).await, before) {
                estimate.note_new_keys(before);
                estimate.note_progress().await;
            }
        }
    };
    tokio::join!(counting, estimate.keep_measuring());
}

// === impl Estimate ===

impl Estimate<'_> {
    fn totals(&self) -> Totals {
        self.core.heap.totals(self.keys.lock().unwrap_or_default())
    }

    /// After a failed read, this repeats the last value.
    fn publish(&self) {
        let Some(keys) = *self.keys.lock() else { return };
        let totals = self.core.heap.totals(keys);
        let mean = if keys > 0.0 { self.sample.lock().mean(totals) } else { Some(0.0) };
        let Some(bytes) = mean.map(|mean| (keys * mean * MARGIN) as u64) else { return };
        let bytes = bytes + self.recent.lock().bytes();
        self.core.heap.set(bytes);
        telemetry::shared::size(bytes, self.core.settings.key_rules.heap().map(capacity));
    }

    /// Notes the new keys of all gateways in the tick since `before`.
    fn note_new_keys(&self, before: Totals) {
        let (now, heap) = (self.totals(), self.core.settings.key_rules.heap());
        let own_keys = now.own_keys - before.own_keys;
        let keys = own_keys.max(now.keys - before.keys);
        // Assumes that the other gateways store responses of the same sizes, up to a limit.
        let alike = keys.min(own_keys * KEYS_PER_OWN);
        let (large, large_bytes) = std::mem::take(&mut *self.core.heap.large.lock());
        let mean = self.sample.lock().mean(now).unwrap_or_default() - f64::from(KEY_OVERHEAD);
        let small = now.own_bytes - before.own_bytes - own_keys * f64::from(KEY_OVERHEAD);
        let small = (small - large_bytes as f64) / own_keys.max(1.0);
        let mut recent = self.recent.lock();
        recent.add_keys(alike as usize, small as usize, heap);
        recent.add_keys((keys - alike) as usize, mean as usize, heap);
        let all_large = (large as f64 * alike / own_keys.max(1.0)).round();
        recent.add_keys(all_large as usize, large_bytes / large.max(1), heap);
    }

    /// Learns from this gateway's last heartbeat how far the ensemble's transactions have come.
    async fn note_progress(&self) -> Option<()> {
        let session = self.core.sessions.any()?;
        let heartbeat = session.client.exists(&session.heartbeat_path).await.ok()??;
        self.recent.lock().advance(heartbeat.mzxid);
        Some(())
    }

    /// Counts all shards if their last count has reached `max_age`, and otherwise the watched ones.
    async fn count(&self, max_age: Duration) -> Option<()> {
        let session = self.core.sessions.any()?;
        let reader = Reader { client: &session.client, layout: &self.core.layout };
        let last = self.full.lock().filter(|it| it.at.elapsed() < max_age);
        let counts = reader.counts(last.map_or(Layout::SHARDS, |_| WATCHED_SHARDS)).await.ok()?;
        let (keys, in_watched) = (counts.iter().sum(), counts[..WATCHED_SHARDS].iter().sum());
        let new = FullCount { at: Instant::now(), keys, in_watched };
        let full = last.unwrap_or_else(|| *self.full.lock().insert(new));
        let change = (in_watched - full.in_watched) * (Layout::SHARDS / WATCHED_SHARDS) as f64;
        *self.keys.lock() = Some((full.keys + change).max(0.0));
        Some(())
    }

    async fn keep_measuring(&self) {
        let (mut listed_at, mut surveyed_keys, mut is_stale) = (Instant::now(), 0.0, false);
        loop {
            let (now, is_due) = (self.totals(), listed_at.elapsed() >= LISTING_INTERVAL);
            // A count can be too high, and then no survey finds that many keys.
            let may_survey = is_due || now.keys > 2.0 * surveyed_keys;
            if is_stale || (may_survey && self.sample.lock().is_outgrown(now)) {
                listed_at = Instant::now();
                if self.survey().await.is_some() {
                    (surveyed_keys, is_stale) = (now.keys, false);
                }
            } else if is_due {
                listed_at = Instant::now();
                if let Some(measured) = self.measure_next().await {
                    let mut sample = self.sample.lock();
                    is_stale = sample.is_contradicted_by(&measured);
                    sample.add(measured);
                }
            }
            sleep(TICK).await;
        }
    }

    /// Replaces the whole sample, once the new one is complete.
    async fn survey(&self) -> Option<()> {
        // Later growth is measured from this count, so it must be exact.
        self.count(TICK / 2).await?;
        let session = self.core.sessions.any()?;
        let reader = Reader { client: &session.client, layout: &self.core.layout };
        let sample = reader.survey(|| self.totals()).await.ok()?;
        *self.sample.lock() = sample;
        self.publish();
        Some(())
    }

    async fn measure_next(&self) -> Option<Measured> {
        let session = self.core.sessions.any()?;
        let reader = Reader { client: &session.client, layout: &self.core.layout };
        let shard = (self.sample.lock().last_shard() + 1) % Layout::SHARDS;
        let mut keys = reader.keys_of(shard).await.ok()?;
        keys.truncate(SIZES_PER_LISTING);
        let (at, mut sizes) = (self.totals(), Vec::new());
        for keys in keys.chunks(SIZES_PER_TICK) {
            sizes.extend(reader.sizes(keys).await.ok()?);
            sleep(TICK).await;
        }
        Some(Measured { shard, sizes, at })
    }
}
