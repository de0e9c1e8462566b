//! Lets a retention count from the write, even if the store hangs before it makes the write.
//!
//! A key must not expire early because its write was slow. A value gets its time stamp, or *stamp*, before it
//! is sent to the store, and its retention counts from that stamp. If the store hangs for longer than the
//! retention, the value has expired when it appears, and a retry would run again. The risk is greatest for
//! requests without a key (`keyless`), whose retention is a short *window*. The following rules prevent that,
//! within the limits that the constants below set.
//!
//! If the store acknowledges a write late, the gateway that wrote it [renews](renew) the stamp with a second
//! write. Until then, or if that gateway dies first, other gateways count the retention from the time at which
//! they saw the value appear. [`Arrivals`] records those times.
//!
//! A gateway that has just started has not seen the existing values appear, so it must assume that each recent
//! one was written late. That would lengthen the windows of `keyless` at each start. So except in the embedded
//! ledger, the gateway that stores the response to a request without a key [confirms](confirm) the stamp with a
//! second write, and a new gateway trusts a confirmed stamp.
//!
//! The second write has one more use. If the first write was so slow that the client got an error in place of
//! the response, the client may retry after the window has ended. So the second write also makes the ledger
//! [keep the response longer](kept_if_refused).

use std::{collections::VecDeque, time::Duration};

use oncegate_core::domain::{Intent, KeyId, Record, Retention, Timestamp};

use super::{end::Ending, expiry};
use crate::codec::Stored;

/// The retention of a response or of an unknown outcome: when it starts, and how long it lasts.
#[derive(Clone, Copy, Debug)]
pub struct Term {
    start: Timestamp,
    length: Duration,
    is_confirmed: bool,
}

/// Remembers when this gateway first saw each version of the store. All keys share one growing sequence of
/// versions, so the version of a value shows the latest time at which the value can have appeared.
#[derive(Debug, Default)]
pub struct Arrivals {
    ticks: VecDeque<Tick>,
    /// When the store first acknowledged a write of this gateway, and `NEVER` until then. The ticks can't date
    /// a value that was there before. It may have been written only just before this time, so its retention
    /// can count from here instead of from its stamp. With `None`, it always counts from the stamp.
    joined_at: Option<Timestamp>,
}

#[derive(Clone, Copy, Debug)]
struct Tick {
    version: u64,
    at: Timestamp,
}

/// A write is late if its acknowledgement takes longer than its retention divided by this number, or longer
/// than [`MAX_DELAY`]. So with a long retention, a store that is merely slow causes no second write.
const PART: u32 = 20;
const MAX_DELAY: Duration = Duration::from_secs(10);

/// A value counts as late only if it was first seen more than this long after its stamp. An idle gateway sees
/// new versions only with each heartbeat, so a shorter delay proves nothing.
const MAX_UNSEEN: Duration = Duration::from_secs(2);

/// A new gateway assumes that a write was at most this late. Without a limit, each start would revive all
/// expired values that the sweeper has not deleted yet.
const MAX_DOUBT: Duration = Duration::from_mins(5);

/// [`Arrivals`] keeps at most two samples, called ticks, for each period of this length.
const TICK: Duration = Duration::from_secs(1);

/// The ticks must cover [`REMEMBERED`], which is the longest window of `keyless`. At two ticks per second, that
/// takes 7,200 of them.
const MAX_TICKS: usize = 8192;
const REMEMBERED: Duration = Duration::from_hours(1);

/// Replies of the store can overtake each other, so a version that is lower than the last one is ignored at
/// first. If the last version was seen at least this long ago, a lower one means that the store was restored to
/// an earlier state.
const MAX_DISORDER: Duration = Duration::from_mins(1);

/// The minimum retention of a response whose client has got an error in place of it.
///
/// The error says that the outcome is unknown. So duplicates of a request without a key are kept from running
/// for as long as after an unknown outcome, but for no longer than the longest window of `keyless`. For a
/// request with a key, the result is zero, so the normal retention applies.
pub fn kept_if_refused(key: &KeyId, intent: &Intent) -> Duration {
    if key.is_keyless() { longest_window(intent.retention) } else { Duration::ZERO }
}

