//! Metrics of the record store. They exist only with `ledger.records`.

use std::time::Duration;

use metrics::{counter, gauge, histogram};

use super::names;

/// The kinds of requests to the record store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Finds the answer of one key.
    Look,
    Copy,
    /// Stores or finds a large body.
    Body,
    /// Asks whether copies are still there.
    Verify,
    /// Creates room for another day.
    Partition,
    /// Deletes expired records.
    Expire,
    /// Reserves the store for a deployment.
    Claim,
}

/// The result of a look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Look {
    Hit,
    Miss,
    /// No server has all records that have left ZooKeeper.
    Behind,
    Failed,
}

/// Records how long a request took, whatever its result.
pub fn took(operation: Operation, duration: Duration) {
    histogram!(names::RECORDS_DURATION, "operation" => operation.label())
        .record(duration.as_secs_f64());
}

/// Counts a look.
pub fn looked(result: Look) {
    counter!(names::RECORDS_LOOKS, "result" => result.label()).increment(1);
}

/// Records how many completed records are in ZooKeeper, how many may be there, and for how long the
/// oldest has been there.
pub fn waiting(records: u32, max: u32, oldest: Duration) {
    gauge!(names::RECORDS_WAITING).set(f64::from(records));
    gauge!(names::RECORDS_MAX_WAITING).set(f64::from(max));
    gauge!(names::RECORDS_OLDEST).set(oldest.as_secs_f64());
}

/// Counts records that left ZooKeeper.
pub fn moved(records: u64) {
    counter!(names::RECORDS_MOVED).increment(records);
}

/// Counts records whose copy was lost, or could not be proved.
pub fn copied_again(records: u64) {
    counter!(names::RECORDS_COPIED_AGAIN).increment(records);
}

/// Starts counters at zero, so that alerts see their first event.
pub fn register() {
    for result in [Look::Hit, Look::Miss, Look::Behind, Look::Failed] {
        counter!(names::RECORDS_LOOKS, "result" => result.label()).absolute(0);
    }
    counter!(names::RECORDS_MOVED).absolute(0);
    counter!(names::RECORDS_COPIED_AGAIN).absolute(0);
}

// === impl Operation ===

impl Operation {
    const fn label(self) -> &'static str {
        match self {
            Self::Look => "look",
            Self::Copy => "copy",
            Self::Body => "body",
            Self::Verify => "verify",
            Self::Partition => "partition",
            Self::Expire => "expire",
            Self::Claim => "claim",
        }
    }
}

// === impl Look ===

impl Look {
    const fn label(self) -> &'static str {
        match self {
            Self::Hit => "hit",
            Self::Miss => "miss",
            Self::Behind => "behind",
            Self::Failed => "failed",
        }
    }
}
