//! Begins an attempt: takes the key's lock, reads the key and writes the intent.

use std::sync::Arc;

use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};

use super::{
    core::{Core, closed},
    held::{HeldKey, Opening},
    operation::Operation,
    retention::is_expired,
    store::{Change, ErrorOrigin, Found, Place, StoreError},
    table::Taken,
};
use crate::{
    domain::{AttemptId, Cause, Intent},
    ledger::{
        Begin, Begun, Hold, KeyState, LedgerError, Takeover,
        codec::{Stored, encode_intent},
    },
    telemetry,
};

/// What a key is for one request.
enum KeyStatus {
    /// The request does not run, and this is why.
    Closed(Begun),
    /// The request may run once this intent is stored.
    Open { intent: Intent, replaces: Option<Place>, earlier_cause: Option<Cause> },
}

/// Why a key could not be read.
enum ReadError {
    Unreadable(LedgerError),
    Store(StoreError),
}

/// Cancel safe: if the caller leaves while its intent is being stored, the ledger releases the key.
pub(super) async fn begin(core: &Arc<Core>, request: Begin) -> Result<Begun, LedgerError> {
    tokio::select! {
        biased;
        begun = try_until_begun(core, &request) => begun,
        () = core.closing.cancelled() => Err(closed()),
    }
}

async fn try_until_begun(core: &Arc<Core>, request: &Begin) -> Result<Begun, LedgerError> {
    let mut patience = Instant::now() + core.timeout;
    let mut has_failed = false;
    loop {
        if core.closing.is_cancelled() {
            return Err(closed());
        }
        match core.table.claim(request.key) {
            Ok(claim) => {
                #[cfg(test)]
                core.driver.delay_read().await;
                if core.damaged.has(&request.key) {
                    return Err(unreadable(&"its pages could not be read a moment ago"));
                }
                match key_status(core, request) {
                    Ok(KeyStatus::Closed(begun)) => return Ok(begun),
                    Ok(KeyStatus::Open { intent, replaces, earlier_cause }) => {
                        core.ensure_in_place()?;
                        let held = HeldKey { core: Arc::clone(core), claim, intent, earlier_cause };
                        return own(held, replaces, patience).await.map(Begun::Owner);
                    }
                    Err(ReadError::Unreadable(error)) => return Err(error),
                    Err(ReadError::Store(error)) => {
                        let is_this_value = error.origin() == ErrorOrigin::Read;
                        if is_this_value && has_failed {
                            core.damaged.add(request.key);
                            return Err(unreadable(&error));
                        }
                        has_failed |= is_this_value;
                        core.read_failed(&error);
                        drop(claim);
                        if timeout_at(patience, core.usable()).await.is_err() {
                            return Err(core.unavailable());
                        }
                    }
                }
            }
            Err(Taken::Opening { changed }) => {
                if timeout_at(patience, changed).await.is_err() {
                    return Err(core.unavailable());
                }
            }
            Err(Taken::Held { fingerprint, changed }) => {
                if !request.is_retry_of(&fingerprint) {
                    return Ok(request.mismatch(KeyState::InProgress, &fingerprint));
                }
                let Some(until) = request.wait_until else { return Ok(Begun::InProgress) };
                if timeout_at(until, changed).await.is_err() {
                    return Ok(Begun::InProgress);
                }
                // The wait for another holder does not count as a delay of the file.
                patience = Instant::now() + core.timeout;
            }
        }
    }
}

/// Reads what is stored. Only for the owner of the claim: nobody else can change the key.
fn key_status(core: &Core, request: &Begin) -> Result<KeyStatus, ReadError> {
    let (value, place) = match core.store.find(&request.key).map_err(ReadError::Store)? {
        Found::Nothing => return Ok(open(core, request, None)),
        // Its holder left without an end, or the next start would have settled it.
        Found::Held(value) => (value, None),
        Found::Settled(place, value) => (value, Some(place)),
    };
    let stored =
        Stored::decode(&value).map_err(|error| ReadError::Unreadable(unreadable(&error)))?;
    if place.is_some_and(|place| is_expired(&core.rules, place, &value, core.time_for_expiry())) {
        return Ok(open(core, request, place));
    }
    Ok(match stored {
        Stored::Completed(record) if request.is_retry_of(&record.fingerprint) => {
            KeyStatus::Closed(Begun::Completed(Arc::new(record)))
        }
        Stored::Completed(record) => {
            KeyStatus::Closed(request.mismatch(KeyState::Completed, &record.fingerprint))
        }
        Stored::Intent { intent, .. } if !request.is_retry_of(&intent.fingerprint) => {
            KeyStatus::Closed(request.mismatch(KeyState::Unknown, &intent.fingerprint))
        }
        Stored::Intent { intent, .. } => unknown(core, request, intent, place),
    })
}

fn open(core: &Core, request: &Begin, replaces: Option<Place>) -> KeyStatus {
    let intent = intent(core, request, 1, false);
    KeyStatus::Open { intent, replaces, earlier_cause: None }
}

fn unknown(core: &Core, request: &Begin, mut earlier: Intent, place: Option<Place>) -> KeyStatus {
    let cause = *earlier.cause.get_or_insert(Cause::HolderGone);
    let attempt = earlier.attempt.saturating_add(1);
    match request.takeover {
        Takeover::UpTo(max) if attempt <= max => KeyStatus::Open {
            // The key stays bound to the request that came first, and to the recipe of that time.
            intent: Intent {
                fingerprint: earlier.fingerprint,
                ..intent(core, request, attempt, true)
            },
            replaces: place,
            earlier_cause: Some(cause),
        },
        Takeover::UpTo(_) | Takeover::Never => KeyStatus::Closed(Begun::Unknown(earlier)),
    }
}

fn intent(core: &Core, request: &Begin, attempt: u32, may_have_run: bool) -> Intent {
    Intent {
        attempt_id: AttemptId::random(),
        attempt,
        token: core.next_token(),
        may_have_run,
        fingerprint: request.fingerprint.clone(),
        retention: request.retention,
        // The lock lives as long as the call.
        settles_within: None,
        origin: request.origin.clone(),
        request: request.client_request.clone(),
        begun_at: core.now(),
        cause: None,
    }
}

/// Stores the intent.
async fn own(
    key: HeldKey,
    replaces: Option<Place>,
    patience: Instant,
) -> Result<Hold, LedgerError> {
    let core = Arc::clone(&key.core);
    let intent = encode_intent(&key.intent, None);
    let change = Change::Begin { key: *key.claim.key(), intent, replaces };
    let (owner, receiver) = oneshot::channel();
    core.submit(Operation::begin(change, Box::new(Opening { held: key, owner })));
    match timeout_at(patience, receiver).await {
        Ok(Ok(hold)) => Ok(hold),
        Ok(Err(_dropped)) => Err(closed()),
        Err(_elapsed) => Err(core.unavailable()),
    }
}

fn unreadable(reason: &impl ToString) -> LedgerError {
    telemetry::record_unreadable();
    LedgerError::RecordUnreadable { reason: reason.to_string() }
}
