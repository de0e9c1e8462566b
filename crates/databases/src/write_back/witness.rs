//! Notices lost writes, by comparing the rows of a lane's sessions with what the store has acknowledged.
//!
//! Each batch raises a counter in its session's row, so a lower counter than the acknowledged one shows a
//! loss. Each batch also has that row as a *guard*, which means that it fails unless the row has the expected
//! value.

use std::time::Duration;

use bytes::Bytes;
use oncegate_core::domain::BootInstant;

use crate::{
    store::rows::{SESSION_KEPT, SessionId, SessionRow},
    trouble::Trouble,
};

/// A lane's session, and the one before it until the new one has a row.
#[derive(Debug)]
pub(crate) struct Witness {
    own: Own,
    /// The session before, which has ended. Its row proves that a server has the lane's earlier writes.
    previous: Option<Own>,
    acknowledged_at: Option<BootInstant>,
    /// The counter of the last batch that was sent. It goes on from one session to the next.
    sent: u64,
    /// Whether keys were written back since the last acknowledged batch.
    has_restored: bool,
}

#[derive(Debug)]
struct Own {
    id: SessionId,
    name: Bytes,
    /// The value that the next batch expects.
    row: Option<Bytes>,
    has_sent: bool,
    /// The counter of the last batch that was acknowledged.
    acknowledged: u64,
    /// The counter of the last batch that may have changed a key.
    changed: u64,
}

/// What the rows have shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Whole,
    /// Another gateway has ended the session, and the lane has a new one.
    Ended,
    Lost,
}

/// After this time without an acknowledged batch, a missing row shows no loss, because the sweeper may have
/// deleted it.
pub(crate) const FORGET_AFTER: Duration = SESSION_KEPT.saturating_sub(Duration::from_hours(24));

// === impl Own ===

impl Own {
    fn new() -> Self {
        let id = SessionId::random();
        Self { id, name: id.name(), row: None, has_sent: false, acknowledged: 0, changed: 0 }
    }

    fn check(&mut self, found: Option<Bytes>, is_restored: bool) -> Result<Verdict, Trouble> {
        let row = found.as_deref().map(SessionRow::decode).transpose()?;
        if !is_restored && row.as_ref().map_or(0, |row| row.counter) < self.acknowledged {
            return Ok(Verdict::Lost);
        }
        self.row = found;
        Ok(if row.is_some_and(|row| row.is_ended) { Verdict::Ended } else { Verdict::Whole })
    }
}

// === impl Witness ===

impl Witness {
    pub(crate) fn new() -> Self {
        Self {
            own: Own::new(),
            previous: None,
            acknowledged_at: None,
            sent: 0,
            has_restored: false,
        }
    }

    /// Starts again without a session.
    pub(crate) fn forget(&mut self) {
        *self = Self { sent: self.sent, has_restored: self.has_restored, ..Self::new() };
    }

    pub(crate) fn session(&self) -> SessionId {
        self.own.id
    }

    /// Whether the store has acknowledged anything that it could lose.
    pub(crate) fn has_writes(&self) -> bool {
        self.acknowledged_at.is_some()
    }

    /// Whether the session has a row. Its first batch must have no keys, because an export that has
    /// sealed the ledger could miss it.
    pub(crate) fn is_open(&self) -> bool {
        self.own.acknowledged > 0
    }

    /// Whether a row may exist.
    pub(crate) fn has_sent(&self) -> bool {
        self.own.has_sent
    }

    /// The time since the last acknowledged batch was sent.
    pub(crate) fn age(&self, now: BootInstant) -> Option<Duration> {
        self.acknowledged_at.map(|at| now.since(at))
    }

    /// The rows to [`check`](Self::check). Without a previous session, the second one is absent.
    pub(crate) fn names(&self) -> [Bytes; 2] {
        let previous = self.previous.as_ref().map(|previous| previous.name.clone());
        [self.own.name.clone(), previous.unwrap_or_else(|| SessionId(0).name())]
    }

    /// Takes the rows as the next guards, unless they show a loss that is not restored yet.
    pub(crate) fn check(
        &mut self,
        [own, previous]: [Option<Bytes>; 2],
        is_restored: bool,
    ) -> Result<Verdict, Trouble> {
        match self.previous.as_mut().map(|it| it.check(previous, is_restored)).transpose()? {
            Some(Verdict::Lost) => return Ok(Verdict::Lost),
            // A failover has undone the end of the previous session, so the lane continues with that one.
            // Left alone, its row would block the roll call.
            Some(Verdict::Whole) => {
                self.own = self.previous.take().unwrap_or_else(Own::new);
                return Ok(Verdict::Ended);
            }
            Some(Verdict::Ended) | None => {}
        }
        let verdict = self.own.check(own, is_restored)?;
        if verdict == Verdict::Ended {
            let ended = std::mem::replace(&mut self.own, Own::new());
            if ended.acknowledged > 0 || self.previous.is_none() {
                self.previous = Some(ended);
            }
        }
        Ok(verdict)
    }

    /// Returns the guards and the counter of the next batch.
    pub(crate) fn next(&mut self) -> (impl Iterator<Item = (Bytes, Option<Bytes>)>, u64) {
        (self.sent, self.own.has_sent) = (self.sent + 1, true);
        let guards = [&self.own].into_iter().chain(&self.previous);
        (guards.map(|own| (own.name.clone(), own.row.clone())), self.sent)
    }

    /// [`SessionRow::changed`] for the batch that [`next`](Self::next) has begun.
    pub(crate) fn changed(&self, has_writes: bool) -> u64 {
        if has_writes || self.has_restored { self.sent } else { self.own.changed }
    }

    /// The last batch has changed a key, or may have.
    pub(crate) fn note_change(&mut self) {
        self.own.changed = self.sent;
    }

    /// A write-back doesn't raise the session's counter, so its keys count as changes of the next batch.
    pub(crate) fn note_write_back(&mut self) {
        self.has_restored = true;
    }

    /// The last batch has written `row`.
    pub(crate) fn acknowledge(&mut self, row: Bytes, at: BootInstant) {
        debug_assert!(self.own.acknowledged < self.sent, "a batch is acknowledged twice");
        if std::mem::take(&mut self.has_restored) {
            self.note_change();
        }
        (self.own.row, self.own.acknowledged) = (Some(row), self.sent);
        (self.previous, self.acknowledged_at) = (None, Some(at));
    }
}
