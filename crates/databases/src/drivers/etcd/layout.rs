//! Maps rows and batches to the keys and transactions of etcd.
//!
//! A row is two keys. One has its name, and stores the digest of the value, the rank and the value.
//! The other has its rank and name, and is empty. Each put writes both, so both have the row's
//! version as their `mod_revision`.

use bytes::Bytes;
use sha2::{Digest, Sha256};

use super::messages::{Compare, KeyValue, Operation, OperationReply, Txn, TxnReply};
use crate::{
    drivers::index,
    store::{Batch, Change, ChangeResult, Expect, Row},
};

/// The starts of the keys of one ledger.
#[derive(Debug)]
pub(super) struct Layout {
    rows: Vec<u8>,
    ranks: Vec<u8>,
}

/// The digest of a value, and a zero byte.
const STAMP_BYTES: usize = 33;

/// The digest comes first, so that a guard needs neither the rank nor a large value.
fn stored(rank: i64, value: &[u8]) -> Vec<u8> {
    [&Sha256::digest(value)[..], &[0], &index::entry(rank, &[]), value].concat()
}

/// Holds if a row has this value, whatever its rank.
fn has_value(key: &[u8], value: &[u8]) -> [Compare; 2] {
    let digest = Sha256::digest(value);
    Compare::value_between(key, digest.to_vec(), [&digest[..], &[1]].concat())
}

pub(super) fn row(found: &KeyValue) -> Option<Row> {
    let (rank, value) = index::split(found.value.get(STAMP_BYTES..)?)?;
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
pub(super) fn outcomes(batch: &TxnReply) -> Option<Vec<ChangeResult>> {
    let outcomes = batch.replies.iter().map(|reply| {
        let reads = match &reply.txn {
            Some(change) if change.succeeded => {
                return Some(ChangeResult::Done(batch.header.revision));
            }
            Some(change) => &change.replies,
            None => std::slice::from_ref(reply),
        };
        rows(reads)?.pop().map(ChangeResult::Found)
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
                compare.extend(has_value(&key, value));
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
                Operation::put(key, stored(*rank, value)),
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
