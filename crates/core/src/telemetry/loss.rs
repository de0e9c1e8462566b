//! Metrics that show when a ledger has lost keys.

use std::time::Duration;

use metrics::gauge;

use super::names;
use crate::domain::Timestamp;

/// Records when the ledger was created.
pub fn ledger_created(at: Timestamp) {
    gauge!(names::LEDGER_CREATED).set(Duration::from_millis(at.as_millis()).as_secs_f64());
}

/// Records whether the ledger waits for an operator to accept a loss.
pub fn ledger_stopped(is_stopped: bool) {
    gauge!(names::LEDGER_STOPPED).set(f64::from(is_stopped));
}
