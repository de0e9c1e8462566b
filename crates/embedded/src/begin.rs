//! Begins an attempt: takes the key's lock, reads the key and writes the intent.

use std::sync::Arc;

use oncegate_core::{
    domain::{AttemptId, Intent},
    telemetry,
};
use oncegate_ledger::{
    Begin, Begun, Candidates, Ended, Hold, KeyState, LedgerError, Side, caller_limit,
    lifecycle::{
        begin::{KeyStatus, Stamp, judge, mismatch},
        state::{Seen, State},
    },
    stored_rules::{Permit, StoredRules, Visit, lacks_active_id},
};
use tokio::{
    sync::oneshot,
    task::spawn_blocking,
    time::{Instant, timeout_at},
};

use super::{
    core::{Core, closed},
    held::{HeldKey, Opening},
    operation::Operation,
    retention::is_expired,
    snapshot::decide,
    store::{Change, ErrorOrigin, Found, Place, StoreError},
    table::{Claim, Taken},
};

/// Why a key could not be read.
enum ReadError {
    Unreadable(LedgerError),
    Store(StoreError),
}

/// The result of trying one id of a request. While key rules change, a request has two ids. New keys are only
/// created under the *active* one.
#[expect(clippy::large_enum_variant, reason = "the large variant is the usual one")]
enum Visited {
    Begun(Begun),
    /// The inactive id has no key.
    Absent,
    RulesChanged,
}

/// Cancel safe: if the caller leaves while its intent is being stored, the ledger releases the key.
pub(super) async fn begin(core: &Arc<Core>, ids: Candidates) -> Result<(Side, Begun), LedgerError> {
    tokio::select! {
        biased;
        begun = visit_all(core, &ids) => begun,
        () = core.closing.cancelled() => Err(closed()),
    }
}

async fn visit_all(core: &Arc<Core>, ids: &Candidates) -> Result<(Side, Begun), LedgerError> {
    loop {
        let rules = core.generation.get();
        for visit in rules.visits(ids) {
            match try_until_begun(core, &rules, visit).await? {
                Visited::Begun(begun) => return Ok((visit.side, begun)),
                Visited::Absent => {}
                Visited::RulesChanged => break,
            }
        }
        if core.generation.is(&rules) {
            return Err(lacks_active_id());
        }
    }
}

