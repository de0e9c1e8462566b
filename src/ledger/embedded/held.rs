//! The ledger's side of a hold.

use std::sync::Arc;

use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};

use super::{
    core::Core,
    operation::{HoldReceiver, Operation},
    store::{Change, Kind, Place},
    table::Claim,
};
use crate::{
    domain::{Cause, Intent, StoredResponse, Timestamp},
    ledger::{
        BoxFuture, End, EndError, Ended, Gate, Held, Hold,
        codec::{encode_intent, encode_record},
        lifecycle::expiry,
    },
};

#[derive(Debug)]
pub(super) struct HeldKey {
    pub(super) core: Arc<Core>,
    pub(super) claim: Claim,
    pub(super) intent: Intent,
    /// Why the outcome of the attempt before this one is unknown.
    pub(super) earlier_cause: Option<Cause>,
}

/// A key whose intent is on its way to the store, and the caller that waits for its hold.
#[derive(Debug)]
pub(super) struct Opening {
    pub(super) held: HeldKey,
    pub(super) owner: oneshot::Sender<Hold>,
}

// === impl HeldKey ===

impl HeldKey {
    fn commit(self, response: StoredResponse) -> (Change, Claim, Ended) {
        let record = self.intent.complete(response, self.core.now());
        let change = Change::Settle {
            key: *self.claim.key(),
            place: Place { expires_at: record.expires_at, token: record.token },
            kind: Kind::Completed,
            value: encode_record(&record),
        };
        (change, self.claim, Ended::Completed(Arc::new(record)))
    }

    fn release(self) -> (Change, Claim, Ended) {
        if self.intent.may_have_run {
            // This attempt did not run, but an earlier one may have: the key stays unknown.
            let cause = self.earlier_cause.unwrap_or(Cause::HolderGone);
            return self.abandon(cause);
        }
        (Change::Free { key: *self.claim.key() }, self.claim, Ended::Released)
    }

    fn abandon(mut self, cause: Cause) -> (Change, Claim, Ended) {
        self.intent.cause = Some(cause);
        let (expires_at, value) = unknown(&self.intent, self.core.now());
        let place = Place { expires_at, token: self.intent.token };
        let key = *self.claim.key();
        (Change::Settle { key, place, kind: Kind::Unknown, value }, self.claim, Ended::Unknown)
    }
}

/// When an attempt expires whose outcome became unknown just now, and its value.
pub(super) fn unknown(intent: &Intent, now: Timestamp) -> (Timestamp, Vec<u8>) {
    (expiry::of_unknown(intent, now), encode_intent(intent, Some(now)))
}

impl Held for HeldKey {
    fn end(self: Box<Self>, end: End) -> BoxFuture<'static, Result<Ended, EndError>> {
        let core = Arc::clone(&self.core);
        let deadline = Instant::now() + core.timeout;
        let (change, claim, ended) = match end {
            End::Commit(response) => self.commit(response),
            End::Release => self.release(),
            End::Abandon(cause) => self.abandon(cause),
        };
        let (operation, done) = Operation::end(change, claim, ended);
        core.submit(operation);
        Box::pin(async move {
            match timeout_at(deadline, done).await {
                Ok(Ok(ended)) => Ok(ended),
                // Dropped unwritten: the ledger is closed, and another process may have the file.
                Ok(Err(_dropped)) => Err(EndError::LockLost),
                Err(_elapsed) => Err(EndError::NotStored { reason: core.trouble() }),
            }
        })
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        // The lock is in this process, so nothing but the end of the ledger can take it away.
        Box::pin(self.core.over().cancelled_owned())
    }
}

// === impl Opening ===

impl HoldReceiver for Opening {
    fn is_gone(&self) -> bool {
        self.owner.is_closed()
    }

    fn own(self: Box<Self>) {
        let Self { held, owner } = *self;
        // If the caller has left, this attempt never runs, and other requests need not match it.
        if !owner.is_closed() {
            held.claim.hold(held.intent.fingerprint.clone());
        }
        let intent = held.intent.clone();
        let gate = Gate::new(Some(held.core.lease()));
        // If the caller has left, the hold is dropped here or in the channel, which releases the
        // key.
        drop(owner.send(Hold::new(&intent, gate, Box::new(held))));
    }
}
