//! What the engine needs from a kind of store: its ledger, its faults, its history and its limits.

use std::{sync::Arc, time::Duration};

use oncegate_core::{domain::KeyId, simulation::Random};
use oncegate_ledger::{BoxFuture, backend::Backend, codec::Stored, section::Common};
use oncegate_tower::{Builder, common::Ledger};
use tokio::time::Instant;

use super::{aim::Cues, world::World};

/// Draws the settings of a store, and starts its servers. The engine then creates the ledger.
pub(crate) type NewStore = fn(&Arc<World>, Random) -> Arc<dyn Store>;

/// Allows a broken promise. Each needs a [`Limit`](super::Limit), and the report counts how often it was used.
pub(crate) type Excuse = &'static str;

/// Names the reason for an aborted call or an unknown outcome. Neither breaks a promise.
pub(crate) type Cause = &'static str;

/// The servers of one simulation. A `process` is the id of a gateway or a command in the [`World`], and
/// a `write` is an index into all [`writes`](Self::writes).
///
/// Causes and excuses follow only from the injected faults and from what the servers did, never from the
/// log or the state of a gateway.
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
    fn backend(&self, process: usize, settings: &Ledger, common: Common) -> Box<dyn Backend>;

    /// Draws one fault, causes it, and heals it. Several run at the same time.
    fn fault(self: Arc<Self>, random: Random) -> BoxFuture<'static, ()>;

    /// Causes the fault that the seed's [`Aim`](super::Aim) needs, and heals it.
    fn aimed_fault(self: Arc<Self>, cues: Cues, random: Random) -> BoxFuture<'static, ()>;

    /// Causes a fault that never heals, but that must not stop payments. Returns how long the gateways may
    /// take to adapt to it.
    fn lasting_fault(&self, ledger_timeout: Duration, random: Random) -> Duration;

    /// Whether the stamps of its servers come from clocks that [`skew`](Self::skew) can set.
    fn has_clocks(&self) -> bool {
        false
    }

    /// Lets the clock of a server be wrong for `time`.
    fn skew(self: Arc<Self>, _time: Duration, _random: Random) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }

    /// The process has ended, and its system has closed its connections.
    fn disconnect(&self, _process: usize) {}

    /// The durable changes of keys, from this one on.
    fn writes(&self, from: usize) -> Vec<Written>;

    fn is_lost(&self, write: usize) -> bool;

    /// Whether the servers have ended the session that wrote this intent.
    fn has_ended(&self, write: usize) -> bool;

    /// When the process last renewed a session.
    fn renewed_at(&self, process: usize) -> Option<Instant>;

    /// Whether a fault has kept the process, which ends just now, from a clean stop.
    fn has_hindered(&self, process: usize, stop: Stop) -> bool;

    /// Why the process may have aborted its calls, or lost its locks, between `since` and now.
    fn explain_lost_lock(&self, process: usize, since: Instant) -> Option<Cause>;

    /// The same under `on_session_loss: pause`, where the end of a lease is no cause.
    fn explain_ended_pause(&self, _process: usize, _since: Instant) -> Option<Cause> {
        None
    }

    /// Why gateways may have served without this write at some time between `since` and now.
    fn excuse_loss(&self, write: usize, since: Instant) -> Option<Excuse>;

    /// The excuse for sending a lost intent now, although another request has taken its key after `since`.
    fn excuse_late_send(&self, _intent: usize, _since: Instant) -> Option<Excuse> {
        None
    }

    /// Why this write may have gone to a server that lacked the writes in `missing`.
    fn excuse_stray(&self, _write: usize, _missing: &[usize]) -> Option<Excuse> {
        None
    }

    /// Why the process may have read from such a server, at some time between `since` and now.
    fn excuse_stray_read(&self, _process: usize, _since: Instant) -> Option<Excuse> {
        None
    }

    /// Why this release may have come back, and removed the later write that had `restored` its key.
    fn excuse_release(&self, _release: usize, _restored: usize) -> Option<Excuse> {
        None
    }

    /// Whether the manual tells an operator to run `accept-loss` if the process is unhealthy for this `reason`.
    fn asks_for_person(&self, process: usize, reason: &str) -> bool;

    /// Why the ledger may need `accept-loss` now.
    fn excuse_person(&self) -> Option<Excuse>;
}

/// How the stop of a gateway went. What the gateway reports about it doesn't count.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stop {
    /// Whether it took `drain_timeout`.
    pub(crate) is_overdue: bool,
    /// Whether it took that long or `ledger.timeout`.
    pub(crate) has_waited: bool,
    /// Whether a fault disturbed the gateway at its end.
    pub(crate) is_disturbed: bool,
}

/// A durable change of a key.
pub(crate) struct Written {
    pub(crate) id: KeyId,
    /// `None` if it frees the key. An intent has its final token.
    pub(crate) value: Option<Stored>,
    pub(crate) writer: usize,
    pub(crate) at: Instant,
    /// Whether it would have failed without the key's lock.
    pub(crate) is_guarded: bool,
}
