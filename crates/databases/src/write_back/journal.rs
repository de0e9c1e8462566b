//! Remembers a lane's last acknowledged changes of keys, so that the lane can write them back after a
//! failover.
//!
//! It also remembers the *replays*: the responses that the lane has read. A client may have got such a response,
//! and its writer may die with the primary. Replays are no changes, so the journal drops them without a trace.

use std::{
    collections::{HashMap, HashSet, LinkedList, VecDeque},
    time::Duration,
};

use bytes::Bytes;
use oncegate_core::domain::{BootInstant, KeyId, Timestamp};

use crate::store::{
    Row,
    rows::{self, ERASED, SessionId, SessionRow},
    value,
};

/// The newest changes of one lane, up to a limit in bytes. Each batch of the lane has a higher *counter* than
/// the one before, and the journal uses that to tell which changes a server lacks.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    changes: Entries,
    replays: Entries,
    limit: usize,
    /// The lane's sessions, oldest first. Each batch writes its session's own row, and this list has the last
    /// such row that each session has sent.
    sessions: VecDeque<(SessionId, SessionRow)>,
    /// The time of the first batch.
    began_at: Option<Timestamp>,
    acknowledged: Option<Acknowledged>,
    /// The counter and the time of one acknowledged batch in each second, oldest first.
    ticks: VecDeque<(u64, BootInstant)>,
    /// How many new keys the lane has stored.
    keys: u64,
    /// What the journal has dropped for lack of room: the highest counter of a dropped entry or session, and
    /// the number of dropped entries that had created a key.
    forgotten: (u64, u64),
    /// The counter of the last batch that has announced the erasure of a response. Such an announcement makes
    /// all gateways empty their caches of responses.
    announced: u64,
}

#[derive(Debug, Default)]
struct Entries {
    /// Oldest first.
    #[expect(
        clippy::linkedlist,
        reason = "it has no spare capacity that the limit would have to count"
    )]
    list: LinkedList<Entry>,
    bytes: usize,
}

#[derive(Debug)]
struct Entry {
    counter: u64,
    key: KeyId,
    row: Row,
    is_new: bool,
    is_late: bool,
}

/// The last value of a key in a gap.
#[derive(Debug)]
pub(crate) struct Remembered {
    pub(crate) key: KeyId,
    pub(crate) row: Row,
    /// Whether other gateways may have served without this value. See [`Journal::note_late`].
    pub(crate) is_late: bool,
}

#[derive(Clone, Copy, Debug)]
struct Acknowledged {
    counter: u64,
    version: u64,
    at: Timestamp,
}

/// The batches that a server lacks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Gap {
    /// The counter of the last batch that the server has.
    pub(crate) reached: u64,
    pub(crate) from: Timestamp,
    pub(crate) to: Timestamp,
    /// The time that the missing batches cover, measured on a monotonic clock with a precision of about a
    /// second. The journal keeps these times for about two minutes, so it reports no longer span.
    pub(crate) span: Duration,
    /// The row version that the store gave to the lane's last acknowledged batch.
    pub(crate) version: u64,
    /// An upper bound on the number of new keys in the gap that the journal has already dropped. `None` if
    /// the journal still has every change in the gap.
    pub(crate) beyond: Option<u64>,
    pub(crate) has_erasure: bool,
}

/// How many sessions the journal remembers. One read must be able to return all their rows.
const MAX_SESSIONS: usize = 64;

/// The changes leave the limit divided by this to the replays. A journal is full after its first hours, so without
/// such a reserve, it would drop each replay at once.
const REPLAY_DIVISOR: usize = 8;

const TICK: Duration = Duration::from_secs(1);
const MAX_TICKS: usize = 128;

// === impl Entry ===

impl Entry {
    /// The entry's memory in bytes, with the list's pointers, the value's reference count, and what the
    /// allocator rounds up.
    fn size(&self) -> usize {
        (size_of::<Self>() + 64 + self.row.value.len()) * 9 / 8
    }

    fn remembered(&self) -> Remembered {
        Remembered { key: self.key, row: self.row.clone(), is_late: self.is_late }
    }
}

