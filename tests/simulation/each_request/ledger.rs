//! What a story needs from the servers of a ledger.

use std::{sync::Arc, time::Duration};

use oncegate_core::{domain::Clock, simulation::Random};
use oncegate_ledger::{BoxFuture, backend::Backend, codec::Stored, section::Common};
use oncegate_tower::{Builder, common::Ledger};

use super::saboteur::{Loss, Mishap, Request};

pub(super) type NewServers = fn(Clock, Random) -> Arc<dyn Servers>;

/// Decides what happens to a request. It must not call the servers.
pub(super) type Choose = Arc<dyn Fn(&Request) -> Option<Mishap> + Send + Sync>;

/// A late request or reply takes this long, which is more than a gateway waits for it.
pub(super) const LATE: Duration = Duration::from_millis(3500);

/// The servers of one run. What they report is their own knowledge, and never that of a gateway.
pub(super) trait Servers: Send + Sync {
    fn configure(&self, builder: Builder) -> Builder;

    fn backend(&self, gateway: usize, settings: &Ledger, common: Common) -> Box<dyn Backend>;

    /// Whether a command must create the ledger, because no gateway does.
    fn needs_init(&self) -> bool {
        false
    }

    /// Lets the sweeper come within seconds, if the ledger can.
    fn hurry_sweeper(&self) {}

    /// Whether responses leave for a record store, once the first one has.
    fn moves_responses(&self) -> bool {
        false
    }

    fn intercept(self: Arc<Self>, choose: Choose);

    /// Returns when the gateway can reach the servers again.
    fn lose_session(&self, gateway: usize, loss: Loss) -> BoxFuture<'_, ()>;

    /// Whether a session has ended without the consent of its gateway.
    fn has_expired_session(&self) -> bool;

    /// Each change of any key, oldest first. `None` deletes the key.
    fn writes(&self) -> Vec<Option<Stored>>;

    /// Whether a session holds the key that was written last, or waits for it.
    fn has_lock(&self) -> bool;
}
