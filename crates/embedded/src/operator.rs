//! Shows keys to an operator, and stores the operator's decisions.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use oncegate_core::domain::{FencingToken, KeyId, Probed, Record, StoredResponse};
use oncegate_ledger::{
    Amendment, BoxFuture, Counts, DecideError, Ended, Entry, EraseError, LedgerError, LedgerStatus,
    ListError, Operator, Page, Query, UnknownIds,
    codec::encode_note,
    lifecycle::{
        decide::{
            decidable, ensure_releasable, ensure_repeatable, ensure_unseen, erasable, sighted,
        },
        expiry,
        state::{Seen, State, Unknown},
    },
};

use super::{
    Embedded,
    core::{Core, closed},
    entry::{Value, add_note, entry, read_failed},
    list::{list, unsettled},
    settings::Durability,
    snapshot::{Snapshot, decide, snapshot},
    store::{Change, Kind, Place},
    table::Claim,
    watch::watched,
};

/// An unknown key, and its lock.
struct LockedKey {
    claim: Claim,
    unknown: Unknown,
    /// `None` for an intent that a holder of this process left without an end.
    place: Option<Place>,
}

/// As long as this process lives, so may the holder. An attempt ends by itself within
/// `request_timeout`, and one whose answer cannot be stored must keep the key until it can.
const NOT_FORCED: &str = "this process holds the key, and its attempts end by themselves within \
                          request_timeout; to end it now, stop the gateway, which leaves the key \
                          unknown";

impl Operator for Embedded {
    fn list(&self, query: Query) -> BoxFuture<'_, Result<Page, ListError>> {
        let core = Arc::clone(&self.core);
        // Reading through the file blocks.
        let listing = tokio::task::spawn_blocking(move || list(&core, &query));
        Box::pin(async move {
            match listing.await {
                Ok(page) => page,
                Err(_panicked_or_cancelled) => Err(closed().into()),
            }
        })
    }

    fn show(&self, key: KeyId) -> BoxFuture<'_, Result<Option<Entry>, LedgerError>> {
        Box::pin(show(&self.core, key))
    }

    fn between(&self, first: KeyId, last: KeyId) -> BoxFuture<'_, Result<Vec<KeyId>, LedgerError>> {
        let found = self.core.store.between(&first, &last);
        let found = found.map_err(|error| read_failed(&self.core, &error));
        Box::pin(std::future::ready(found))
    }

    fn resolve(
        &self,
        key: KeyId,
        attempt: FencingToken,
        answer: StoredResponse,
    ) -> BoxFuture<'_, Result<Arc<Record>, DecideError>> {
        Box::pin(async move {
            let LockedKey { claim, unknown, place } = lock(&self.core, key, Some(attempt)).await?;
            let record = unknown.intent.complete(answer, self.core.now());
            // Imported keys can have equal tokens.
            let at = Place { expires_at: record.expires_at, token: self.core.next_token() };
            let value = Some((at, Kind::Completed, self.core.codec().encode_record(&key, &record)));
            let change = Change::Decide { key, replaces: place, record: value };
            let record = Arc::new(record);
            decide(&self.core, change, claim, Ended::Completed(Arc::clone(&record))).await?;
            Ok(record)
        })
    }

    fn release(&self, key: KeyId, attempt: FencingToken) -> BoxFuture<'_, Result<(), DecideError>> {
        Box::pin(async move {
            let LockedKey { claim, unknown, place } = lock(&self.core, key, Some(attempt)).await?;
            // Only the call of an imported key can outlive its lock.
            let age = self.core.time_for_expiry().since(unknown.intent.begun_at);
            ensure_releasable(&unknown, age)?;
            let change = Change::Decide { key, replaces: place, record: None };
            decide(&self.core, change, claim, Ended::Released).await
        })
    }

    fn force(
        &self,
        key: KeyId,
        attempt: Option<FencingToken>,
        _longest_call: Duration,
    ) -> BoxFuture<'_, Result<(), DecideError>> {
        Box::pin(async move {
            match lock(&self.core, key, attempt).await {
                Ok(_unknown) => Err(DecideError::NotHeld),
                Err(DecideError::InProgress) => {
                    Err(DecideError::NotForced { reason: NOT_FORCED.to_owned() })
                }
                Err(other) => Err(other),
            }
        })
    }

    fn erase(&self, key: KeyId) -> BoxFuture<'_, Result<Entry, EraseError>> {
        let erasing = tokio::spawn(erase(Arc::clone(&self.core), key));
        Box::pin(async { erasing.await.unwrap_or_else(|_stopped| Err(closed().into())) })
    }

    fn amend(
        &self,
        key: KeyId,
        attempt: FencingToken,
        amendment: Amendment,
    ) -> BoxFuture<'_, Result<(), EraseError>> {
        let amending = tokio::spawn(amend(Arc::clone(&self.core), key, attempt, amendment));
        Box::pin(async { amending.await.unwrap_or_else(|_stopped| Err(closed().into())) })
    }

    fn note(
        &self,
        key: KeyId,
        attempt: FencingToken,
        probed: Probed,
    ) -> BoxFuture<'_, Result<(), DecideError>> {
        Box::pin(async move {
            let LockedKey { claim, place, .. } = lock(&self.core, key, Some(attempt)).await?;
            // Until the next start, an intent without an end has no place for a note.
            let Some(place) = place else { return Ok(()) };
            let change = Change::Note { place, note: encode_note(attempt, probed) };
            decide(&self.core, change, claim, Ended::Unknown).await
        })
    }

    fn is_on_duty(&self) -> BoxFuture<'_, Result<bool, LedgerError>> {
        Box::pin(std::future::ready(Ok(true)))
    }

    fn unknown_ids(&self) -> BoxFuture<'_, Result<UnknownIds, LedgerError>> {
        if self.core.store.totals().unknown == 0 {
            return Box::pin(std::future::ready(Ok(UnknownIds::default())));
        }
        let core = Arc::clone(&self.core);
        let listing = tokio::task::spawn_blocking(move || unsettled(&core).map(UnknownIds::from));
        Box::pin(
            async move { listing.await.unwrap_or_else(|_panicked_or_cancelled| Err(closed())) },
        )
    }

    fn watched(&self, days: u32) -> BoxFuture<'_, Result<Vec<Counts>, LedgerError>> {
        let core = Arc::clone(&self.core);
        let reading = tokio::task::spawn_blocking(move || watched(&core, days));
        Box::pin(
            async move { reading.await.unwrap_or_else(|_panicked_or_cancelled| Err(closed())) },
        )
    }

    fn describe(&self) -> BoxFuture<'_, LedgerStatus> {
        let trouble = self.core.health().err().map(|error| error.to_string());
        Box::pin(std::future::ready(status(&self.durability, trouble)))
    }
}

