//! Stores the requests of watched routes, and their counts.

use std::{collections::BTreeMap, time::Duration};

use http::{HeaderMap, StatusCode};
use oncegate_core::domain::{
    AttemptId, BodyMode, FencingToken, Fingerprint, KeyId, Origin, Recipe, Record, StoredBody,
    StoredResponse, Timestamp,
};
use oncegate_ledger::{
    BoxFuture, Counts, Day, DecideError, Earlier, Ended, Entry, KEPT, LedgerError, Watch,
    WatchedRequest, codec::Stored,
};
use sha2::{Digest, Sha256};

use super::{
    Embedded,
    core::Core,
    entry::{read, read_failed},
    room::FULL,
    snapshot::{Snapshot, decide, snapshot},
    store::{Change, Found, Kind, Place, Store},
    table::Claim,
};

/// The counts of a day are in a record of their own. No route can have this name.
pub(super) const COUNTS: &str = "counts of watched routes";

impl Watch for Embedded {
    fn remember(
        &self,
        request: WatchedRequest,
        response: Option<String>,
    ) -> BoxFuture<'_, Result<Option<Earlier>, LedgerError>> {
        Box::pin(async move {
            let key = request.key;
            let Snapshot { claim, value } = snapshot(&self.core, key).await?;
            if let Some(earlier) = value {
                return Ok(Some(match earlier.stored {
                    Stored::Completed(record) => Entry::completed(key, &record).into(),
                    intent @ Stored::Intent { .. } => Earlier {
                        fingerprint: intent.into_fingerprint(),
                        response: None,
                        ended_at: None,
                    },
                }));
            }
            if self.core.room.is_full() {
                return Err(FULL);
            }
            let (token, now) = (self.core.next_token(), self.core.now());
            let record = request.into_noted_record(response.as_deref(), token, now);
            self.store(key, claim, None, record).await.map(|()| None)
        })
    }

    fn store_counts(
        &self,
        day: Day,
        gateway: &str,
        counts: &Counts,
    ) -> BoxFuture<'_, Result<(), LedgerError>> {
        let (gateway, counts) = (gateway.to_owned(), counts.clone());
        Box::pin(async move {
            let key = key_of(&day);
            let Snapshot { claim, value } = snapshot(&self.core, key).await?;
            // A restart on the same day counts under another name.
            let mut all = value.as_ref().map_or_default(|it| counts_in(&it.stored));
            all.insert(gateway, counts);
            let record = record_of_counts(&all, self.core.next_token(), self.core.now());
            self.store(key, claim, value.and_then(|value| value.place), record).await
        })
    }
}

impl Embedded {
    /// Writes a completed record, under a key that no protected request uses.
    async fn store(
        &self,
        key: KeyId,
        claim: Option<Claim>,
        replaces: Option<Place>,
        record: Record,
    ) -> Result<(), LedgerError> {
        let claim = claim.ok_or_else(|| self.core.unavailable())?;
        let place = Place { expires_at: record.expires_at, token: record.token };
        let value = Some((place, Kind::Completed, self.core.codec().encode_record(&key, &record)));
        let change = Change::Decide { key, replaces, record: value };
        let stored = decide(&self.core, change, claim, Ended::Released).await;
        stored.map_err(|error| {
            if let DecideError::Ledger(error) = error { error } else { self.core.unavailable() }
        })
    }
}

/// Takes the counts of a day by the name of the gateway.
pub(super) fn record_of_counts(
    all: &BTreeMap<String, Counts>,
    token: FencingToken,
    now: Timestamp,
) -> Record {
    let body = serde_json::to_vec(all).expect("a vector takes all, and the keys are text");
    let recipe = Recipe::new(BodyMode::None, Vec::new(), false);
    Record {
        attempt_id: AttemptId::random(),
        attempt: 1,
        token,
        fingerprint: Fingerprint { recipe: recipe.into(), digest: [0; 32], outline: None },
        origin: Origin {
            route: COUNTS.into(),
            gateway: "".into(),
            request_id: "".into(),
            trace: None,
            link: None,
        },
        response: StoredResponse::new(
            StatusCode::OK,
            HeaderMap::new(),
            StoredBody::Kept(body.into()),
        ),
        name: None,
        completed_at: now,
        expires_at: now.after(KEPT),
    }
}

/// The counts of the last `days`, today included.
pub(super) fn watched(core: &Core, days: u32) -> Result<Vec<Counts>, LedgerError> {
    let mut all = Vec::new();
    for day in Day::last(core.now(), days) {
        let key = key_of(&day);
        let found = core.store.find(&key).map_err(|error| read_failed(core, &error))?;
        if let Some(value) = read(core, &key, found)? {
            all.extend(counts_in(&value.stored).into_values());
        }
    }
    Ok(all)
}

/// The day whose counts were stored under `key` at about that time.
pub(super) fn day_of(key: &KeyId, stored_at: Timestamp) -> Option<Day> {
    kept_days(stored_at).find(|day| key_of(day) == *key)
}

/// How many completed records hold counts, and so are no keys.
pub(super) fn days_in(store: &dyn Store, now: Timestamp) -> u64 {
    kept_days(now).filter(|day| matches!(store.find(&key_of(day)), Ok(Found::Settled(..)))).count()
        as u64
}

fn kept_days(now: Timestamp) -> impl Iterator<Item = Day> {
    const DAY: Duration = Duration::from_hours(24);
    let days = u32::try_from(KEPT.as_secs() / DAY.as_secs()).unwrap_or_default();
    Day::last(now.after(DAY), days + 2)
}

pub(super) fn key_of(day: &Day) -> KeyId {
    KeyId::from_bytes(Sha256::digest(format!("{COUNTS} {day}")).into())
}

/// By the name of the gateway.
pub(super) fn counts_in(stored: &Stored) -> BTreeMap<String, Counts> {
    match stored {
        Stored::Completed(Record {
            response: StoredResponse { body: StoredBody::Kept(body), .. },
            ..
        }) => serde_json::from_slice(body).unwrap_or_default(),
        Stored::Completed(_) | Stored::Intent { .. } => BTreeMap::new(),
    }
}
