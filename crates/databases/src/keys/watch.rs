//! Stores the requests of watched routes, their counts, and the probe's notes.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use oncegate_core::domain::{FencingToken, KeyId};
use oncegate_ledger::{BoxFuture, Counts, Day, Earlier, KEPT, LedgerError, Watch, WatchedRequest};

use super::{
    look::{self, Interrupted, Look},
    page::{any_view, next},
};
use crate::{
    Shared,
    core::Core,
    session::lane::Reply,
    store::{
        Change, Expect, Range,
        connection::Pages,
        rows::{self, COUNTS},
        value,
    },
};

const FULL: LedgerError = LedgerError::Overloaded { what: "space in its store" };

impl Watch for Shared {
    fn remember(
        &self,
        request: WatchedRequest,
        response: Option<String>,
    ) -> BoxFuture<'_, Result<Option<Earlier>, LedgerError>> {
        Box::pin(async move {
            let response = response.as_deref();
            look::retrying(&self.core, &request.key, |look| remember(look, &request, response))
                .await
        })
    }

    fn store_counts(
        &self,
        day: Day,
        gateway: &str,
        counts: &Counts,
    ) -> BoxFuture<'_, Result<(), LedgerError>> {
        let (name, counts) = (rows::counts_name(&day, gateway), counts.to_json().into());
        Box::pin(replace(&self.core, name, counts, KEPT))
    }
}

/// Inserts a record without an intent, or replaces an expired one. Only watched requests have such keys.
async fn remember(
    look: Look<'_>,
    request: &WatchedRequest,
    response: Option<&str>,
) -> Result<Option<Earlier>, Interrupted> {
    let (core, key) = (look.core, request.key);
    let record =
        request.clone().into_noted_record(response, FencingToken::new(0), core.time.latest());
    let put = value::of_record(&core.settings, &key, &record);
    let mut expect = Expect::Absent;
    loop {
        let change = Change { name: rows::key_name(&key), expect, put: Some(put.clone()) };
        let found = match look.send(change).await {
            Reply::Done(_) => return Ok(None),
            Reply::Found(row) => look.interpret(&key, row).await?,
            Reply::Void => return Err(Interrupted::Again),
            // A full store takes no new key, but an earlier request is still found.
            Reply::Full => match look.read(rows::key_name(&key)).await? {
                None => return Err(FULL.into()),
                row => look.interpret(&key, row).await?,
            },
            // Another try could take its own record for that of an earlier request.
            Reply::InDoubt => return Err(core.unavailable(look.slot).into()),
        };
        expect = found.expect;
        if let Some(earlier) = found.into_entry(key, core) {
            return Ok(Some(earlier.into()));
        }
    }
}

/// Replaces a row that the sweeper deletes after a time.
pub(crate) async fn replace(
    core: &Arc<Core>,
    name: Bytes,
    value: Bytes,
    kept: Duration,
) -> Result<(), LedgerError> {
    look::retrying(core, &KeyId::from_bytes([0; 32]), async |look| {
        let expect = Expect::of(look.read(name.clone()).await?.as_ref());
        let put = Some((rows::expiry_rank(core.time.latest().after(kept)), value.clone()));
        match look.send(Change { name: name.clone(), expect, put }).await {
            Reply::Done(_) => Ok(()),
            Reply::Full => Err(FULL.into()),
            Reply::Found(_) | Reply::Void | Reply::InDoubt => Err(Interrupted::Again),
        }
    })
    .await
}

/// The counts of the last `days`, today included, of all gateways.
pub(crate) async fn watched(core: Arc<Core>, days: u32) -> Result<Vec<Counts>, LedgerError> {
    let Some(first) = Day::last(core.time.latest(), days).last() else { return Ok(Vec::new()) };
    let (from, to) = (rows::counts_name(&first, ""), rows::name(COUNTS + 1, b""));
    let (view, mut pages) = (any_view(&core).await?, Pages::new(Range::Names { from, to }));
    let mut all = Vec::new();
    while let Some(page) = next(&core, &view, &mut pages).await? {
        all.extend(page.iter().map(|(_, row)| Counts::read(&row.value)));
    }
    Ok(all)
}
