//! Why a shared ledger can't be used.

use std::sync::Arc;

use oncegate_ledger::{
    Conflict, LedgerError, REBIND_COMMAND, WrongLedger, disagreement, transfer::Refusal,
};

use super::store::{Status, StoreError};

/// Each text has the remedy, if there is one.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Trouble {
    #[error(transparent)]
    Store(StoreError),
    #[error(
        "the store has no ledger; if it is new, run `oncegate ledger init --config FILE` (with \
         `--importing` to move keys here), start with `oncegate serve --init`, or call the layer's \
         `Builder::init`; if it had one, check the settings or restore it, because with a new ledger \
         every retry runs again"
    )]
    NoLedger,
    #[error("the ledger has format {0}, which a newer oncegate wrote; upgrade this one")]
    NewerFormat(u32),
    #[error(
        "the ledger's {0} is corrupt; check that no other program uses its place, or restore it"
    )]
    Corrupt(&'static str),
    #[error(transparent)]
    WrongLedger(Arc<WrongLedger>),
    #[error(transparent)]
    Move(#[from] Refusal),
    #[error("the ledger is stopped, because {}; {}", .0, after_stop(.0))]
    Stopped(String),
    #[error("the store can lose acknowledged writes: {0}")]
    Unsafe(String),
    #[error(
        "the store's server is new, as after a start or a failover, so the gateways check that it has \
         their writes; this takes seconds"
    )]
    RollCall,
    #[error(
        "after a failover or a restore, the store may lack the last writes of {0}; if that process \
         still runs, reconnect it, and don't restart it; run `oncegate doctor` first, and only if \
         the process has ended or was restarted, `oncegate ledger accept-loss`: retries of its lost \
         keys then run again"
    )]
    Silent(String),
    #[error(
        "the gateway has left this server in a failover, and waits for the new primary; run \
         `oncegate doctor` first, and only if the new primary is gone for good, \
         `oncegate ledger accept-loss`"
    )]
    OldServer,
    #[error(
        "since a failover the ledger is at {0}, but an old primary still takes writes; stop that one, \
         or make it a replica; run `oncegate doctor` first, and only if {0} is gone for good, \
         `oncegate ledger accept-loss`"
    )]
    Elsewhere(String),
    #[error(
        "several servers take writes, so a key could run on each: {0}; stop the old primary of the \
         failover, or make it a replica; but if one has come back empty, stop that one, and if one is \
         a clone, remove it from the hosts; {TWO_PRIMARIES_WARNING}"
    )]
    TwoPrimaries(String),
    #[error("{}", disagreement(None, .0, REBIND_COMMAND))]
    Keys(Vec<Conflict>),
    #[error(
        "with the removed and changed routes whose keys are still stored, the key rules take {0} bytes, \
         which is over the limit; change fewer routes until these keys have expired"
    )]
    LargeRules(usize),
    #[error("{0} is still running; stop all gateways of this ledger first")]
    Running(String),
    #[error("the store keeps refusing a write, because other transactions change the same rows")]
    Contended,
    #[error("there is no usable session with the store")]
    NoSession,
}

/// Ends each advice about two primaries. If both have served, the old one can be the one to keep.
pub(crate) const TWO_PRIMARIES_WARNING: &str = "don't restart gateways, and see \
    OncegateTwoPrimaries in the runbook before you change a server, because each can have keys \
    that the other lacks";

/// Why `accept-loss` stops a ledger that was open.
pub(super) const ACCEPTING: &str = "an operator accepts a loss";

fn after_stop(reason: &str) -> &'static str {
    if reason == ACCEPTING {
        "that takes a session timeout; if it was interrupted, run `oncegate doctor` first, and then \
         repeat `oncegate ledger accept-loss`"
    } else {
        "retries of lost keys would run again, so run `oncegate doctor` first, bring the data back if \
         you can, and only then run `oncegate ledger accept-loss`; don't restart gateways; see \
         OncegateLedgerLostData in the runbook"
    }
}

// === impl Trouble ===

impl Trouble {
    /// Fails if the server can lose acknowledged writes.
    pub(super) fn unless_safe(status: &Status) -> Result<(), Self> {
        let settings = &status.unsafe_settings;
        if settings.is_empty() { Ok(()) } else { Err(Self::Unsafe(settings.join("; "))) }
    }

    /// Whether a gateway should not start, because its configuration or the store's must change.
    pub(super) fn is_final(&self) -> bool {
        match self {
            Self::Store(error) => matches!(error, StoreError::Unusable(_)),
            Self::Move(refusal) => *refusal == Refusal::Unreadable,
            Self::NewerFormat(_)
            | Self::Corrupt(_)
            | Self::WrongLedger(_)
            | Self::Unsafe(_)
            | Self::Keys(_)
            | Self::LargeRules(_) => true,
            Self::NoLedger
            | Self::Stopped(_)
            | Self::RollCall
            | Self::Silent(_)
            | Self::OldServer
            | Self::Elsewhere(_)
            | Self::TwoPrimaries(_)
            | Self::Running(_)
            | Self::Contended
            | Self::NoSession => false,
        }
    }

    /// Whether it usually ends within seconds, and without a person.
    pub(super) fn is_brief(&self) -> bool {
        matches!(
            self,
            Self::Store(StoreError::Unavailable(_))
                | Self::RollCall
                | Self::OldServer
                | Self::Elsewhere(_)
                | Self::Contended
                | Self::NoSession
        )
    }
}

impl From<StoreError> for Trouble {
    fn from(error: StoreError) -> Self {
        if error == StoreError::NoSchema { Self::NoLedger } else { Self::Store(error) }
    }
}

impl From<WrongLedger> for Trouble {
    fn from(wrong: WrongLedger) -> Self {
        Self::WrongLedger(Arc::new(wrong))
    }
}

impl From<Trouble> for LedgerError {
    fn from(trouble: Trouble) -> Self {
        Self::Unavailable { reason: trouble.to_string(), source: None }
    }
}
