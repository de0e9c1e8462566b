//! Erases or releases a response, and changes the row that makes all gateways empty their replay caches.
//!
//! That row is not the head, because each change of the head makes all sessions repeat their batches.

use std::sync::Arc;

use oncegate_core::domain::{FencingToken, KeyId};
use oncegate_ledger::{
    Entry, EraseError, LedgerError,
    lifecycle::decide::{ensure_repeatable, erasable},
};

use super::decide::decide;
use crate::{
    core::Core,
    keys::look::{self, Interrupted},
    session::lane::Reply,
    store::{
        rows::{self, ERASED},
        value,
    },
};

pub(super) async fn erase(core: Arc<Core>, key: KeyId) -> Result<Entry, EraseError> {
    let erased = decide(Arc::clone(&core), key, move |core, state| {
        let erased = erasable(state)?;
        Ok::<_, EraseError>((Some(value::of_record(&core.settings, &key, &erased)), erased))
    })
    .await?;
    core.count_erasure();
    announce(&core, &key).await.map_err(|error| EraseError::NotAnnounced(error.to_string()))?;
    Ok(Entry::completed(key, &erased))
}

pub(super) async fn release_completed(
    core: Arc<Core>,
    key: KeyId,
    attempt: FencingToken,
    is_event: bool,
) -> Result<(), EraseError> {
    let released = decide(Arc::clone(&core), key, move |_, state| {
        ensure_repeatable(state, attempt, is_event).map(|()| (None, ()))
    });
    let released = released.await;
    if EraseError::may_be_gone(&released) {
        core.count_erasure();
        announce(&core, &key).await.map_err(|error| EraseError::NotAnnounced(error.to_string()))?;
    }
    released
}

async fn announce(core: &Arc<Core>, key: &KeyId) -> Result<(), LedgerError> {
    look::retrying(core, key, async |look| {
        let found = look.read(ERASED).await?;
        match look.send(rows::announcement(found.as_ref(), core.time.latest())).await {
            // Any change after the read will do.
            Reply::Done(_) | Reply::Found(_) => Ok(()),
            Reply::Full => Err(LedgerError::Overloaded { what: "space in its store" }.into()),
            Reply::Void | Reply::InDoubt => Err(Interrupted::Again),
        }
    })
    .await
}
