//! A number that grows with each attempt of a key.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Grows strictly with each attempt of a key. An upstream that remembers the highest token can
/// refuse the late request of a gateway that was paused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FencingToken(u64);

// === impl FencingToken ===

impl FencingToken {
    pub const fn new(value: u64) -> Self {
        Self(value)
    }

    pub const fn get(self) -> u64 {
        self.0
    }
}

impl fmt::Display for FencingToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
