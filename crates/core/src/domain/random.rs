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

/// Whether a word looks like a part of a UUID, a ULID, or `3MtwBwLkdIwHu7ix`, but unlike `capture3dsPayment`.
pub fn looks_random(word: &str) -> bool {
    let class = |it: &u8| (it.is_ascii_digit(), it.is_ascii_uppercase());
    let runs = word.as_bytes().chunk_by(|one, other| class(one) == class(other));
    let numbers = runs.clone().filter(|run| run[0].is_ascii_digit()).count();
    let is_hex = word.bytes().all(|it| it.is_ascii_hexdigit());
    let has_letter = word.bytes().any(|it| it.is_ascii_alphabetic());
    word.len() >= 8
        && has_letter
        && (is_hex && numbers > 0 || numbers >= 3 || runs.count() * 2 > word.len() + 2)
}
