//! Compares the clocks of the gateways and the store, so that one wrong clock expires no key early.

use std::time::Duration;

use oncegate_core::domain::{BootInstant, Clock, Timestamp};
use oncegate_ledger::lifecycle::{
    expiry,
    late::{Arrivals, Term},
};
use parking_lot::Mutex;

/// The ledger's time.
#[derive(Debug)]
pub(super) struct Time {
    clock: Clock,
    others: Mutex<Others>,
    /// With the token base under which they were seen.
    arrivals: Mutex<(u64, Arrivals)>,
}

#[derive(Debug, Default)]
struct Others {
    earliest: Option<Reading>,
    latest: Option<Reading>,
    /// What a test has skipped.
    #[cfg(test)]
    skipped: Duration,
}

/// What another clock showed. It is carried forward by the boot clock, which never steps.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    pub(super) shown: Timestamp,
    pub(super) at: BootInstant,
}

// === impl Reading ===

impl Reading {
    pub(super) fn at(self, now: BootInstant) -> Timestamp {
        self.shown.after(now.since(self.at))
    }
}

// === impl Time ===

impl Time {
    pub(super) fn new(clock: Clock) -> Self {
        Self { clock, others: Mutex::default(), arrivals: Mutex::new((0, Arrivals::joining())) }
    }

    /// Replaces all that is known about other clocks.
    pub(super) fn compare(&self, readings: &[Reading]) {
        let (now, mut others) = (self.clock.boot(), self.others.lock());
        others.earliest = readings.iter().copied().min_by_key(|reading| reading.at(now));
        others.latest = readings.iter().copied().max_by_key(|reading| reading.at(now));
    }

    /// A time that has certainly passed. Ages count up to it.
    pub(super) fn earliest(&self) -> Timestamp {
        self.bounds().0
    }

    /// The time to stamp on a row.
    pub(super) fn latest(&self) -> Timestamp {
        self.bounds().1
    }

    pub(super) fn spread(&self) -> Duration {
        let (earliest, latest) = self.bounds();
        latest.since(earliest)
    }

    /// The latest expiry that has passed. It lags behind while the clocks differ.
    pub(super) fn last_expiry(&self) -> Timestamp {
        let (earliest, latest) = self.bounds();
        expiry::last_expiry(earliest, latest.since(earliest))
    }

    /// Notes that the store has reached this version.
    pub(super) fn observe(&self, token_base: u64, version: u64) {
        let (known_base, arrivals) = &mut *self.arrivals.lock();
        // After an accepted loss, the store uses the lost versions again. A late write would look old.
        if token_base != *known_base {
            (*known_base, *arrivals) = (token_base, Arrivals::joining());
        }
        arrivals.observe(version, self.latest());
    }

    /// See [`Arrivals::late_expiry`].
    pub(super) fn late_expiry(&self, term: Term, version: u64) -> Option<Timestamp> {
        self.arrivals.lock().1.late_expiry(term, version, self.latest())
    }

    /// Whether this gateway has first seen `version` within the last `period`. Like a retention, that period
    /// begins by the latest clock and ends by the earliest, so a clock that steps ahead doesn't shorten it.
    pub(super) fn has_seen_within(&self, version: u64, period: Duration) -> bool {
        let (earliest, latest) = self.bounds();
        let seen_at = self.arrivals.lock().1.seen_at(version, latest);
        seen_at.is_some_and(|at| earliest.since(at) < period)
    }

    fn bounds(&self) -> (Timestamp, Timestamp) {
        let (own, now, others) = (self.clock.wall(), self.clock.boot(), self.others.lock());
        let shown = |reading: Option<Reading>| reading.map_or(own, |reading| reading.at(now));
        let bounds = (own.min(shown(others.earliest)), own.max(shown(others.latest)));
        #[cfg(test)]
        let bounds = (bounds.0.after(others.skipped), bounds.1.after(others.skipped));
        bounds
    }

    /// Moves the time of keys, but not that of sessions. Returns the total.
    #[cfg(test)]
    pub(super) fn skip(&self, duration: Duration) -> Duration {
        self.arrivals.lock().1 = Arrivals::default();
        let mut others = self.others.lock();
        others.skipped += duration;
        others.skipped
    }
}