/// Returns what [`kept_if_refused`] gives a request without a key, on a route with this retention.
pub fn longest_window(Retention { completed, unknown }: Retention) -> Duration {
    unknown.map_or(REMEMBERED, |unknown| unknown.min(REMEMBERED)).max(completed)
}

/// Raises the retention in `intent` to that of `kept_if_refused`. Call this when the client has got an error,
/// but its attempt goes on and may still store a response.
pub fn note_refusal(key: &KeyId, intent: &mut Intent) {
    intent.retention.completed = intent.retention.completed.max(kept_if_refused(key, intent));
}

/// Restarts the retention of a response or of an unknown outcome at the time `now`. For a response, it also
/// raises the retention to `at_least`.
pub fn renew(stored: &mut Stored, now: Timestamp, at_least: Duration) {
    match stored {
        Stored::Completed(record) => {
            expiry::restamp(record, now);
            prolong(record, at_least);
        }
        Stored::Intent { ended_at, .. } => *ended_at = ended_at.map(|at| at.max(now)),
    }
}

/// Whether this end gets a second write, which confirms its stamp.
pub fn needs_confirmation(key: &KeyId, ending: &Ending) -> bool {
    key.is_keyless() && matches!(ending, Ending::Complete(_))
}

/// Prepares a record for the second write, which confirms its stamp. The store has acknowledged the first
/// write by `now`. If that was late, or more than `MAX_UNSEEN` after the stamp, the retention restarts.
///
/// If the first write was in time, the stamp stays, so that the first response and its replays name the same
/// expiry.
pub fn confirm(record: &mut Record, now: Timestamp, at_least: Duration) {
    let is_stale = |term: Term| term.is_late(now) || now.since(term.start) > MAX_UNSEEN;
    if Term::of_record(record).is_some_and(is_stale) {
        expiry::restamp(record, now);
    }
    prolong(record, at_least);
}

fn prolong(record: &mut Record, at_least: Duration) {
    record.expires_at = record.expires_at.max(record.completed_at.after(at_least));
}

// === impl Term ===

impl Term {
    /// `None` for an intent that has not ended or never expires, and for a record for which `of_record` returns
    /// `None`.
    pub fn of(stored: &Stored) -> Option<Self> {
        match stored {
            Stored::Completed(record) => Self::of_record(record),
            Stored::Intent { intent, ended_at } => Self::of_unknown(intent, (*ended_at)?),
        }
    }

    /// Returns the term of what an attempt stores when it ends at the time `now`. `None` if it frees the key,
    /// or if the unknown key never expires.
    pub fn of_ending(ending: &Ending, now: Timestamp) -> Option<Self> {
        match ending {
            Ending::Complete(record) => Self::of_record(record),
            Ending::Abandon(intent) => Self::of_unknown(intent, now),
            Ending::Free => None,
        }
    }

    /// Returns the term of a record, or `None` if a late write must not move its expiry. That applies to two
    /// kinds of record. One with a retention of zero, such as the marker of a released key, must stay expired.
    /// One whose response was erased has been written again with its old stamp, so it would look like a late
    /// write, and the erasure would restart its retention.
    pub fn of_record(record: &Record) -> Option<Self> {
        let (start, length) = (record.completed_at, record.expires_at.since(record.completed_at));
        (!length.is_zero() && !record.response.is_erased()).then_some(Self::new(start, length))
    }

    fn of_unknown(intent: &Intent, start: Timestamp) -> Option<Self> {
        intent.retention.unknown.map(|length| Self::new(start, length))
    }

    fn new(start: Timestamp, length: Duration) -> Self {
        Self { start, length, is_confirmed: false }
    }

    /// Notes whether the writer has confirmed the stamp.
    #[must_use]
    pub fn confirmed(self, is_confirmed: bool) -> Self {
        Self { is_confirmed, ..self }
    }

    /// Starts the term at `stamp`, the store's own time of the write, if that is later than the current start.
    #[must_use]
    pub fn written_at(self, stamp: Timestamp) -> Self {
        Self { start: expiry::retention_start(stamp, self.start), ..self }
    }

    /// Whether a write that is acknowledged at the time `now` must be [renewed](renew), because it is late or
    /// because its retention is shorter than `at_least`.
    pub fn needs_renewal(self, now: Timestamp, at_least: Duration) -> bool {
        self.is_late(now) || self.length < at_least
    }

