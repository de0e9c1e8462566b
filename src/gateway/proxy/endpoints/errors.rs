//! Makes an address look busy for a while after it has responded to a payment with a 5xx.
//!
//! A server that fails fast has the fewest requests in flight, so without this it would get most payments. But
//! one caller can cause a 5xx at every server. If the others then avoided those servers, they would queue at
//! whichever one is left. So the errors of one caller count only for that caller.
//!
//! Errors add to an address's load, instead of ranking it behind all others. Otherwise each stray error would
//! send all payments to a server that hangs, and so has no errors.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use oncegate_ledger::CallerTag;
use parking_lot::Mutex;
use tokio::time::Instant;

/// How long the errors count, for each error in a row.
const PENALTY: Duration = Duration::from_secs(1);

/// A server that is repaired gets a payment again after this time.
const MAX_PENALTY: Duration = Duration::from_secs(10);

/// The errors in a row count for all callers once their caller has changed more often than this. A few callers
/// that fail everywhere rarely get that far without a success in between.
const TOLERATED_CHANGES: u32 = 5;

/// The 5xx responses of one address since its last successful payment.
#[derive(Debug, Default)]
pub(super) struct Errors {
    /// Whether there is a `streak`. While all is well, requests read only this, and take no lock.
    has_any: AtomicBool,
    streak: Mutex<Option<Streak>>,
}

#[derive(Clone, Copy, Debug)]
struct Streak {
    last_at: Instant,
    last_caller: CallerTag,
    length: u32,
    /// How many of its errors had another caller than the one before.
    changes_of_caller: u32,
}

// === impl Errors ===

impl Errors {
    pub(super) fn add(&self, caller: CallerTag, now: Instant) {
        let mut streak = self.streak.lock();
        let (length, changes) = streak.map_or((0, 0), |earlier| {
            let has_changed = earlier.last_caller != caller;
            (earlier.length, earlier.changes_of_caller.saturating_add(has_changed.into()))
        });
        *streak = Some(Streak {
            last_at: now,
            last_caller: caller,
            length: length.saturating_add(1),
            changes_of_caller: changes,
        });
        self.has_any.store(true, Ordering::Relaxed);
    }

    pub(super) fn clear(&self) {
        if self.has_any.load(Ordering::Relaxed) {
            let mut streak = self.streak.lock();
            *streak = None;
            self.has_any.store(false, Ordering::Relaxed);
        }
    }

    /// How many requests in flight the errors count as, for a payment of this caller. That is the square of their
    /// number, so a stray error weighs little, and a few in a row outweigh a busy server.
    pub(super) fn weight(&self, caller: CallerTag, now: Instant) -> usize {
        if !self.has_any.load(Ordering::Relaxed) {
            return 0;
        }
        let Some(streak) = *self.streak.lock() else { return 0 };
        let count = if streak.last_caller == caller {
            streak.length
        } else {
            streak.changes_of_caller.saturating_sub(TOLERATED_CHANGES)
        };
        let penalty = PENALTY.saturating_mul(count).min(MAX_PENALTY);
        if now < streak.last_at + penalty { count.saturating_mul(count) as usize } else { 0 }
    }
}
