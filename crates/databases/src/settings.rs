//! The settings of a ledger in PostgreSQL, Redis or etcd.

use std::{sync::Arc, time::Duration};

use oncegate_core::{
    domain::Clock,
    section,
    settings::{
        Field, Measure, Shape, Words,
        forms::{HOUR, SECOND},
    },
    words,
};
use oncegate_ledger::{CurrentRules, section::Common};

use super::store::Driver;

/// Everything that opens a ledger.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) driver: Arc<dyn Driver>,
    pub options: Options,
    /// How long a request waits until the ledger is available.
    pub timeout: Duration,
    /// The gateway's id with its random suffix.
    pub gateway: Arc<str>,
    pub clock: Clock,
    pub(crate) key_rules: CurrentRules,
    /// Whether the API of every protected route notices a second run by its receipt.
    pub(crate) has_receipts: bool,
    /// How long gateways have to arrive at a new server. Only tests change it from [`ROLL_CALL`].
    pub(crate) roll_call: Duration,
}

section! {
    fn read(section, write_back: usize);

    /// The settings that the sections of all three stores have.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub struct Options {
        /// At least one.
        pub sessions: usize = SESSIONS,
        /// At least [`MIN_SESSION_TIMEOUT`].
        pub session_timeout: Duration = SESSION_TIMEOUT,
        pub after_restart: AfterRestart = AFTER_RESTART,
        /// The bytes for changes that a failover could lose. With 0, any loss stops the ledger.
        pub write_back: usize => Some(write_back),
    }
}

/// Whether a gateway that stays silent after a failover blocks the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterRestart {
    /// It does, because the new server may lack its writes.
    Verify,
    /// It does not, because failovers lose nothing, or the operator takes that risk.
    Trust,
}

words!(AfterRestart { Verify = "verify", Trust = "trust" });

pub(super) const SESSIONS: Field = Field::default(
    "sessions",
    "2",
    Shape::Number(Measure::Count, 1..=16),
    "The number of sessions. Each has one transaction in flight, which many keys share.",
);

pub(super) const SESSION_TIMEOUT: Field = Field::default(
    "session_timeout",
    "12s",
    Shape::Number(Measure::Duration, MIN_SESSION_TIMEOUT.as_secs() * SECOND..=HOUR),
    "When a gateway dies, its keys stay in progress for this long. A gateway that can't reach the store gives up its running requests one second before that.",
);

pub(super) const AFTER_RESTART: Field = Field::default(
    "after_restart",
    "verify",
    Shape::OneOf(AfterRestart::WORDS),
    "What happens if a gateway dies around a failover. With `verify`, protected requests get 503 until you run `oncegate doctor` and then `oncegate ledger accept-loss`, because its writes may be lost. With `trust`, the others continue. `oncegate doctor` says which value fits.",
);

pub(crate) const ROLL_CALL: Duration = Duration::from_secs(3);

/// A lease is one second shorter, and an idle session renews it each second.
pub(crate) const MIN_SESSION_TIMEOUT: Duration = Duration::from_secs(3);

/// The largest `max_stored_body`, in bytes.
pub(crate) const MAX_STORED_BODY: usize = 512 * 1024;

// === impl Settings ===

impl Settings {
    pub(crate) fn new(driver: Arc<dyn Driver>, options: Options, common: Common) -> Self {
        let Common { timeout, gateway, clock, key_rules, has_receipts, .. } = common;
        let roll_call = ROLL_CALL;
        Self { driver, options, timeout, gateway, clock, key_rules, has_receipts, roll_call }
    }
}
