//! Decides whether a session is leased, paused or to be given up.
//!
//! The end of a lease is not the end of the session. Until the servers acknowledge writes again, the
//! session is *paused*: nothing new begins in it. If it has survived, it gets another lease.

use std::time::Duration;

use oncegate_core::domain::{BootInstant, Clock};
use parking_lot::{Mutex, MutexGuard};
use tokio_util::sync::CancellationToken;

use super::lease::{Beats, Terms};

/// What the gateway knows about the life of one session.
#[derive(Debug)]
pub(super) struct Standing {
    beats: Beats,
    /// The newest lease. It is cancelled when it ends, and never runs again.
    lease: CancellationToken,
    /// Cancelled when the session is lost. Each lease is a child of this token, and so ends with it.
    lost: CancellationToken,
    /// When the newest acknowledged write was sent.
    confirmed: BootInstant,
    disconnected: Option<BootInstant>,
    /// When the first write without a lease was acknowledged. `None` again with the next lease.
    trying_since: Option<BootInstant>,
    /// Whether the session gets no lease, because the servers have not accepted the key rules of a reload.
    is_outdated: bool,
}

/// The standing of one session, which that session shares with the task that gets the replies to its writes.
#[derive(Debug)]
pub(super) struct SharedStanding {
    standing: Mutex<Standing>,
    clock: Clock,
}

// === impl SharedStanding ===

impl SharedStanding {
    pub(super) fn new(standing: Standing, clock: Clock) -> Self {
        Self { standing: Mutex::new(standing), clock }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Standing> {
        self.standing.lock()
    }

    pub(super) fn now(&self) -> BootInstant {
        self.clock.boot()
    }

    pub(super) fn lease_left(&self) -> Duration {
        // Reads the clock under the mutex, like `record_write`. So once this has returned zero, a write that
        // is recorded later sees that the lease has ended, and can't extend it.
        let standing = self.lock();
        standing.lease_left(self.now())
    }

    /// Records that the servers have just acknowledged a write, which was not sent before `sent`.
    pub(super) fn record_write(&self, sent: BootInstant) {
        let mut standing = self.lock();
        standing.acknowledged(sent, self.now());
    }
}

// === impl Standing ===

impl Standing {
    /// The session was requested at `requested_at`, and is open `now`. Its first lease begins with a
    /// [`review`](Self::review).
    pub(super) fn new(
        terms: Terms,
        requested_at: BootInstant,
        now: BootInstant,
        lost: CancellationToken,
    ) -> Self {
        let lease = lost.child_token();
        lease.cancel();
        let beats = Beats::new(terms, requested_at);
        Self {
            beats,
            lease,
            lost,
            confirmed: now,
            disconnected: None,
            trying_since: None,
            is_outdated: false,
        }
    }

    pub(super) fn lease(&self) -> CancellationToken {
        self.lease.clone()
    }

    /// Zero while the session is paused.
    pub(super) fn lease_left(&self, now: BootInstant) -> Duration {
        debug_assert!(
            self.lease.is_cancelled() || !self.is_outdated,
            "a session has a lease, although its key rules are outdated"
        );
        if self.lease.is_cancelled() { Duration::ZERO } else { self.beats.lease_until().since(now) }
    }

    /// Ends a lease that is over, or begins one.
    pub(super) fn review(&mut self, now: BootInstant) {
        debug_assert!(
            self.beats.lease_until() <= self.give_up_at(),
            "a lease outlasts its session"
        );
        if now >= self.beats.lease_until() {
            self.lease.cancel();
        } else if self.lease.is_cancelled() && !self.is_outdated() && self.is_long_enough(now) {
            (self.lease, self.trying_since) = (self.lost.child_token(), None);
        }
    }

    /// Whether a lease that begins `now` is long enough not to lapse during its first calls. At first, it
    /// must be as long as the shortest lease in normal operation, which slow servers never allow. So once a
    /// write from after `trying_since` counts, and there is still no lease, a shorter lease is enough,
    /// provided that it will be renewed in time.
    fn is_long_enough(&self, now: BootInstant) -> bool {
        let has_tried = self.trying_since.is_some_and(|since| self.beats.is_renewed_since(since));
        self.beats.lease_until().since(now) >= self.shortest_lease()
            || has_tried && self.beats.will_last(now)
    }

    /// Whether the servers have acknowledged writes for a whole session timeout, and none began a lease.
    pub(super) fn has_tried_in_vain(&self, now: BootInstant) -> bool {
        self.trying_since.is_some_and(|since| now.since(since) >= self.beats.terms().timeout)
    }

    /// How long the last writes took, if that is slow and the session is still connected.
    pub(super) fn slow_delay(&self) -> Option<Duration> {
        let delay = self.beats.delay();
        (self.disconnected.is_none() && self.beats.terms().is_slow(delay)).then_some(delay)
    }

    pub(super) fn acknowledged(&mut self, sent: BootInstant, now: BootInstant) {
        // A late reply must not revive the lease, because an attempt may have seen its end and relies on
        // that.
        if now >= self.beats.lease_until() {
            self.lease.cancel();
        }
        let before = self.beats.lease_until();
        self.beats.acknowledged(sent, now);
        debug_assert!(before <= self.beats.lease_until(), "an acknowledged write shortens a lease");
        debug_assert!(
            self.beats.lease_until().since(now) < self.beats.terms().timeout,
            "a lease is as long as the timeout of its session"
        );
        if self.trying_since.is_none() && self.lease.is_cancelled() {
            self.trying_since = Some(now);
        }
        self.confirmed = self.confirmed.max(sent);
    }

    pub(super) fn set_connected(&mut self, is_connected: bool, now: BootInstant) {
        self.disconnected = if is_connected { None } else { self.disconnected.or(Some(now)) };
    }

    /// When the gateway gives the session up: a whole session timeout after the connection was lost.
    ///
    /// A connection can stay open although no write is acknowledged, and a frozen process notices nothing. So
    /// the connection also counts as lost two thirds of the timeout after the newest acknowledged write was
    /// sent. The Java client uses the same fraction.
    pub(super) fn give_up_at(&self) -> BootInstant {
        let timeout = self.beats.terms().timeout;
        let silent = self.confirmed.after(timeout * 2 / 3);
        self.disconnected.map_or(silent, |at| at.max(self.confirmed).min(silent)).after(timeout)
    }

    /// See [`Beats::limit_timeout`].
    pub(super) fn limit_timeout(&mut self, timeout: Duration) -> bool {
        self.beats.limit_timeout(timeout)
    }

    /// Ends the lease, and grants no other.
    pub(super) fn outdate(&mut self) {
        self.is_outdated = true;
        self.lease.cancel();
    }

    /// Undoes [`outdate`](Self::outdate). The next review can begin a lease.
    pub(super) fn confirm(&mut self) {
        self.is_outdated = false;
    }

    /// Whether the session gets no other lease: either `outdate` was called, or a server has made the
    /// session timeout too short for a lease.
    pub(super) fn is_outdated(&self) -> bool {
        self.is_outdated || self.shortest_lease().is_zero()
    }

    fn shortest_lease(&self) -> Duration {
        self.beats.terms().shortest_lease()
    }
}
