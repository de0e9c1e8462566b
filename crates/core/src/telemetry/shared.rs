//! Metrics of a ledger in PostgreSQL, Redis or etcd. They exist only with such a ledger.

use std::time::Duration;

use metrics::{counter, gauge, histogram};

use super::names;

/// How a batch ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchResult {
    Applied,
    /// The server or a guard was not as expected, so nothing changed.
    Refused,
    /// There was an error, or no reply in time.
    Failed,
}

/// Counts a batch. An idle session's batch has no keys.
pub fn batch(keys: usize, took: Duration, result: BatchResult) {
    counter!(names::STORE_BATCHES, "result" => result.label()).increment(1);
    histogram!(names::STORE_BATCH_DURATION).record(took);
    if result == BatchResult::Applied {
        counter!(names::STORE_BATCH_KEYS).increment(keys as u64);
    }
}

/// Counts a session that was opened.
pub fn session_opened() {
    counter!(names::STORE_SESSIONS_OPENED).increment(1);
}

/// Counts a session whose lease ran out.
pub fn lease_lapsed() {
    counter!(names::STORE_LEASES_LAPSED).increment(1);
}

/// Records how many sessions of this gateway can take keys.
pub fn sessions(usable: usize) {
    gauge!(names::STORE_SESSIONS).set(u32::try_from(usable).unwrap_or(u32::MAX));
}

/// Records whether the gateway waits for a roll call to end.
pub fn roll_call(is_open: bool) {
    gauge!(names::STORE_ROLL_CALL).set(f64::from(is_open));
}

/// Records the size of the store, and the size at which it refuses new keys.
#[expect(clippy::cast_precision_loss, reason = "a gauge is a double, exact up to 2^53 bytes")]
pub fn size(bytes: u64, capacity: Option<u64>) {
    gauge!(names::STORE_SIZE).set(bytes as f64);
    // A limit can be lifted while the gateway runs, and a series can't be removed.
    gauge!(names::STORE_CAPACITY).set(capacity.map_or(f64::INFINITY, |bytes| bytes as f64));
}

/// Records how far the clocks of the gateways and the store are apart.
pub fn clock_spread(spread: Duration) {
    gauge!(names::STORE_CLOCK_SPREAD).set(spread);
}

/// Counts expired keys that were deleted.
pub fn swept(keys: usize) {
    counter!(names::STORE_SWEPT).increment(keys as u64);
}

/// Records the size of the server's file, and the size at which it refuses all writes.
#[expect(clippy::cast_precision_loss, reason = "a gauge is a double, exact up to 2^53 bytes")]
pub fn file(bytes: u64, quota: Option<u64>) {
    gauge!(names::STORE_FILE_SIZE).set(bytes as f64);
    gauge!(names::STORE_FILE_QUOTA).set(quota.map_or(f64::INFINITY, |bytes| bytes as f64));
}

/// Counts keys that were written back, and records the span in which they were lost.
pub fn restored(keys: u64, span: Duration) {
    counter!(names::STORE_RESTORED_KEYS).increment(keys);
    gauge!(names::STORE_RESTORED_SPAN).set(span);
}

/// Counts a key that may have run twice.
pub fn conflict() {
    counter!(names::STORE_CONFLICTS).increment(1);
}

/// Counts a gateway that a roll call went on without.
pub fn gateway_skipped() {
    counter!(names::STORE_SKIPPED).increment(1);
}

/// Records which servers all take writes, instead of those `before`.
pub fn primaries(before: Option<String>, now: Option<String>) {
    for (servers, value) in [(before, 0), (now, 1)] {
        if let Some(servers) = servers {
            gauge!(names::STORE_PRIMARIES, "servers" => servers).set(value);
        }
    }
}

/// Starts the series at zero, so that alerts see their first event.
pub fn register() {
    super::loss::ledger_stopped(false);
    super::ensemble::rule_conflicts(0);
    for result in [BatchResult::Applied, BatchResult::Refused, BatchResult::Failed] {
        counter!(names::STORE_BATCHES, "result" => result.label()).absolute(0);
    }
    for name in [
        names::STORE_BATCH_KEYS,
        names::STORE_SESSIONS_OPENED,
        names::STORE_LEASES_LAPSED,
        names::STORE_SWEPT,
        names::STORE_RESTORED_KEYS,
        names::STORE_CONFLICTS,
        names::STORE_SKIPPED,
    ] {
        counter!(name).absolute(0);
    }
    sessions(0);
    roll_call(false);
    gauge!(names::STORE_RESTORED_SPAN).set(0);
    primaries(Some(String::new()), None);
}

// === impl BatchResult ===

impl BatchResult {
    const fn label(self) -> &'static str {
        match self {
            Self::Applied => "applied",
            Self::Refused => "refused",
            Self::Failed => "failed",
        }
    }
}
