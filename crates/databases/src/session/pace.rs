//! Decides how large a batch may be, and how long its changes wait for others.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::store::{Change, ChangeResult, MAX_BATCH_BYTES, MAX_CHANGES};

/// How many keys the next batch of a connection may have.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Room(usize);

/// The size of the largest value that a lane has lately written or found.
#[derive(Debug)]
pub(crate) struct Largest {
    since: Instant,
    current: usize,
    /// That of the period before.
    earlier: usize,
}

/// The attempts that a gateway has ended lately.
#[derive(Debug, Default)]
pub(crate) struct Load(Mutex<Option<Window>>);

#[derive(Debug)]
struct Window {
    began_at: Instant,
    ends: u32,
    /// The sum of what each of these attempts could have waited.
    allowed: Duration,
    /// What the window before has shown.
    wait: Duration,
}

/// Batches only grow while they take less, so that they stay far from the time between two heartbeats.
const QUICK: Duration = Duration::from_millis(250);

/// Each key of a batch can be a retry that finds a whole response. Batches only grow while those would fit.
const MAX_REPLY_BYTES: usize = 32 << 20;

/// A value's size counts for one or two of these periods.
const SIZE_PERIOD: Duration = Duration::from_mins(1);

const WINDOW: Duration = Duration::from_millis(500);

/// With fewer attempts in a window, a wait would rarely meet another change. This is 350 a second.
const MIN_ENDS: u32 = 175;

/// A change waits for at most this part of an attempt's time, and for at most [`MAX_WAIT`].
const WAIT_PART: u32 = 100;

const MAX_WAIT: Duration = Duration::from_millis(5);

/// How late a timer can fire.
const TIMER_STEP: Duration = Duration::from_millis(1);

fn found_bytes(outcome: &ChangeResult) -> usize {
    match outcome {
        ChangeResult::Found(Some(row)) => row.value.len(),
        ChangeResult::Found(None) | ChangeResult::Done(_) | ChangeResult::Busy => 0,
    }
}

// === impl Room ===

impl Room {
    /// Twice the last batch, if that was quick and its reply was small.
    pub(crate) fn after(outcomes: &[ChangeResult], took: Duration) -> Self {
        let is_light =
            took < QUICK && outcomes.iter().map(found_bytes).sum::<usize>() <= MAX_BATCH_BYTES;
        Self(if is_light { 2 * outcomes.len() } else { 0 })
    }

    /// `limit` is that of the store.
    pub(crate) fn within(self, limit: usize) -> usize {
        self.0.min(limit).max(MAX_CHANGES)
    }
}

// === impl Largest ===

impl Largest {
    pub(crate) fn new() -> Self {
        Self { since: Instant::now(), current: 0, earlier: 0 }
    }

    pub(crate) fn note_written(&mut self, changes: &[Change]) {
        self.note(changes.iter().filter_map(|change| Some(change.put.as_ref()?.1.len())));
    }

    pub(crate) fn note_found(&mut self, outcomes: &[ChangeResult]) {
        self.note(outcomes.iter().map(found_bytes));
    }

    /// How many values of this size fit a reply.
    pub(crate) fn limit(&self) -> usize {
        MAX_REPLY_BYTES / self.current.max(self.earlier).max(1)
    }

    fn note(&mut self, sizes: impl Iterator<Item = usize>) {
        if self.since.elapsed() >= SIZE_PERIOD {
            *self = Self { earlier: self.current, ..Self::new() };
        }
        self.current = sizes.fold(self.current, usize::max);
    }
}

// === impl Load ===

impl Load {
    /// Notes the end of an attempt whose intent was stored at this time.
    pub(crate) fn count_end(&self, held_since: Instant) {
        let (now, mut window) = (Instant::now(), self.0.lock());
        let next = |wait| Window { began_at: now, ends: 0, allowed: Duration::ZERO, wait };
        let window = window.get_or_insert_with(|| next(Duration::ZERO));
        let age = now - window.began_at;
        if age >= WINDOW {
            let is_busy = window.ends >= MIN_ENDS && age < 2 * WINDOW;
            *window = next(if is_busy { window.allowed / window.ends } else { Duration::ZERO });
        }
        window.ends += 1;
        window.allowed += MAX_WAIT.min((now - held_since) / WAIT_PART);
    }

    /// How long a change may wait for others. `None` unless the gateway is busy, and its API is slow.
    pub(crate) fn wait(&self) -> Option<Duration> {
        let window = self.0.lock();
        let window = window.as_ref().filter(|it| it.wait > TIMER_STEP)?;
        window.wait.checked_sub(TIMER_STEP).filter(|_| window.began_at.elapsed() < 2 * WINDOW)
    }
}