// === impl Entries ===

impl Entries {
    fn push(&mut self, entry: Entry) {
        debug_assert!(
            self.list.back().is_none_or(|last| last.counter <= entry.counter),
            "the entries of a journal are out of order"
        );
        self.bytes += entry.size();
        self.list.push_back(entry);
    }

    /// Removes the oldest entry, if all of them take more than `limit` bytes.
    fn pop_above(&mut self, limit: usize) -> Option<Entry> {
        if self.bytes <= limit {
            return None;
        }
        self.list.pop_front().inspect(|oldest| self.bytes -= oldest.size())
    }

    /// The last entry of each key in the gap, newest first.
    fn last_in(&self, gap: &Gap) -> impl Iterator<Item = &Entry> {
        let (mut keys, reached) = (HashSet::new(), gap.reached);
        let lost = self.list.iter().rev().take_while(move |entry| entry.counter > reached);
        lost.filter(move |entry| keys.insert(entry.key))
    }
}

// === impl Journal ===

impl Journal {
    /// `limit` is in bytes.
    pub(crate) fn new(limit: usize) -> Self {
        Self { limit, ..Self::default() }
    }

    pub(crate) fn keys(&self) -> u64 {
        self.keys
    }

    pub(crate) fn began_at(&self) -> Option<Timestamp> {
        self.began_at
    }

    pub(crate) fn sessions(&self) -> &VecDeque<(SessionId, SessionRow)> {
        &self.sessions
    }

    /// Notes the row that the next batch will write for the session itself.
    pub(crate) fn send(&mut self, session: SessionId, row: SessionRow) {
        debug_assert!(
            self.sessions.back().is_none_or(|(_, last)| last.counter < row.counter),
            "a batch has a counter that the lane has used before"
        );
        self.began_at.get_or_insert(row.clock);
        self.sessions.retain(|(other, _)| *other != session);
        self.sessions.push_back((session, row));
        if self.sessions.len() > MAX_SESSIONS
            && let Some((_, oldest)) = self.sessions.pop_front()
        {
            self.forgotten.0 = self.forgotten.0.max(oldest.counter);
        }
    }

    /// Notes the time at which the last acknowledged batch was sent. At most one such time is kept per
    /// second.
    pub(crate) fn tick(&mut self, at: BootInstant) {
        let is_due = self.ticks.back().is_none_or(|(_, last)| at.since(*last) >= TICK);
        if let Some(acknowledged) = self.acknowledged.filter(|_| is_due) {
            self.ticks.push_back((acknowledged.counter, at));
            if self.ticks.len() > MAX_TICKS {
                self.ticks.pop_front();
            }
        }
    }

    /// Notes that the store has applied the last batch with this version. Each item of `written` has the name
    /// of a row that the batch has written, the row itself, and whether the write has created a key.
    pub(crate) fn acknowledge<'a>(
        &mut self,
        version: u64,
        written: impl Iterator<Item = (&'a [u8], Row, bool)>,
    ) {
        let Some(&(_, SessionRow { counter, clock: at, .. })) = self.sessions.back() else {
            return;
        };
        debug_assert!(self.acknowledged.is_none_or(|last| last.counter < counter));
        self.acknowledged = Some(Acknowledged { counter, version, at });
        for (name, row, is_new) in written {
            if let Some(key) = rows::key_of(name) {
                self.push(Entry { counter, key, row, is_new, is_late: false });
            } else if name == ERASED {
                self.announced = counter;
            }
        }
    }

    /// Notes a response that the last acknowledged batch has read.
    pub(crate) fn note_replay(&mut self, key: KeyId, row: &Row) {
        let Some(Acknowledged { counter, .. }) = self.acknowledged.filter(|_| self.limit > 0)
        else {
            return;
        };
        debug_assert!(
            value::is_response(row),
            "the journal takes an intent or a marker for a replay"
        );
        // The value can be a slice of the store's whole reply, which the limit would not count.
        let row = Row { value: Bytes::copy_from_slice(&row.value), ..*row };
        self.replays.push(Entry { counter, key, row, is_new: false, is_late: false });
        self.drop_surplus_replays();
    }

