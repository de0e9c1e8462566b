//! Makes an address look busy after it has responded with several errors in a row.
//!
//! A server that fails fast has the fewest requests in flight, so without this it would get most requests. But
//! one caller can cause errors at every server. If the others then avoided those servers, they would queue at
//! whichever one is left. So the errors of one caller's payments count only for that caller.
//!
//! Errors add to an address's load, instead of ranking it behind all others. Otherwise each stray error would
//! send all requests to a server that hangs, and so has no errors.
//!
//! Only a success ends the errors. A penalty that ends by the clock would be too short for a quiet shop, and too
//! long for a busy one.
//!
//! A 5xx counts only if the streak has not grown since its request was sent, so requests that fail together are one
//! error. Otherwise a short fault could outweigh many requests at another server that hangs later.
//!
//! A request has a `payer` if it is protected or in shadow mode. All other requests share a streak of their own,
//! because a server can fail its payments and still serve its pages.

use std::sync::atomic::{AtomicU32, Ordering};

use http::StatusCode;
use oncegate_ledger::CallerTag;
use oncegate_tower::call::shows_success;
use parking_lot::Mutex;

/// The errors in a row count for all callers once their caller has changed more often than this. A few callers
/// that fail everywhere rarely get that far without a success in between.
const TOLERATED_CHANGES: u32 = 4;

/// Anybody can cause a 401, 403, 404 or 429 at any rate. So those make a streak no longer than this.
const MAX_REFUSALS: u32 = 3;

/// A success after this many errors may be the end of an outage of all addresses.
const LONG_STREAK: u32 = 4;

/// The errors of one address since its last success. While there are none, requests only read, and take no lock.
#[derive(Debug, Default)]
pub(super) struct Errors {
    of_payments: AtomicU32,
    of_others: AtomicU32,
    /// The two counts change only under this lock.
    callers: Mutex<Callers>,
}

/// Whose payments got the errors.
#[derive(Clone, Copy, Debug, Default)]
struct Callers {
    last: Option<CallerTag>,
    /// How many errors had another caller than the one before.
    changes: u32,
}

/// The streak for which the response to a request counts, and its length when the request was sent.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct Streak {
    pub(super) payer: Option<CallerTag>,
    length: u32,
}

/// What a response means for the other addresses.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Counted {
    OnlyHere,
    EndsLongStreak,
}

// === impl Errors ===

impl Errors {
    pub(super) fn streak(&self, payer: Option<CallerTag>) -> Streak {
        Streak { payer, length: self.length(payer).load(Ordering::Relaxed) }
    }

    /// Counts the status of a response, whose request was sent at the streak `before`.
    pub(super) fn count(&self, before: Streak, status: StatusCode) -> Counted {
        let payer = before.payer;
        let seen = self.seen_by(payer);
        if shows_success(status) {
            self.clear(payer);
            if seen >= LONG_STREAK {
                return Counted::EndsLongStreak;
            }
        } else if status.is_server_error() {
            self.add_unless_longer(payer, before.length);
        } else if matches!(status.as_u16(), 401 | 403 | 404 | 429) && seen < MAX_REFUSALS {
            self.add_unless_longer(payer, u32::MAX);
        }
        Counted::OnlyHere
    }

    /// Ends the streak of payments, or that of the other requests.
    pub(super) fn clear(&self, payer: Option<CallerTag>) {
        if self.length(payer).load(Ordering::Relaxed) == 0 {
            return;
        }
        let mut callers = self.callers.lock();
        if payer.is_some() {
            *callers = Callers::default();
        }
        self.length(payer).store(0, Ordering::Relaxed);
    }

    /// How many requests in flight the errors count as, for request number `turn`. A stray error weighs nothing, and
    /// a few in a row outweigh a busy server.
    pub(super) fn weight(&self, payer: Option<CallerTag>, turn: usize) -> usize {
        let seen = self.seen_by(payer);
        // Some requests ignore the errors, so that a repaired server is found. The numbers are primes, so that these
        // requests don't always begin their round at the same address.
        let ignored_every = match seen {
            0 | 1 => return 0,
            2 => 11,
            3 => 37,
            _ => 101,
        };
        if turn.is_multiple_of(ignored_every) {
            return 0;
        }
        // With this limit, the caller can add the real requests without an overflow.
        let repeated = usize::from(u16::try_from(seen - 1).unwrap_or(u16::MAX));
        repeated * repeated
    }

    /// How many of the errors count for this request.
    fn seen_by(&self, payer: Option<CallerTag>) -> u32 {
        let length = self.length(payer).load(Ordering::Relaxed);
        if length == 0 || payer.is_none() {
            return length;
        }
        let callers = *self.callers.lock();
        if callers.last == payer {
            length
        } else {
            callers.changes.saturating_sub(TOLERATED_CHANGES)
        }
    }

    /// Adds an error, unless the streak is longer than `max_length`. The lock makes that one step for all threads.
    fn add_unless_longer(&self, payer: Option<CallerTag>, max_length: u32) {
        let mut callers = self.callers.lock();
        let length = self.length(payer).load(Ordering::Relaxed);
        if length > max_length {
            return;
        }
        if payer.is_some() {
            if callers.last.is_some() && callers.last != payer {
                callers.changes = callers.changes.saturating_add(1);
            }
            callers.last = payer;
        }
        self.length(payer).store(length.saturating_add(1), Ordering::Relaxed);
    }

    fn length(&self, payer: Option<CallerTag>) -> &AtomicU32 {
        if payer.is_some() { &self.of_payments } else { &self.of_others }
    }
}
