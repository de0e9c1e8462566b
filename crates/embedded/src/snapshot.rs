//! Reads and changes a key outside of an attempt, for operators and watched routes.

use std::sync::Arc;

use oncegate_core::domain::KeyId;
use oncegate_ledger::{DecideError, Ended, LedgerError};
use tokio::time::{Instant, timeout_at};

use super::{
    core::{Core, closed},
    entry::{Value, read},
    operation::Operation,
    store::Change,
    table::{Claim, Taken},
};

/// What is stored for a key, and its lock unless an attempt holds it.
pub(super) struct Snapshot {
    pub(super) claim: Option<Claim>,
    pub(super) value: Option<Value>,
}

pub(super) async fn snapshot(core: &Arc<Core>, key: KeyId) -> Result<Snapshot, LedgerError> {
    let patience = Instant::now() + core.timeout;
    loop {
        let claim = claim(core, key, patience).await?;
        #[cfg(any(test, feature = "testing"))]
        core.driver.delay_read().await;
        match core.store.find(&key) {
            Ok(found) => return Ok(Snapshot { claim, value: read(core, &key, found)? }),
            Err(error) => {
                drop(claim);
                core.read_failed(&error);
                if timeout_at(patience, core.usable()).await.is_err() {
                    return Err(core.unavailable());
                }
            }
        }
    }
}

/// `None` when an attempt holds the key.
async fn claim(
    core: &Arc<Core>,
    key: KeyId,
    patience: Instant,
) -> Result<Option<Claim>, LedgerError> {
    loop {
        if core.closing.is_cancelled() {
            return Err(closed());
        }
        match core.table.claim(key) {
            Ok(claim) => return Ok(Some(claim)),
            Err(Taken::Held { .. }) => return Ok(None),
            // A request reads the key, or another decision is on its way.
            Err(Taken::Opening { changed }) => {
                if timeout_at(patience, changed).await.is_err() {
                    return Err(core.unavailable());
                }
            }
        }
    }
}

/// Stores a decision. Once submitted, it is carried out even if nobody waits for it.
pub(super) async fn decide(
    core: &Arc<Core>,
    change: Change,
    claim: Claim,
    decided: Ended,
) -> Result<(), DecideError> {
    let deadline = Instant::now() + core.timeout;
    let (operation, done) = Operation::end(change, claim, decided);
    core.submit(operation);
    match timeout_at(deadline, done).await {
        Ok(Ok(_decided)) => Ok(()),
        Ok(Err(_dropped)) => Err(closed().into()),
        Err(_elapsed) => Err(DecideError::NotStored { reason: core.trouble() }),
    }
}