    fn push(&mut self, entry: Entry) {
        self.keys += u64::from(entry.is_new);
        self.changes.push(entry);
        while let Some(oldest) = self.changes.pop_above(self.limit - self.limit / REPLAY_DIVISOR) {
            let (counter, keys) = self.forgotten;
            self.forgotten = (counter.max(oldest.counter), keys + u64::from(oldest.is_new));
        }
        self.drop_surplus_replays();
    }

    /// Replays get only the room that the changes leave, so they never make a gap too large.
    fn drop_surplus_replays(&mut self) {
        while self.replays.pop_above(self.limit - self.changes.bytes).is_some() {}
        debug_assert!(
            self.changes.bytes + self.replays.bytes <= self.limit,
            "a journal takes more than `ledger.write_back`"
        );
    }

    /// Returns the batches that a server lacks. `found` has that server's rows of the lane's
    /// [sessions](Self::sessions). Returns `None` if the server has every acknowledged batch.
    pub(crate) fn gap(&self, found: &[SessionRow]) -> Option<Gap> {
        let last = found.iter().filter(|row| row.counter > 0).max_by_key(|row| row.counter);
        let (reached, keys) = last.map_or((0, 0), |row| (row.counter, row.keys.unwrap_or(0)));
        let Acknowledged { version, at, .. } =
            self.acknowledged.filter(|it| it.counter > reached)?;
        let first = self.ticks.iter().rfind(|it| it.0 <= reached).or(self.ticks.front());
        let span = first.zip(self.ticks.back()).map(|(first, last)| last.1.since(first.1));
        Some(Gap {
            reached,
            from: last.map(|row| row.clock).or(self.began_at).unwrap_or(at),
            to: at,
            span: span.unwrap_or_default(),
            version,
            beyond: (self.forgotten.0 > reached).then(|| self.forgotten.1.saturating_sub(keys)),
            has_erasure: self.announced > reached,
        })
    }

    /// Whether the missing batches were only heartbeats, which have changed no key and announced no erasure.
    pub(crate) fn is_idle(&self, gap: &Gap) -> bool {
        let has_keys = self.changes.list.back().is_some_and(|entry| entry.counter > gap.reached);
        !has_keys && gap.beyond.is_none() && !gap.has_erasure
    }

    /// When the newest change that the journal has dropped was sent, or up to a second before. If that was over two
    /// minutes before the last acknowledged batch, it returns the oldest time that the journal still has.
    pub(crate) fn last_dropped_at(&self) -> Option<BootInstant> {
        let before = self.ticks.iter().rfind(|(counter, _)| *counter <= self.forgotten.0);
        before.or(self.ticks.front()).map(|(_, at)| *at)
    }

    /// Notes that other gateways may have served without the entries in the gap. That stays true if another
    /// failover loses their write-back, although the lane is on time for that failover.
    pub(crate) fn note_late(&mut self, gap: &Gap) {
        for entries in [&mut self.changes, &mut self.replays] {
            let newest_first = entries.list.iter_mut().rev();
            for entry in newest_first.take_while(|entry| entry.counter > gap.reached) {
                entry.is_late = true;
            }
        }
    }

    /// The last change of each key in the gap, newest first.
    pub(crate) fn changes(&self, gap: &Gap) -> VecDeque<Remembered> {
        self.changes.last_in(gap).map(Entry::remembered).collect()
    }

    /// The last replay of each key in the gap, newest first. Leaves out those that the lane has changed since.
    pub(crate) fn replays(&self, gap: &Gap) -> VecDeque<Remembered> {
        let changed: HashMap<_, _> =
            self.changes.last_in(gap).map(|change| (change.key, change.counter)).collect();
        let is_last =
            |replay: &&Entry| changed.get(&replay.key).is_none_or(|at| *at < replay.counter);
        self.replays.last_in(gap).filter(is_last).map(Entry::remembered).collect()
    }
}