async fn try_until_begun(
    core: &Arc<Core>,
    rules: &Arc<StoredRules>,
    visit: Visit<'_>,
) -> Result<Visited, LedgerError> {
    let request = visit.request;
    let mut patience = Instant::now() + core.timeout;
    let mut has_failed = false;
    loop {
        if core.closing.is_cancelled() {
            return Err(closed());
        }
        match core.table.claim(request.key) {
            Ok(claim) => {
                #[cfg(any(test, feature = "testing"))]
                core.driver.delay_read().await;
                if core.damaged.has(&request.key) {
                    return Err(unreadable(&"its pages could not be read a moment ago"));
                }
                match key_status(core, request) {
                    Ok((KeyStatus::Closed(begun), _)) => return Ok(Visited::Begun(begun)),
                    Ok((KeyStatus::Held, _)) => return Ok(Visited::Begun(Begun::InProgress)),
                    Ok((KeyStatus::Open(opening), replaces)) => {
                        if !core.generation.is(rules) {
                            return Ok(Visited::RulesChanged);
                        }
                        core.ensure_back_in_place()?;
                        match visit.permit(&opening, core.now()) {
                            Permit::Write => {}
                            Permit::Clear => return clear(core, claim, replaces).await,
                            Permit::Prolong(text) => return prolong(core, rules, text).await,
                            Permit::Refuse => return Err(lacks_active_id()),
                        }
                        if core.room.is_nearly_full()
                            && opening.is_first()
                            && request.is_caller_over_limit
                        {
                            return Err(caller_limit::REFUSAL);
                        }
                        let intent = opening.intent(request, stamp(core));
                        let earlier_cause = opening.earlier_cause;
                        let held = HeldKey { core: Arc::clone(core), claim, intent, earlier_cause };
                        let owned = own(held, replaces, patience).await?;
                        return Ok(Visited::Begun(Begun::Owner(owned)));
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
                if let Some(refusal) = mismatch(request, KeyState::InProgress, &fingerprint) {
                    return Ok(Visited::Begun(refusal));
                }
                let Some(until) = request.wait_until else {
                    return Ok(Visited::Begun(Begun::InProgress));
                };
                if timeout_at(until, changed).await.is_err() {
                    return Ok(Visited::Begun(Begun::InProgress));
                }
                // The wait for another holder does not count as a delay of the file.
                patience = Instant::now() + core.timeout;
            }
        }
    }
}

/// Deletes the `expired` value of an inactive id. It would count again after a correction of the clock.
async fn clear(
    core: &Arc<Core>,
    claim: Claim,
    expired: Option<Place>,
) -> Result<Visited, LedgerError> {
    if expired.is_some() {
        let change = Change::Decide { key: *claim.key(), replaces: expired, record: None };
        let deleted = decide(core, change, claim, Ended::Released).await;
        deleted.map_err(|_not_stored| core.unavailable())?;
    }
    Ok(Visited::Absent)
}

async fn prolong(
    core: &Arc<Core>,
    rules: &Arc<StoredRules>,
    text: Vec<u8>,
) -> Result<Visited, LedgerError> {
    let (task, rules) = (Arc::clone(core), Arc::clone(rules));
    let writing = spawn_blocking(move || {
        let replaced = task.generation.replace(&*task.store, &rules, text, task.mark());
        replaced.inspect_err(|error| task.read_failed(error)).is_ok()
    });
    match timeout_at(Instant::now() + core.timeout, writing).await {
        Ok(Ok(true)) => Ok(Visited::RulesChanged),
        Ok(Ok(false) | Err(_)) | Err(_) => Err(core.unavailable()),
    }
}

/// Reads what is stored, and where. Only for the owner of the claim, so no attempt holds the key.
fn key_status(core: &Core, request: &Begin) -> Result<(KeyStatus, Option<Place>), ReadError> {
    let age = |intent: &Intent| core.time_for_expiry().since(intent.begun_at);
    let (value, place) = match core.store.find(&request.key).map_err(ReadError::Store)? {
        Found::Nothing => return Ok((judge(request, State::Absent, age), None)),
        // The holder of this intent has gone without storing an end, because the caller now has the claim.
        Found::Held(value) => (value, None),
        Found::Settled(place, value) => (value, Some(place)),
    };
    let stored = core.codec().decode(&request.key, &value);
    let stored = stored.map_err(|error| ReadError::Unreadable(unreadable(&error)))?;
    let is_expired = place.is_some_and(|place| {
        let is_expired_at = |time| is_expired(&core.rules, &request.key, place, &value, time);
        let now = core.time_for_expiry();
        is_expired_at(now) && is_expired_at(now.before(request.waited()))
    });
    Ok((judge(request, State::of(stored, Seen { is_held: false, is_expired }), age), place))
}

fn stamp(core: &Core) -> Stamp {
    Stamp {
        attempt_id: AttemptId::random(),
        token: core.next_token(),
        now: core.now(),
        earliest: core.time_for_expiry(),
        // The lock lives as long as the call.
        longest_lease: None,
    }
}

/// Stores the intent.
async fn own(
    key: HeldKey,
    replaces: Option<Place>,
    patience: Instant,
) -> Result<Hold, LedgerError> {
    let core = Arc::clone(&key.core);
    let intent = core.codec().encode_intent(key.claim.key(), &key.intent, None);
    let change = Change::Begin { key: *key.claim.key(), intent, replaces };
    let (owner, receiver) = oneshot::channel();
    core.submit(Operation::begin(change, Box::new(Opening { held: key, owner })));
    match timeout_at(patience, receiver).await {
        Ok(Ok(hold)) => hold,
        Ok(Err(_dropped)) => Err(core.ensure_back_in_place().err().unwrap_or_else(closed)),
        Err(_elapsed) => Err(core.unavailable()),
    }
}

fn unreadable(reason: &impl ToString) -> LedgerError {
    telemetry::record_unreadable();
    LedgerError::RecordUnreadable { reason: reason.to_string() }
}
