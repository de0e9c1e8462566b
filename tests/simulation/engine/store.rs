//! What the engine needs from a kind of store: its ledger, its faults, and its documented limits.

use std::{sync::Arc, time::Duration};

use oncegate_core::{domain::KeyId, simulation::Random};
use oncegate_ledger::{BoxFuture, backend::Backend, section::Common};
use oncegate_tower::{Builder, common::LedgerModel};
use tokio::time::Instant;

use super::world::World;

/// Draws the settings of a store, and starts its servers. The engine then creates the ledger.
pub(crate) type NewStore = fn(&Arc<World>, Random) -> Arc<dyn Store>;

/// Names a limit that the manual describes. The report counts how often each was needed.
pub(crate) type Excuse = &'static str;

/// The servers of one simulation. A `process` is the id of a gateway or a command in the [`World`].
///
/// Each task that a ledger spawns must be wrapped in `oncegate_core::in_process`, so that pauses and
/// kills stop it. A task of a server that a gateway's call spawns needs `simulation::outside`.
pub(crate) trait Store: Send + Sync {
    /// Faults and bounds are multiples of it.
    fn session_timeout(&self) -> Duration;

    /// Whether it allows `on_session_loss: pause`.
    fn can_pause(&self) -> bool {
        false
    }

    /// Sets `ledger`, and anything else that only this store allows. It is called last.
    fn configure(&self, builder: Builder) -> Builder;

    /// The ledger of a process, with the settings that the layer has read. It runs within that process.
    fn backend(&self, process: usize, settings: &LedgerModel, common: Common) -> Box<dyn Backend>;

    /// Draws one fault, causes it, and heals it. Several run at the same time.
    fn fault(self: Arc<Self>, random: Random) -> BoxFuture<'static, ()>;

    /// The process has ended, and its system has closed its connections.
    fn disconnect(&self, _process: usize) {}

    /// Why the process may have aborted its calls, or lost its locks, between `since` and now.
    fn excuse_lost_lock(&self, process: usize, since: Instant) -> Option<Excuse>;

    /// The same under `on_session_loss: pause`, where the end of a lease is no excuse.
    fn excuse_ended_pause(&self, _process: usize, _since: Instant) -> Option<Excuse> {
        None
    }

    /// Why the ledger may have forgotten a write of this key.
    fn excuse_lost_key(&self, key: KeyId) -> Option<Excuse>;

    /// Judges the reason for which a gateway refuses protected requests.
    fn judge_outage(&self, process: usize, reason: &str) -> Outage;
}

/// What an operator makes of a ledger that is unavailable.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Outage {
    /// It must end by itself, once the faults have healed.
    Passing,
    /// The manual asks for `accept-loss` here, so the operator runs it.
    NeedsPerson(Excuse),
    /// It asks for a person although the manual promises otherwise.
    Needless,
}