    /// Whether a write that is acknowledged `now` needs a new stamp.
    pub fn is_late(self, now: Timestamp) -> bool {
        now.since(self.start) > MAX_DELAY.min(self.length / PART)
    }
}

// === impl Arrivals ===

impl Arrivals {
    /// Creates the arrivals of a new gateway. The gateway assumes that values with recent stamps were written
    /// late, because the store may have hung until just now.
    pub fn joining() -> Self {
        Self { ticks: VecDeque::new(), joined_at: Some(expiry::NEVER) }
    }

    /// Notes that the store has acknowledged a write with this version.
    pub fn observe(&mut self, version: u64, now: Timestamp) {
        self.joined_at = self.joined_at.map(|at| at.min(now));
        let ticks = &mut self.ticks;
        if let Some(last) = ticks.back().filter(|last| last.version > version) {
            if now.since(last.at) < MAX_DISORDER {
                return;
            }
            ticks.clear();
        }
        // If ticks lie in the future, the clock was set back. Drop them, so that the ticks stay in order.
        while ticks.back().is_some_and(|last| last.at > now) {
            ticks.pop_back();
        }
        if ticks.iter().nth_back(1).is_some_and(|before| now.since(before.at) < TICK) {
            ticks.pop_back();
        } else if ticks.len() == MAX_TICKS {
            ticks.pop_front();
        }
        ticks.push_back(Tick { version, at: now });
    }

    /// Returns a later expiry for the value with this version, if the value may have been written long after
    /// its stamp. The retention then counts from when this gateway saw it. `None` means that the stored expiry
    /// applies.
    pub fn late_expiry(&self, term: Term, version: u64, now: Timestamp) -> Option<Timestamp> {
        if term.length > REMEMBERED {
            return None;
        }
        let doubted_until = self.joined_at.filter(|_| !term.is_confirmed);
        let at_join = || Some(doubted_until?.min(now).min(term.start.after(MAX_DOUBT)));
        let seen_at = self.seen_at(version, now).or_else(at_join)?;
        (seen_at.since(term.start) > MAX_UNSEEN).then(|| seen_at.after(term.length))
    }

