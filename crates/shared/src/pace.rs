//! Decides how large a batch may be.

use std::time::Duration;

use tokio::time::Instant;

use super::store::{Change, MAX_BATCH_BYTES, MAX_CHANGES, Outcome};

/// How many keys the next batch of a connection may have.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Room(usize);

/// The size of the largest value that a lane has lately written or found.
#[derive(Debug)]
pub(super) struct Largest {
    since: Instant,
    current: usize,
    /// That of the period before.
    earlier: usize,
}

/// Batches only grow while they take less, so that they stay far from the time between two heartbeats.
const QUICK: Duration = Duration::from_millis(250);

/// Each key of a batch can be a retry that finds a whole response. Batches only grow while those would fit.
const MAX_REPLY_BYTES: usize = 32 << 20;

/// A value's size counts for one or two of these periods.
const SIZE_PERIOD: Duration = Duration::from_mins(1);

fn found_bytes(outcome: &Outcome) -> usize {
    match outcome {
        Outcome::Found(Some(row)) => row.value.len(),
        Outcome::Found(None) | Outcome::Done(_) | Outcome::Busy => 0,
    }
}

// === impl Room ===

impl Room {
    /// Twice the last batch, if that was quick and its reply was small.
    pub(super) fn after(outcomes: &[Outcome], took: Duration) -> Self {
        let is_light =
            took < QUICK && outcomes.iter().map(found_bytes).sum::<usize>() <= MAX_BATCH_BYTES;
        Self(if is_light { 2 * outcomes.len() } else { 0 })
    }

    /// `limit` is that of the store.
    pub(super) fn within(self, limit: usize) -> usize {
        self.0.min(limit).max(MAX_CHANGES)
    }
}

// === impl Largest ===

impl Largest {
    pub(super) fn new() -> Self {
        Self { since: Instant::now(), current: 0, earlier: 0 }
    }

    pub(super) fn note_written(&mut self, changes: &[Change]) {
        self.note(changes.iter().filter_map(|change| Some(change.put.as_ref()?.1.len())));
    }

    pub(super) fn note_found(&mut self, outcomes: &[Outcome]) {
        self.note(outcomes.iter().map(found_bytes));
    }

    /// How many values of this size fit a reply.
    pub(super) fn limit(&self) -> usize {
        MAX_REPLY_BYTES / self.current.max(self.earlier).max(1)
    }

    fn note(&mut self, sizes: impl Iterator<Item = usize>) {
        if self.since.elapsed() >= SIZE_PERIOD {
            *self = Self { earlier: self.current, ..Self::new() };
        }
        self.current = sizes.fold(self.current, usize::max);
    }
}
