//! Counts and measures keys by the `Stat`s of their nodes, so that no response is transferred.

use futures_util::future::join_all;
use oncegate_core::domain::KeyId;
use zookeeper_client::Stat;

use super::{
    KEY_OVERHEAD,
    sample::{Measured, Sample, Totals, WANTED},
};
use crate::{
    bulk::Shards,
    paths::Layout,
    session::{client::Client, request_error::RequestError},
};

/// Leaves most of a session's requests in flight to payments.
const READS_AT_ONCE: usize = 64;

#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    pub(super) client: &'a Client,
    pub(super) layout: &'a Layout,
}

/// The numbers of children of some nodes.
pub(super) struct Counts {
    pub(super) keys_per_shard: Vec<f64>,
    /// Of the whole ledger.
    pub(super) hints: f64,
}

// === impl Reader ===

impl Reader<'_> {
    /// Counts the keys in each of the first `shards`, and the hints of unknown keys.
    pub(super) async fn counts(self, shards: usize) -> Result<Counts, RequestError> {
        let mut paths: Vec<String> = (0..shards).map(|shard| self.layout.shard(shard)).collect();
        paths.push(self.layout.hints());
        let children = |stat: Option<Stat>| stat.map_or(0.0, |stat| f64::from(stat.num_children));
        let mut counts = self.stats(paths, children).await?;
        let hints = counts.pop().unwrap_or_default();
        Ok(Counts { keys_per_shard: counts, hints })
    }

    pub(super) async fn keys_of(self, shard: usize) -> Result<Vec<KeyId>, RequestError> {
        let names = self.client.children(&self.layout.shard(shard)).await?.unwrap_or_default();
        Ok(names.iter().filter_map(|name| name.parse().ok()).collect())
    }

    /// The heap that each key takes. One without a record has only one of its two nodes.
    pub(super) async fn sizes(self, keys: &[KeyId]) -> Result<Vec<f64>, RequestError> {
        let paths = keys.iter().map(|key| self.layout.key(key).record).collect();
        let overhead = f64::from(KEY_OVERHEAD);
        let size = |record: Stat| overhead + f64::from(record.data_length);
        self.stats(paths, |record| record.map_or(overhead / 2.0, size)).await
    }

    /// Takes a whole sample at once.
    pub(super) async fn survey(self, totals: impl Fn() -> Totals) -> Result<Sample, RequestError> {
        let (mut sample, mut shards) = (Sample::default(), Shards::new(self.client, self.layout));
        while sample.len() < WANTED
            && let Some(listed) = shards.next().await?
        {
            let (at, keys) = (totals(), listed.iter().flat_map(|(_, keys)| keys).copied());
            let keys: Vec<_> = keys.take(WANTED - sample.len()).collect();
            let mut sizes = self.sizes(&keys).await?.into_iter();
            for (shard, keys) in listed {
                sample.add(Measured {
                    shard,
                    sizes: sizes.by_ref().take(keys.len()).collect(),
                    at,
                });
            }
        }
        Ok(sample)
    }

    async fn stats(
        self,
        paths: Vec<String>,
        value: impl Fn(Option<Stat>) -> f64,
    ) -> Result<Vec<f64>, RequestError> {
        let mut values = Vec::with_capacity(paths.len());
        for paths in paths.chunks(READS_AT_ONCE) {
            let reads = paths.iter().map(|path| self.client.exists(path));
            for stat in join_all(reads).await {
                values.push(value(stat?));
            }
        }
        Ok(values)
    }
}
