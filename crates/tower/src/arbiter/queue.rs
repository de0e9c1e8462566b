//! Measures and logs how long a request waits in the ledger's queue for a key.

use std::{sync::Arc, time::Duration};

use oncegate_core::telemetry::{GaugeGuard, Happened, Transition};
use oncegate_ledger::{LockPlace, Observer};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::KeyedCall;

/// Observes a request until it has the key's lock.
pub(super) struct QueueWait {
    call: Arc<KeyedCall>,
    waits: Mutex<Option<Wait>>,
}

/// A place in the queue.
struct Wait {
    since: Instant,
    place: LockPlace,
    _waiter: GaugeGuard,
}

// === impl QueueWait ===

impl QueueWait {
    pub(super) fn new(call: &Arc<KeyedCall>) -> Arc<Self> {
        Arc::new(Self { call: Arc::clone(call), waits: Mutex::default() })
    }

    pub(super) fn has_queued(&self) -> bool {
        self.waits.lock().is_some()
    }

    /// Ends the wait. Returns its duration and the request's place in the queue, or `None` if the request never
    /// queued.
    pub(super) fn finish(&self) -> Option<(Duration, LockPlace)> {
        self.waits.lock().take().map(|wait| (wait.since.elapsed(), wait.place))
    }
}

impl Observer for QueueWait {
    fn queued(&self, place: &LockPlace) {
        *self.waits.lock() = Some(Wait {
            since: Instant::now(),
            place: place.clone(),
            _waiter: self.call.metrics.waiter(),
        });
        self.call.log(Transition::Created, Some(place), None);
        self.call.remember(Happened::Waited, None);
    }

    fn woken(&self, place: &LockPlace) {
        self.call.log(Transition::WatchFired, Some(place), None);
    }
}

impl std::fmt::Debug for QueueWait {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("QueueWait")
            .field("waits", &self.waits.lock().is_some())
            .finish_non_exhaustive()
    }
}
