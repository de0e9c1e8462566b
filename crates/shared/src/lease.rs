//! For how long no other gateway can end a session.

use std::{sync::Arc, time::Duration};

use oncegate_core::{
    domain::{BootInstant, Clock},
    in_process, telemetry,
};
use oncegate_ledger::Lease;
use parking_lot::Mutex;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

const TARGET: &str = "oncegate::ledger::shared::lease";

/// Once it has lapsed, it never runs again. The session then gets another.
#[derive(Debug)]
pub(super) struct SessionLease {
    clock: Clock,
    /// `None` once it is over.
    until: Mutex<Option<BootInstant>>,
    pub(super) lost: CancellationToken,
}

/// A lease ends this much before its session can, so that its calls are aborted by then.
pub(super) const MARGIN: Duration = Duration::from_secs(1);

/// Timers don't count the time of a suspended machine, so the clock is read this often.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

// === impl SessionLease ===

impl SessionLease {
    pub(super) fn start(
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
                tracing::warn!(
                    target: TARGET,
                    "the lease of a session has lapsed, so its calls are aborted"
                );
                watched.revoke();
            }
        })));
        lease
    }

    /// Fails if it is over.
    pub(super) fn renew(&self, until: BootInstant) -> bool {
        let mut current = self.until.lock();
        *current = current.filter(|current| self.clock.boot() < *current).map(|_| until);
        current.is_some()
    }

    pub(super) fn revoke(&self) {
        let mut until = self.until.lock();
        *until = None;
        self.lost.cancel();
    }

    /// `None` once it is over.
    pub(super) fn left(&self) -> Option<Duration> {
        // The clock is read under the lock, so no renewal follows a `None`.
        let until = self.until.lock();
        until.map(|until| until.since(self.clock.boot())).filter(|left| !left.is_zero())
    }
}

impl Lease for SessionLease {
    fn is_running(&self) -> bool {
        self.left().is_some()
    }
}
