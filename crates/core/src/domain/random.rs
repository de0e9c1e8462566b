//! Random ids and pauses, from one source that a simulation can seed.

use std::time::Duration;

use uuid::Uuid;

/// A random id. Don't use it for a salt or a secret, because a simulation repeats it.
#[inline]
pub fn random_id() -> Uuid {
    #[cfg(any(test, feature = "testing"))]
    if let Some(id) = crate::simulation::seeded_id() {
        return id;
    }
    Uuid::new_v4()
}

/// A random duration of up to `max`, so that many gateways do not do the same at the same moment.
pub fn jitter(max: Duration) -> Duration {
    let (random, _) = random_id().as_u64_pair();
    max.mul_f64(f64::from(u32::try_from(random >> 32).unwrap_or_default()) / f64::from(u32::MAX))
}
