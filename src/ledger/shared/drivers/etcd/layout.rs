//! Maps rows and batches to the keys and transactions of etcd.
//!
//! A row is two keys. One has its name, and stores the length of the value, the value and the rank.
//! The other has its rank and name, and is empty. Each put writes both, so both have the row's
//! version as their `mod_revision`.

use bytes::Bytes;

use super::messages::{Compare, KeyValue, Operation, OperationReply, Txn, TxnReply};
use crate::ledger::shared::{
    drivers::index,
    store::{Batch, Change, Expect, Outcome, Row},
};

/// The starts of the keys of one ledger.
#[derive(Debug)]
pub(super) struct Layout {
    rows: Vec<u8>,
    ranks: Vec<u8>,
}

/// Sorts after each encoded rank.
const AFTER_ALL_RANKS: [u8; 9] = [0xff; 9];

/// The length comes first, so that a guard can compare the value without knowing the rank.
fn stored(value: &[u8], end: &[u8]) -> Vec<u8> {
    [&(value.len() as u64).to_be_bytes(), value, end].concat()
}

fn row(found: &KeyValue) -> Option<Row> {
    let (length, rest) = found.value.split_first_chunk()?;
    let (value, rank) = rest.split_at_checked(u64::from_be_bytes(*length).try_into().ok()?)?;
    let (rank, _) = index::split(rank)?;
    Some(Row { version: found.mod_revision, rank, value: Bytes::copy_from_slice(value) })
}

/// What each read of a transaction found. `None` if the reply is malformed.
pub(super) fn rows(replies: &[OperationReply]) -> Option<Vec<Option<Row>>> {
    let rows = replies.iter().map(|reply| match reply.get.as_ref()?.found.first() {
        Some(found) => row(found).map(Some),
        None => Some(None),
    });
    rows.collect()
}

/// What became of each change of a batch. `None` if the reply is malformed.
pub(super) fn outcomes(batch: &TxnReply) -> Option<Vec<Outcome>> {
    let outcomes = batch.replies.iter().map(|reply| {
        let reads = match &reply.txn {
            Some(change) if change.succeeded => return Some(Outcome::Done(batch.header.revision)),
            Some(change) => &change.replies,
            None => std::slice::from_ref(reply),
        };
        rows(reads)?.pop().map(Outcome::Found)
    });
    outcomes.collect()
}

// === impl Layout ===

impl Layout {
    /// No prefix has a zero byte, so the ledger at `/a` shares no key with the one at `/a/b`.
    pub(super) fn new(prefix: &str) -> Self {
        Self { rows: format!("{prefix}/\0n").into(), ranks: format!("{prefix}/\0r").into() }
    }

    pub(super) fn row_key(&self, name: &[u8]) -> Vec<u8> {
        [&self.rows, name].concat()
    }

    pub(super) fn rank_key(&self, rank: i64, name: &[u8]) -> Vec<u8> {
        [&self.ranks[..], &index::entry(rank, name)].concat()
    }

    /// Reads a key of either kind. One of the index gives a row without its value.
    pub(super) fn named_row(&self, found: &KeyValue) -> Option<(Bytes, Row)> {
        if let Some(name) = found.key.strip_prefix(&self.rows[..]) {
            return Some((Bytes::copy_from_slice(name), row(found)?));
        }
        let (rank, name) = index::split(found.key.strip_prefix(&self.ranks[..])?)?;
        let row = Row { version: found.mod_revision, rank, value: Bytes::new() };
        Some((Bytes::copy_from_slice(name), row))
    }

    /// Reads rows as they were at a revision. 0 is the latest.
    pub(super) fn read<'a>(&self, names: impl Iterator<Item = &'a Bytes>, revision: u64) -> Txn {
        let success = names.map(|name| Operation::get(self.row_key(name), revision)).collect();
        Txn { success, ..Txn::default() }
    }

    pub(super) fn read_guards(&self, batch: &Batch) -> Txn {
        self.read(batch.guards.iter().map(|(name, _)| name), 0)
    }

    /// Applies the changes if the guards hold, and otherwise reads the guarded rows.
    pub(super) fn batch(&self, batch: &Batch) -> Txn {
        let mut compare = Vec::new();
        for (name, value) in &batch.guards {
            let key = self.row_key(name);
            if let Some(value) = value {
                let (low, high) = (stored(value, &[]), stored(value, &AFTER_ALL_RANKS));
                compare.extend(Compare::value_between(&key, low, high));
            } else {
                compare.push(Compare::revision(key, 0));
            }
        }
        let success = batch.changes.iter().map(|change| self.change(change)).collect();
        Txn { compare, success, failure: self.read_guards(batch).success }
    }

    fn change(&self, Change { name, expect, put }: &Change) -> Operation {
        let key = self.row_key(name);
        let read = Operation::get(key.clone(), 0);
        let (version, old_rank) = match *expect {
            Expect::Absent => (Some(0), None),
            Expect::Version { version, rank } => (Some(version), Some(rank)),
            Expect::Any { rank } => (None, Some(rank)),
            Expect::Nothing => return read,
        };
        let compare = version.map(|version| Compare::revision(key.clone(), version));
        let mut success = match put {
            Some((rank, value)) => vec![
                Operation::put(key, stored(value, &index::entry(*rank, &[]))),
                Operation::put(self.rank_key(*rank, name), Vec::new()),
            ],
            None => vec![Operation::delete(key)],
        };
        // etcd refuses to delete and put the same key in one transaction.
        let stale = old_rank.filter(|old| put.as_ref().is_none_or(|(new, _)| new != old));
        success.extend(stale.map(|rank| Operation::delete(self.rank_key(rank, name))));
        Operation::txn(Txn { compare: compare.into_iter().collect(), success, failure: vec![read] })
    }
}
