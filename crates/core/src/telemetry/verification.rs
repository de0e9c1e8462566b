//! Counts the checks of one verifier.

use metrics::{Counter, counter};

use super::names;

/// A counter for each result.
pub struct Verifications {
    pub accepted: Counter,
    pub invalid: Counter,
    pub forbidden: Counter,
    pub unavailable: Counter,
}

// === impl Verifications ===

impl Verifications {
    pub fn new(verifier: &str) -> Self {
        let of = |result| {
            let name = verifier.to_owned();
            counter!(names::VERIFICATIONS, "verifier" => name, "result" => result)
        };
        Self {
            accepted: of("accepted"),
            invalid: of("invalid"),
            forbidden: of("forbidden"),
            unavailable: of("unavailable"),
        }
    }
}
