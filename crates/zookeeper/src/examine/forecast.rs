//! Estimates how large the ledger becomes, from the keys of its first shards.

use std::time::Duration;

use oncegate_core::domain::KeyId;
use oncegate_ledger::{
    codec::Stored,
    forecast::{Capacity, Forecast, Sample},
};
use tokio::time::{Instant, timeout};

use super::{Client, Examination, Layout, heap::Heaps};
use crate::heap::keys_per_shard;

/// What a key takes besides its value, in the record store.
const STORE_OVERHEAD: u32 = 250;

/// The record store deletes a day's responses together, so it has up to a day more.
const SECONDS_PER_DAY: f64 = 86_400.0;

/// Sampling stops after this time, or after this number of empty shards.
const READ_TIME: Duration = Duration::from_secs(3);
const MAX_EMPTY_SHARDS: usize = 16;

// === impl Examination ===

impl Examination<'_> {
    /// Adds no forecast if the ledger has too few keys, or they can't be read.
    pub(super) async fn forecast(&mut self, client: &Client, heaps: &Heaps) {
        let sampled = timeout(READ_TIME + self.settings.timeout, self.first_keys(client)).await;
        let Ok(Some((sample, share))) = sampled else { return };
        let finding = match &self.settings.records {
            Some((_, pace)) if pace.moves => {
                // ZooKeeper has only the keys that have not moved yet.
                let span = pace.overlap.min(Sample::SHORTEST_SPAN);
                let Some(found) = sample.forecast(share, span) else { return };
                let keys = found.keys + found.keys_per_second * SECONDS_PER_DAY;
                let capacity = Capacity { name: "the record store's disk", bytes: None };
                Forecast { keys, ..found }.finding(STORE_OVERHEAD, capacity)
            }
            Some(_) | None => {
                let Some(found) = sample.forecast(share, Sample::SHORTEST_SPAN) else { return };
                heaps.of_forecast(found)
            }
        };
        self.findings.push(finding);
    }

    /// Also returns the share of all keys that it has read, and notes their secrets.
    #[expect(clippy::cast_precision_loss, reason = "the numbers are small")]
    async fn first_keys(&mut self, client: &Client) -> Option<(Sample, f64)> {
        // Listing each empty shard would use up the time before the keys of a small ledger are reached.
        let counts = keys_per_shard(client, &self.layout).await.ok()?;
        let (mut sample, until) =
            (Sample::new(self.settings.clock.wall()), Instant::now() + READ_TIME);
        let (mut read, mut shards) = (0, 0.0);
        // A forecast needs many keys, but a single one can show that a secret is missing.
        let needs_many = !self.settings.key_rules.sealing.has_secrets();
        for (shard, count) in counts.into_iter().enumerate() {
            let is_over = |read| read == Sample::KEYS || Instant::now() >= until;
            if is_over(read) || (needs_many && read == 0 && shard == MAX_EMPTY_SHARDS) {
                break;
            }
            if count == 0.0 {
                shards += 1.0;
                continue;
            }
            let names = client.children(&self.layout.shard(shard)).await.ok()?.unwrap_or_default();
            let mut keys: Vec<KeyId> = names.iter().filter_map(|name| name.parse().ok()).collect();
            keys.sort_unstable_by_key(|key| *key.as_bytes());
            let before = read;
            for key in &keys {
                if is_over(read) {
                    break;
                }
                read += 1;
                let Some(node) = client.get(&self.layout.key(key).record).await.ok()? else {
                    continue;
                };
                let (bytes, codec) = (node.data.len(), self.settings.key_rules.codec());
                if let Ok(Stored::Completed(record)) = codec.decode(key, &node.data.into()) {
                    sample.add(&record, bytes);
                    self.secrets.add(&record, self.settings.clock.wall());
                }
            }
            shards +=
                if keys.is_empty() { 1.0 } else { (read - before) as f64 / keys.len() as f64 };
        }
        Some((sample, shards / Layout::SHARDS as f64))
    }
}
