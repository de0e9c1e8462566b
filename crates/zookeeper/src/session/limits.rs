//! How large a request can be, and how long its reply may take.

use std::{sync::atomic::AtomicUsize, time::Duration};

use oncegate_ledger::CurrentRules;
use tokio::sync::Notify;

/// The largest request that all servers have answered. It is tested on separate connections, so that a
/// refusal disturbs no payment.
#[derive(Debug, Default)]
pub(crate) struct Proven {
    pub(super) bytes: AtomicUsize,
    /// Notified when transactions could use a larger size.
    pub(super) wanted: Notify,
    /// Has the servers' heap, which limits transactions, too.
    pub(super) rules: CurrentRules,
}

/// Every ensemble accepts requests of this size.
pub(super) const MIN_BYTES: usize = 16 * 1024;

/// Servers close a connection that sends a packet over 1 MiB.
pub(crate) const MAX_BYTES: usize = 1_000_000;

/// A request without a reply after this time is in doubt.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// A large transaction of a move is in doubt after this time without a reply.
pub(super) const MOVE_TIMEOUT: Duration = Duration::from_secs(30);
