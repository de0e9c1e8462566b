//! Random pauses, so that many gateways do not do the same at the same moment.

use std::time::Duration;

/// A random duration of up to `max`.
pub fn jitter(max: Duration) -> Duration {
    let (random, _) = uuid::Uuid::new_v4().as_u64_pair();
    max.mul_f64(f64::from(u32::try_from(random >> 32).unwrap_or_default()) / f64::from(u32::MAX))
}
