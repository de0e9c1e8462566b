//! Random pauses, so that many gateways do not retry at the same moment.

use std::time::Duration;

use oncegate_core::domain::jitter;

const MIN_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// How long to wait after this many failures in a row. Doubles each time, and half of it is
/// random.
pub(super) fn backoff(failures: u32) -> Duration {
    let max = MIN_BACKOFF.saturating_mul(1 << failures.min(10)).min(MAX_BACKOFF);
    max / 2 + jitter(max / 2)
}
