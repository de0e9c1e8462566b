//! The settings of a ledger in an ensemble.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::Clock;
use oncegate_ledger::{Creation, CurrentRules};

pub use super::section::ensemble::{Auth, Ensemble};
use crate::record_store::{Pace, RecordStore};

#[derive(Clone, Debug)]
pub struct Settings {
    pub ensemble: Ensemble,
    /// How long a `begin` waits for a usable session. An end waits as long as its session lasts.
    pub timeout: Duration,
    /// The name of this process, with a random suffix.
    pub gateway: Arc<str>,
    pub clock: Clock,
    pub sweep: Sweep,
    /// From the setting `create`.
    pub creation: Creation,
    /// Whether `allow` has `zookeeper-version`.
    pub allows_old_servers: bool,
    /// All gateways of a root must agree on them.
    pub key_rules: CurrentRules,
    /// Without a store, completed records stay in the ensemble until they expire.
    pub records: Option<(Arc<dyn RecordStore>, Pace)>,
}

/// How fast the elected gateway deletes expired records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sweep {
    /// From the end of one pass to the beginning of the next, unless many keys are due earlier.
    pub interval: Duration,
    /// How many keys may be read per second.
    pub rate: u32,
}

/// The most keys per second that a pass in the background reads.
pub(crate) const MAX_RATE: u32 = 20_000;

// === impl Sweep ===

impl Default for Sweep {
    fn default() -> Self {
        Self { interval: Duration::from_mins(5), rate: MAX_RATE }
    }
}
