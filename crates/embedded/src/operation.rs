//! A change on its way to the store, and who waits for it.

use std::fmt;

use oncegate_ledger::Ended;
use tokio::sync::oneshot;

use super::{store::Change, table::Claim};

#[derive(Debug)]
pub(super) struct Operation {
    pub(super) change: Change,
    /// Whether a transaction with it was tried, so that it may be durable already.
    pub(super) tried: bool,
    waiter: Waiter,
}

#[derive(Debug)]
enum Waiter {
    Begin(Box<dyn HoldReceiver>),
    End { claim: Claim, ended: Ended, done: oneshot::Sender<Ended> },
}

/// Receives the hold once its intent is durable.
pub(super) trait HoldReceiver: fmt::Debug + Send {
    /// Whether the caller has left.
    fn is_gone(&self) -> bool;

    /// The intent is durable: the caller gets its hold. If the caller has left, the key is
    /// released.
    fn own(self: Box<Self>);
}

// === impl Operation ===

impl Operation {
    pub(super) fn begin(change: Change, receiver: Box<dyn HoldReceiver>) -> Self {
        Self { change, tried: false, waiter: Waiter::Begin(receiver) }
    }

    pub(super) fn end(
        change: Change,
        claim: Claim,
        ended: Ended,
    ) -> (Self, oneshot::Receiver<Ended>) {
        let (done, receiver) = oneshot::channel();
        (Self { change, tried: false, waiter: Waiter::End { claim, ended, done } }, receiver)
    }

    /// False for a begin whose caller has left, unless it may be durable already. Then it is
    /// completed, and its hold released.
    pub(super) fn is_wanted(&self) -> bool {
        match &self.waiter {
            Waiter::Begin(receiver) => self.tried || !receiver.is_gone(),
            Waiter::End { .. } => true,
        }
    }

    pub(super) fn is_end(&self) -> bool {
        match &self.waiter {
            Waiter::Begin(_) => false,
            Waiter::End { .. } => true,
        }
    }

    /// The change is durable.
    pub(super) fn complete(self) {
        match self.waiter {
            Waiter::Begin(receiver) => receiver.own(),
            Waiter::End { claim, ended, done } => {
                // The key is free before the caller knows, because it may begin again at once.
                drop(claim);
                drop(done.send(ended));
            }
        }
    }
}
