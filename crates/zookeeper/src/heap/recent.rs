//! Bounds what the servers' copies of recent transactions take.
//!
//! A server keeps its last 500 transactions in the heap for followers that lag, in up to three copies each. Small
//! transactions keep them within a sixth of the heap. A single response can't be split, so what it takes beyond
//! that counts as a part of the ledger, until later transactions have replaced it.

use std::collections::VecDeque;

/// The default and the minimum of ZooKeeper's `commitLogCount`.
const KEPT: usize = 500;

/// Measured at the leaders of 3.8 and 3.9.
const COPIES: u64 = 3;

/// At most this many transactions of a second count as heartbeats. Any others may be those of the new keys.
const MAX_HEARTBEATS: i64 = 16;

/// The [`excess`] of the last transactions, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct Recent {
    each: VecDeque<u64>,
    sum: u64,
    /// The id of the newest transaction that was seen.
    zxid: i64,
}

/// The most bytes of a transaction with several keys. `heap` is the setting.
pub(crate) fn max_transaction(heap: Option<u64>) -> usize {
    heap.map_or(usize::MAX, |heap| (heap / 6 / COPIES) as usize / KEPT)
}

/// What the copies of a transaction take beyond their share.
pub(super) fn excess(bytes: usize, heap: Option<u64>) -> u64 {
    COPIES * bytes.saturating_sub(max_transaction(heap)) as u64
}

// === impl Recent ===

impl Recent {
    /// Adds the fewest transactions that can store this many `keys` with `bytes` each.
    pub(super) fn add_keys(&mut self, keys: usize, bytes: usize, heap: Option<u64>) {
        let together = (max_transaction(heap) / bytes.max(1)).max(1);
        (0..KEPT.min(keys / together)).for_each(|_| self.add(bytes, heap));
    }

    /// Adds the heartbeats up to the transaction `zxid`, which replace the copies while no key is stored.
    pub(super) fn advance(&mut self, zxid: i64) {
        (0..MAX_HEARTBEATS.min(zxid - self.zxid)).for_each(|_| self.add(0, None));
        self.zxid = zxid;
    }

    pub(crate) fn add(&mut self, bytes: usize, heap: Option<u64>) {
        if self.each.len() == KEPT {
            self.sum -= self.each.pop_front().unwrap_or_default();
        }
        self.each.push_back(excess(bytes, heap));
        self.sum += excess(bytes, heap);
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.sum
    }
}
