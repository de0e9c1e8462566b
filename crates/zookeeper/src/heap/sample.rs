//! Estimates the mean size of a key, from keys that were measured and from this gateway's own writes.

use std::collections::VecDeque;

/// If 1 % of the responses have 64 KiB and the others are small, the mean of this many keys has an error of 5 %.
pub(super) const WANTED: usize = 4000;

/// The size of one response of this gateway is extrapolated to at most this many new keys.
pub(super) const KEYS_PER_OWN: f64 = 16.0;

/// A new shard contradicts the sample if its mean is off by this many standard errors plus this share, and
/// the whole ledger by this many bytes.
const STANDARD_ERRORS: f64 = 4.0;
const TOLERANCE: f64 = 0.05;
const NEGLIGIBLE_BYTES: f64 = 2e6;

/// The totals at one moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Totals {
    /// In the whole ledger.
    pub(super) keys: f64,
    /// The responses that this gateway has stored since its start, and the heap that they take.
    pub(super) own_keys: f64,
    pub(super) own_bytes: f64,
}

/// The sizes of one shard's keys. Ids are hashes, so they are a random sample.
#[derive(Debug)]
pub(super) struct Measured {
    pub(super) shard: usize,
    pub(super) sizes: Vec<f64>,
    pub(super) at: Totals,
}

/// The shards that were measured last, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Sample(VecDeque<Measured>);

// === impl Sample ===

impl Sample {
    pub(super) fn len(&self) -> usize {
        self.0.iter().map(|shard| shard.sizes.len()).sum()
    }

    pub(super) fn last_shard(&self) -> usize {
        self.0.back().map_or(0, |last| last.shard)
    }

    pub(super) fn add(&mut self, new: Measured) {
        self.0.retain(|old| old.shard != new.shard);
        self.0.push_back(new);
        while self.0.front().is_some_and(|oldest| self.len() - oldest.sizes.len() >= WANTED) {
            self.0.pop_front();
        }
    }

    /// `None` if no key was measured or written.
    pub(super) fn mean(&self, now: Totals) -> Option<f64> {
        if self.len() == 0 {
            return (now.own_keys > 0.0).then(|| now.own_bytes / now.own_keys);
        }
        Some(self.0.iter().map(|shard| shard.sum(now)).sum::<f64>() / self.len() as f64)
    }

    /// Whether the ledger now has enough keys for a sample that is twice as large, or complete.
    pub(super) fn is_outgrown(&self, now: Totals) -> bool {
        self.len() < WANTED && now.keys > 2.0 * self.len() as f64
    }

    /// Whether the sizes of the keys have changed, by more than chance explains.
    pub(super) fn is_contradicted_by(&self, new: &Measured) -> bool {
        let (old_keys, new_keys) = (self.len() as f64, new.sizes.len() as f64);
        let Some(expected) = self.mean(new.at).filter(|_| old_keys * new_keys > 0.0) else {
            return false;
        };
        let sizes = || self.0.iter().flat_map(|shard| &shard.sizes);
        let mean = sizes().sum::<f64>() / old_keys;
        let variance = sizes().map(|size| (size - mean).powi(2)).sum::<f64>() / old_keys;
        let error = (new.sizes.iter().sum::<f64>() / new_keys - expected).abs();
        error > STANDARD_ERRORS * (variance / new_keys).sqrt() + TOLERANCE * expected
            && error * new.at.keys > NEGLIGIBLE_BYTES
    }
}

// === impl Measured ===

impl Measured {
    /// What the same number of keys would take `now`. The keys that the ledger has gained since are assumed to be
    /// like this gateway's own, because larger responses can fill a heap before the next shard is measured.
    fn sum(&self, now: Totals) -> f64 {
        let (sum, own_keys) = (self.sizes.iter().sum::<f64>(), now.own_keys - self.at.own_keys);
        let gained = (now.keys - self.at.keys).min(own_keys * KEYS_PER_OWN);
        if gained <= 0.0 {
            return sum;
        }
        let (share, own_mean) = (gained / now.keys, (now.own_bytes - self.at.own_bytes) / own_keys);
        sum * (1.0 - share) + own_mean * share * self.sizes.len() as f64
    }
}