pub(super) fn status(durability: &Durability, trouble: Option<String>) -> LedgerStatus {
    let place = match durability {
        Durability::Memory => "memory: a restart forgets every key".to_owned(),
        Durability::Fsync { path } => format!("the file {}", path.display()),
    };
    let (servers, sessions) = (Vec::new(), Vec::new());
    LedgerStatus { kind: "embedded", place, trouble, servers, sessions }
}

/// Takes the lock of an unknown key that holds `attempt`.
async fn lock(
    core: &Arc<Core>,
    key: KeyId,
    attempt: Option<FencingToken>,
) -> Result<LockedKey, DecideError> {
    let Snapshot { claim, value } = snapshot(core, key).await?;
    let seen = Seen { is_held: claim.is_none(), is_expired: false };
    let place = value.as_ref().and_then(|value| value.place);
    let state = value.map_or(State::Absent, |value| State::of(value.stored, seen));
    match (decidable(state, attempt), claim) {
        (Ok(unknown), Some(claim)) => Ok(LockedKey { claim, unknown, place }),
        (Err(error), Some(_)) | (Err(error @ DecideError::KeyChanged { .. }), None) => Err(error),
        // An attempt keeps its claim for a moment after its end is stored.
        (_, None) => Err(DecideError::InProgress),
    }
}

/// Takes the lock of a key that no attempt holds.
async fn lock_completed(
    core: &Arc<Core>,
    key: KeyId,
) -> Result<(Claim, State, Option<Place>), EraseError> {
    let Snapshot { claim, value } = snapshot(core, key).await?;
    let place = value.as_ref().and_then(|value| value.place);
    let seen = Seen { is_held: false, is_expired: false };
    let state = value.map_or(State::Absent, |value| State::of(value.stored, seen));
    Ok((claim.ok_or(EraseError::NotCompleted)?, state, place))
}

/// Must run to its end, like [`erase`].
async fn amend(
    core: Arc<Core>,
    key: KeyId,
    attempt: FencingToken,
    amendment: Amendment,
) -> Result<(), EraseError> {
    match amendment {
        Amendment::Sighted => {
            let LockedKey { claim, unknown, place } = lock(&core, key, Some(attempt)).await?;
            let expires_at = expiry::of_unknown(&unknown.intent, unknown.since());
            let at = Place { expires_at, token: core.next_token() };
            let value =
                core.codec().encode_intent(&key, &sighted(unknown.intent), unknown.ended_at);
            let record = Some((at, Kind::Unknown, value));
            let change = Change::Decide { key, replaces: place, record };
            Ok(decide(&core, change, claim, Ended::Unknown).await?)
        }
        Amendment::ReleaseUnseen(after) => {
            let LockedKey { claim, unknown, place } = lock(&core, key, Some(attempt)).await?;
            ensure_unseen(&unknown, core.time_for_expiry().since(unknown.since()), after)?;
            let change = Change::Decide { key, replaces: place, record: None };
            Ok(decide(&core, change, claim, Ended::Released).await?)
        }
        Amendment::ReleaseCompleted { is_event } => {
            let released = async {
                let (claim, state, place) = lock_completed(&core, key).await?;
                ensure_repeatable(state, attempt, is_event)?;
                let change = Change::Decide { key, replaces: place, record: None };
                Ok(decide(&core, change, claim, Ended::Released).await?)
            };
            let released = released.await;
            core.erasures.fetch_add(1, Ordering::SeqCst);
            released
        }
    }
}

/// Must run to its end, so that the replay cache learns of it.
async fn erase(core: Arc<Core>, key: KeyId) -> Result<Entry, EraseError> {
    let (claim, state, place) = lock_completed(&core, key).await?;
    let erased = erasable(state)?;
    let at = place.ok_or(EraseError::NotCompleted)?;
    let record = Some((at, Kind::Completed, core.codec().encode_record(&key, &erased)));
    let entry = Entry::completed(key, &erased);
    let change = Change::Decide { key, replaces: place, record };
    let stored = decide(&core, change, claim, Ended::Completed(Arc::new(erased))).await;
    core.erasures.fetch_add(1, Ordering::SeqCst);
    stored?;
    Ok(entry)
}

async fn show(core: &Arc<Core>, key: KeyId) -> Result<Option<Entry>, LedgerError> {
    let Snapshot { claim, value } = snapshot(core, key).await?;
    // Without the claim, an attempt may hold the key. With it, none can.
    let is_held = claim.is_none();
    let Some(Value { stored, place }) = value else { return Ok(None) };
    let Some(mut entry) = entry(core, key, stored, is_held && place.is_none()) else {
        return Ok(None);
    };
    add_note(core, &mut entry, place)?;
    Ok(Some(entry))
}
