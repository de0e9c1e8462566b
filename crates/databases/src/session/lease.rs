//! The lease of a session: the time in which no other gateway can end that session.
//!
//! **Invariant:** an attempt writes its intent under a lease, and sends its first byte only while that same
//! lease runs. A lease ends before another gateway can end its session.
//!
//! Another gateway ends a session only after it has seen the session's row unchanged for a whole session
//! timeout. The session sends its writes in transactions, called *batches*, and each batch changes that row.
//! The lease counts from when the last acknowledged batch was *sent*, which is before any gateway saw the
//! change, and it is shorter than the timeout by [`MARGIN`]. Both sides measure durations, so their wall
//! clocks need not agree.
//!
//! Each check reads a clock that also counts the time for which the machine was suspended. So a gateway that
//! wakes from a freeze sees that its lease is over before any timer fires, and a late reply can't renew it.
//! Without that, the gateway could send its request after the key was resent, or released and used again.
//!
//! The end of a lease or a session frees no key. The intent stays in the store, so a retry finds an unknown
//! outcome. That also protects the key if the gateway freezes just after the check.

use std::{sync::Arc, time::Duration};

use oncegate_core::{
    domain::{BootInstant, Clock},
    in_process, telemetry,
};
use oncegate_ledger::Lease;
use parking_lot::Mutex;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// One lease of a session. A lease that has lapsed can't be renewed. If the session survives, it gets a new
/// lease.
#[derive(Debug)]
pub(crate) struct SessionLease {
    clock: Clock,
    /// When the lease ends. `None` after it was revoked, or after a renewal came too late.
    until: Mutex<Option<BootInstant>>,
    pub(crate) lost: CancellationToken,
}

/// A lease ends this long before another gateway can end its session. That leaves time to abort the calls
/// that rely on the lease.
pub(crate) const MARGIN: Duration = Duration::from_secs(1);

/// How often the clock is read to notice a lapse. One long timer could fire too late, because timers don't
/// count the time for which the machine is suspended.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

// === impl SessionLease ===

impl SessionLease {
    pub(crate) fn start(
        clock: Clock,
        until: BootInstant,
        on_lapse: impl FnOnce() + Send + 'static,
    ) -> Arc<Self> {
        let lease = Arc::new(Self {
            clock,
            until: Mutex::new(Some(until)),
            lost: CancellationToken::new(),
        });
        let watched = Arc::clone(&lease);
        drop(tokio::spawn(in_process(async move {
            while let Some(left) = watched.left() {
                sleep(left.min(CHECK_INTERVAL)).await;
            }
            if !watched.lost.is_cancelled() {
                on_lapse();
                telemetry::shared::lease_lapsed();
                tracing::warn!("the lease of a session has lapsed, so its calls are aborted");
                watched.revoke();
            }
        })));
        lease
    }

    /// Extends the lease. Returns false if it is over already.
    pub(crate) fn renew(&self, until: BootInstant) -> bool {
        let mut current = self.until.lock();
        debug_assert!(current.is_none_or(|end| end <= until), "a renewal shortens a lease");
        *current = current.filter(|current| self.clock.boot() < *current).map(|_| until);
        current.is_some()
    }

    pub(crate) fn revoke(&self) {
        let mut until = self.until.lock();
        *until = None;
        self.lost.cancel();
    }

    /// Returns the time for which the lease still runs, or `None` if the lease is over.
    pub(crate) fn left(&self) -> Option<Duration> {
        // Both this method and `renew` read the clock under the lock. So once this method has reported that
        // the lease is over, no renewal can succeed.
        let until = self.until.lock();
        debug_assert!(until.is_none() || !self.lost.is_cancelled(), "a lost lease still runs");
        until.map(|until| until.since(self.clock.boot())).filter(|left| !left.is_zero())
    }
}

impl Lease for SessionLease {
    fn is_running(&self) -> bool {
        self.left().is_some()
    }
}