    /// Returns the time at which this gateway first knew that `version` existed, or `now` if it has not seen
    /// the version before. Returns `None` if there are no ticks, or if the version is not newer than the first
    /// tick.
    pub fn seen_at(&self, version: u64, now: Timestamp) -> Option<Timestamp> {
        if version <= self.ticks.front()?.version {
            return None;
        }
        let first = self.ticks.get(self.ticks.partition_point(|tick| tick.version < version));
        Some(first.map_or(now, |tick| tick.at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Timestamp {
        Timestamp::from_millis(seconds * 1000)
    }

    /// The second in which a window of 30 seconds ends, if it ends late.
    fn expiry(seen: &[(u64, u64)], version: u64, stamp: u64) -> Option<u64> {
        let mut arrivals = Arrivals::joining();
        for (version, second) in seen {
            arrivals.observe(*version, at(*second));
        }
        let term = Term::new(at(stamp), Duration::from_secs(30));
        arrivals.late_expiry(term, version, at(1000)).map(|end| end.as_millis() / 1000)
    }

    #[test]
    fn only_a_value_that_appears_long_after_its_stamp_expires_later() {
        let seen = [(10, 100), (20, 101), (30, 102), (40, 137)];
        assert_eq!(expiry(&seen, 30, 101), None);
        assert_eq!(expiry(&seen, 31, 102), Some(167));
        assert_eq!(expiry(&seen, 41, 137), Some(1030));
    }

    #[test]
    fn a_new_gateway_counts_a_recent_value_from_when_it_joined() {
        let seen = [(10, 500), (20, 501), (30, 600)];
        assert_eq!(expiry(&seen, 5, 450), Some(530));
        assert_eq!(expiry(&seen, 5, 100), Some(430));
        assert_eq!(expiry(&[], 5, 950), Some(1030));
    }

    #[test]
    fn a_confirmed_stamp_is_only_doubted_if_its_value_was_seen_to_come_late() {
        let mut arrivals = Arrivals::joining();
        arrivals.observe(10, at(500));
        arrivals.observe(20, at(501));
        let term = Term::new(at(450), Duration::from_secs(30)).confirmed(true);
        assert_eq!(arrivals.late_expiry(term, 5, at(502)), None);
        assert_eq!(arrivals.late_expiry(term, 15, at(502)), Some(at(531)));
    }

    #[test]
    fn a_late_reply_a_corrected_clock_or_a_restore_prolongs_nothing() {
        assert_eq!(expiry(&[(10, 100), (30, 101), (20, 110), (40, 111)], 30, 101), None);
        assert_eq!(expiry(&[(10, 100), (20, 900), (30, 102), (40, 103), (50, 200)], 40, 103), None);
        let restored = [(10, 100), (90, 101), (20, 200), (30, 201), (40, 240)];
        assert_eq!((expiry(&restored, 30, 201), expiry(&restored, 31, 201)), (None, Some(270)));
    }

    #[test]
    fn a_busy_gateway_remembers_the_longest_window_and_little_more() {
        let mut arrivals = Arrivals::default();
        for half in 0..20_000 {
            arrivals.observe(half, Timestamp::from_millis(half * 500));
        }
        assert_eq!(arrivals.ticks.len(), MAX_TICKS);
        assert!(at(10_000).since(arrivals.ticks[0].at) > REMEMBERED);
    }

    #[test]
    fn a_write_is_late_after_a_twentieth_of_its_retention_or_after_ten_seconds() {
        for (retention, limit) in [(60, 3), (86_400, 10)] {
            let term = Term::new(at(100), Duration::from_secs(retention));
            assert!(!term.is_late(at(100 + limit)), "{retention}");
            assert!(term.is_late(at(101 + limit)), "{retention}");
        }
    }

    #[test]
    fn a_value_that_appears_within_two_seconds_is_not_late() {
        let seen = [(10, 100), (20, 110)];
        assert_eq!(expiry(&seen, 20, 108), None);
        assert_eq!(expiry(&seen, 20, 107), Some(140));
    }

    #[test]
    fn a_start_prolongs_no_retention_of_more_than_an_hour() {
        let expiry = |seconds| {
            let term = Term::new(at(100), Duration::from_secs(seconds));
            Arrivals::joining().late_expiry(term, 1, at(200))
        };
        assert_eq!(expiry(3600), Some(at(3800)));
        assert_eq!(expiry(3601), None);
    }

    #[test]
    fn a_late_value_is_recognized_although_its_version_was_seen_before_a_restore() {
        let before = (10..100).map(|version| (version, version));
        let seen: Vec<_> = before.chain([(20, 200), (30, 240)]).collect();
        assert_eq!(expiry(&seen, 30, 200), Some(270));
    }

    #[test]
    fn a_late_value_is_remembered_however_many_writes_follow_within_its_window() {
        let mut arrivals = Arrivals::default();
        arrivals.observe(1, at(0));
        arrivals.observe(2, at(100));

        for version in 3..20_000 {
            arrivals.observe(version, at(100).after(Duration::from_millis(version)));
        }

        let term = Term::new(at(0), Duration::from_secs(30));
        assert_eq!(arrivals.late_expiry(term, 2, at(120)), Some(at(130)));
        assert!(arrivals.ticks.len() <= MAX_TICKS);
    }

    #[test]
    fn a_late_value_is_remembered_for_the_longest_window_by_a_busy_gateway_and_by_an_idle_one() {
        let term = Term::new(at(0), Duration::from_hours(1));
        for is_busy in [true, false] {
            let mut arrivals = Arrivals::default();
            arrivals.observe(1, at(0));
            arrivals.observe(2, at(100));

            for tenth in 1..36_000 {
                let version = if is_busy { 2 + tenth } else { 2 };
                arrivals.observe(version, at(100).after(Duration::from_millis(100 * tenth)));
            }

            assert_eq!(arrivals.late_expiry(term, 2, at(3699)), Some(at(3700)), "busy: {is_busy}");
        }
    }

    #[test]
    fn a_refused_response_is_kept_like_an_unknown_key_but_between_its_window_and_an_hour() {
        let cases = [(Some(10), 30), (Some(600), 600), (Some(86_400), 3600), (None, 3600)];
        for (unknown, kept) in cases {
            let completed = Duration::from_secs(30);
            let retention = Retention { completed, unknown: unknown.map(Duration::from_secs) };
            assert_eq!(longest_window(retention).as_secs(), kept, "{unknown:?}");
        }
    }
}
