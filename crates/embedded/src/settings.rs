//! The settings of an embedded ledger.

use std::{path::PathBuf, time::Duration};

use oncegate_core::domain::Clock;
use oncegate_ledger::CurrentRules;

#[derive(Clone, Debug)]
pub struct Settings {
    pub durability: Durability,
    /// How long a `begin` or an end waits for the file.
    pub timeout: Duration,
    pub clock: Clock,
    pub sweep: Sweep,
    pub key_rules: CurrentRules,
    /// Whether a missing or empty file becomes a new ledger. Otherwise it is an error.
    pub creates_file: bool,
}

/// What survives the end of the process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Durability {
    /// Everything is stored in this file.
    Fsync { path: PathBuf },
    /// Nothing survives. For demos and tests.
    Memory,
}

/// How fast expired values are deleted: `batch` of them every `pause`, and more while new ones arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sweep {
    /// From the end of one pass to the beginning of the next.
    pub interval: Duration,
    pub batch: usize,
    pub pause: Duration,
}

// === impl Settings ===

impl Settings {
    /// Stores everything in the file at `path`, and creates it if it is missing.
    pub fn file(path: impl Into<PathBuf>) -> Self {
        Self::new(Durability::Fsync { path: path.into() })
    }

    /// Stores everything in memory, for demos and tests.
    pub fn memory() -> Self {
        Self::new(Durability::Memory)
    }

    pub(super) fn new(durability: Durability) -> Self {
        Self {
            durability,
            timeout: Duration::from_secs(5),
            clock: Clock::system(),
            sweep: Sweep::default(),
            key_rules: CurrentRules::default(),
            creates_file: true,
        }
    }
}

// === impl Sweep ===

impl Default for Sweep {
    /// Deletes about 10,000 values per second while any have expired.
    fn default() -> Self {
        Self { interval: Duration::from_mins(1), batch: 512, pause: Duration::from_millis(50) }
    }
}
