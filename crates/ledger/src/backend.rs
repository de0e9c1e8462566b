//! What the gateway and its commands need from a kind of ledger, besides the [`Ledger`] itself.

use std::{any::Any, future::ready, path::PathBuf, sync::Arc, time::Duration};

use oncegate_core::{
    BoxError,
    domain::{KeyId, Timestamp},
    telemetry::Stored,
};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::{
    BoxFuture, Conflict, CurrentRules, Finding, Inventory, KeyRules, Ledger, Operator, Watch,
    codec, stored_rules::Amendment, transfer::Transfer,
};

/// A ledger that is configured, but not open. The settings of each kind implement it.
///
/// No method that keeps a key from running twice has a default.
pub trait Backend: Any + Transfer {
    /// Creates the ledger unless it exists, and returns its id. Never changes the phase of one that
    /// exists. Can run twice, also at once. With `ledger.id`, it creates nothing.
    fn init(&self, importing: bool) -> BoxFuture<'_, Result<Uuid, BoxError>>;

    /// A ledger whose file is in use may open later.
    fn open(&self, if_in_use: IfInUse) -> BoxFuture<'_, Result<Opened, OpenError>>;

    /// Its word in `ledger.kind`.
    fn kind(&self) -> &'static str;

    /// Names the place of the keys. Gateways with different places don't know each other's keys.
    fn place(&self) -> String;

    /// Empty if only this process can use the ledger.
    fn servers(&self) -> &[String];

    /// Shared with the open ledger.
    fn rules(&self) -> &CurrentRules;

    /// Why this ledger would not have the keys of `running`, which uses `servers`. Both can have the
    /// same place in different clusters.
    fn other_cluster<'a>(
        &'a self,
        running: &'a dyn Ledger,
        servers: &'a [String],
    ) -> BoxFuture<'a, Option<Mismatch>>;

    /// Returns what was found before `stop`. Changes nothing.
    fn examine<'a>(&'a self, stop: &'a CancellationToken) -> BoxFuture<'a, Vec<Finding>>;

    /// Counts the keys that a [`rebind`](Self::rebind) is about. No gateway may be running.
    fn inventory(&self) -> BoxFuture<'_, Result<Inventory, RebindError>>;

    /// Lists all keys that have no response, also running and expired ones. Fails if a key is unreadable.
    /// Decides and deletes nothing. Gateways of a shared ledger may be running.
    fn open_keys(&self) -> BoxFuture<'_, Result<Vec<OpenKey>, BoxError>>;

    /// Replaces the stored key rules, whatever they are. No gateway may be running.
    fn rebind<'a>(&'a self, rules: &'a dyn KeyRules) -> BoxFuture<'a, Result<(), RebindError>>;

    /// Changes the stored key rules, if there are any. Gateways of a shared ledger may be running, so
    /// `amend` can be called more than once.
    fn amend_rules<'a>(&'a self, amend: Amendment<'a>) -> BoxFuture<'a, Result<(), RebindError>>;

    /// Whether it has more keys than its inventory counts.
    fn has_record_store(&self) -> bool;

    /// Whether a read has shown that it has no key and no record store. Changes nothing, and gateways may
    /// be running.
    fn is_known_empty(&self) -> BoxFuture<'_, bool> {
        Box::pin(ready(false))
    }

    /// Whether it is in a file that is missing or empty.
    fn lacks_file(&self) -> bool {
        false
    }

    /// Whether other gateways use the ledger at the same time.
    fn is_shared(&self) -> bool {
        !self.servers().is_empty()
    }

    /// Whether it keeps its keys and rules when the process ends.
    fn is_durable(&self) -> bool {
        true
    }

    /// Where other tools find a key.
    fn locate(&self, _key: &KeyId) -> Option<String> {
        None
    }

    /// What is known to be lost, as lines. `None` if the ledger is known to be healthy.
    fn losses(&self) -> BoxFuture<'_, Option<String>> {
        Box::pin(ready(Some(String::new())))
    }

    /// Continues without the keys that the ledger has lost. Returns what to tell the operator.
    fn accept_loss<'a>(&'a self, reason: &'a str) -> BoxFuture<'a, Result<String, BoxError>>;
}

/// A key that has an intent, but no response.
#[derive(Debug, PartialEq, Eq)]
pub struct OpenKey {
    pub route: Arc<str>,
    pub begun_at: Timestamp,
}

/// Why a ledger can't take the place of a running one.
#[derive(Debug)]
pub enum Mismatch {
    /// It lacks the keys.
    Other(String),
    /// Its servers don't say whether it has them.
    Away(String),
}

/// An open ledger.
#[derive(Debug)]
pub struct Opened {
    pub ledger: Arc<dyn Ledger>,
    pub operator: Arc<dyn Operator>,
    pub watch: Arc<dyn Watch>,
    pub local: Option<Arc<dyn Local>>,
    pub rules: CurrentRules,
}

/// A ledger of this process alone. It may open late, and always knows the number of its records.
pub trait Local: Ledger {
    /// Resolves once its file is open.
    fn until_open(&self) -> BoxFuture<'_, ()>;

    fn stored(&self) -> Stored;
}

/// Why the ledger could not be opened. Shows the error of its kind.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The ledger, which is in `file` or else shared, has other key rules.
    #[error("{}", crate::disagreement(.file.as_deref(), .conflicts, crate::REBIND_COMMAND))]
    Keys { file: Option<PathBuf>, conflicts: Vec<Conflict> },
    #[error(transparent)]
    Other(#[from] BoxError),
}

/// Why the rules of a ledger could not be replaced. Shows the error of its kind.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct RebindError(#[from] BoxError);

/// What to do if another process uses the ledger's file.
#[derive(Clone, Copy, Debug)]
pub enum IfInUse {
    Fail,
    Wait,
    /// It must be in use, by the process that this one replaces.
    Succeed(Handover),
}

/// What is known about a running gateway that will release its file.
#[derive(Clone, Copy, Debug)]
pub struct Handover {
    /// The format of the file, which can't be read while it is in use.
    pub format: u32,
    /// How long the gateway may take.
    pub timeout: Duration,
}

// === impl OpenKey ===

impl OpenKey {
    /// `None` for a response.
    pub fn of(stored: codec::Stored) -> Option<Self> {
        match stored {
            codec::Stored::Intent { intent, .. } => {
                Some(Self { route: intent.origin.route, begun_at: intent.begun_at })
            }
            codec::Stored::Completed(_) => None,
        }
    }
}

// === impl Opened ===

impl Opened {
    pub fn new<L: Ledger + Operator + Watch>(ledger: Arc<L>, rules: &CurrentRules) -> Self {
        Self {
            operator: Arc::clone(&ledger) as _,
            watch: Arc::clone(&ledger) as _,
            ledger,
            local: None,
            rules: rules.clone(),
        }
    }
}
