//! What the servers of a [`Pair`](super::Pair) have really stored and lost, so that a test can judge
//! the gateways.

use std::collections::BTreeMap;

use bytes::Bytes;
use oncegate_core::domain::{FencingToken, KeyId};
use oncegate_ledger::codec::{Codec, Stored};
use tokio::time::Instant;

use super::commit::Commit;
use crate::store::{
    Row,
    rows::{self, HEAD, Head, Holder, RULES},
    value,
};

#[derive(Debug, Default)]
pub struct History {
    /// Each durable change of a key, oldest first.
    pub writes: Vec<Written>,
    /// By the number of the commit.
    pub lost: BTreeMap<u64, Lost>,
    /// The changes of the head that the primary lacks, also those that were never acknowledged.
    pub lost_heads: Vec<LostHead>,
    /// When the primary passed its first roll call since the last promotion.
    pub verified_at: Option<Instant>,
    /// When a standby was promoted.
    pub promotions: Vec<Instant>,
    /// For each promotion that has lost commits, the time of the first one.
    pub lost_since: Vec<Instant>,
    /// When a server started again.
    pub restarts: Vec<Instant>,
    /// When the owner of a connection has dropped it for good.
    closed: BTreeMap<u64, Instant>,
}

#[derive(Clone, Debug)]
pub struct Written {
    pub key: KeyId,
    /// `None` if it frees the key.
    pub value: Option<Stored>,
    pub writer: usize,
    pub at: Instant,
    pub commit: u64,
    /// The row of the session that holds the key.
    pub(super) holder: Option<Bytes>,
}

/// A durable batch that the primary lacks.
#[derive(Clone, Debug)]
pub struct Lost {
    pub writer: usize,
    connection: u64,
    /// How many keys it has changed.
    keys: usize,
    /// The time of the promotion, or that of a later write on the old primary.
    pub at: Instant,
    /// `None` if the new primary has a session of its writer. Otherwise the processes which have seen
    /// one, and have a session there themselves.
    pub witnesses: Option<Vec<usize>>,
    /// Whether it was written on an old primary, by a process that a fault had always kept from the new one.
    pub is_stray: bool,
    /// When its lane has renewed a session on the primary. The write-back must come before that.
    pub returned_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
pub struct LostHead {
    pub writer: usize,
    pub at: Instant,
    pub is_stopped: bool,
    pub has_rules: bool,
}

/// Returns the value with its final token, and the row of its holder.
fn decode(key: &KeyId, row: &Row) -> (Stored, Option<Bytes>) {
    let (holder, value) = Holder::strip(&row.value).expect("a key's value has a holder");
    let mut stored = Codec::default().decode(key, &value).expect("a key's value is readable");
    if let (Holder::Beginning(_), Stored::Intent { intent, .. }) = (holder, &mut stored) {
        intent.token = FencingToken::new(intent.token.get() + row.version);
    }
    (stored, holder.session().map(rows::SessionId::name))
}

// === impl History ===

impl History {
    /// How many changes of keys the lane of this batch has lost between two of its returns.
    pub fn writes_lost_with(&self, lost: &Lost) -> usize {
        let is_in_same_gap = |other: &&Lost| {
            other.connection == lost.connection && other.returned_at == lost.returned_at
        };
        self.lost.values().filter(is_in_same_gap).map(|other| other.keys).sum()
    }

    /// When the lane of this batch has ended.
    pub fn closed_at(&self, lost: &Lost) -> Option<Instant> {
        self.closed.get(&lost.connection).copied()
    }

    pub(super) fn note_closed(&mut self, connection: u64) {
        self.closed.insert(connection, Instant::now());
    }

    pub(super) fn note_durable(&mut self, commit: &Commit) {
        for (name, row) in &commit.rows {
            let Some(key) = rows::key_of(name) else { continue };
            let row = row.as_ref().filter(|row| !value::is_marker(row));
            let (value, holder) = row.map(|row| decode(&key, row)).unzip();
            self.writes.push(Written {
                key,
                value,
                writer: commit.sender.process,
                at: Instant::now(),
                commit: commit.number,
                holder: holder.flatten(),
            });
        }
    }

    pub(super) fn note_lost(
        &mut self,
        commit: &Commit,
        witnesses: Option<Vec<usize>>,
        is_stray: bool,
    ) {
        let (writer, connection) = (commit.sender.process, commit.sender.connection);
        let keys = commit.rows.iter().filter(|(name, _)| rows::key_of(name).is_some()).count();
        // If this was a write-back, the lane has to return once more.
        if keys > 0 {
            for earlier in self.lost.values_mut().filter(|it| it.connection == connection) {
                earlier.returned_at.take_if(|at| *at >= commit.at);
            }
        }
        let lost = Lost {
            writer,
            connection,
            keys,
            at: Instant::now(),
            witnesses,
            is_stray,
            returned_at: None,
        };
        self.lost.insert(commit.number, lost);
    }

    pub(super) fn note_lost_head(&mut self, commit: &Commit) {
        let written = |name| commit.rows.iter().find(|row| row.0 == name)?.1.as_ref();
        if let Some(head) = written(HEAD) {
            self.lost_heads.push(LostHead {
                writer: commit.sender.process,
                at: Instant::now(),
                is_stopped: Head::decode(&head.value).is_ok_and(|head| head.stopped.is_some()),
                has_rules: written(RULES).is_some(),
            });
        }
    }

    pub(super) fn note_return(&mut self, connection: u64) {
        for lost in self.lost.values_mut().filter(|lost| lost.connection == connection) {
            lost.returned_at.get_or_insert_with(Instant::now);
        }
    }
}
