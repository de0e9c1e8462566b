//! Makes an operator's decision about a key, as one change by version.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use oncegate_core::domain::KeyId;
use oncegate_ledger::{
    DecideError, LedgerError,
    codec::Stored,
    lifecycle::{late::Term, state::State},
};
use tokio::time::{Instant, timeout_at};

use crate::{
    core::Core,
    keys::{
        look::{self, Interrupted},
        renew,
    },
    session::lane::{Reply, Terms},
    store::{Change, Row, rows, value::Value},
};

/// The new rank and value of the key, or `None` to delete it. Also what the caller gets.
pub(super) type Decision<T> = (Option<(i64, Bytes)>, T);

/// Reads the key, and stores what `decide` makes of it. Starts again if the key has changed meanwhile.
pub(super) async fn decide<T, E: From<DecideError> + From<LedgerError>>(
    core: Arc<Core>,
    key: KeyId,
    decide: impl Fn(&Core, State) -> Result<Decision<T>, E>,
) -> Result<T, E> {
    let until = Instant::now() + core.settings.timeout;
    loop {
        let (look, found) = look::retrying(&core, &key, async |look| {
            let found = look.find(&key).await?;
            Ok::<_, Interrupted<LedgerError>>((look, found))
        })
        .await?;
        let (expect, marker) = (found.expect, found.marker(&core, &key));
        let (put, decided) = decide(&core, found.into_state(&core))?;
        let change = Change { name: rows::key_name(&key), expect, put };
        let terms = Terms::Epoch(look.view.epoch);
        let writer = (Arc::clone(&core), look.slot);
        let stored = core.spawn(async move {
            let (core, put) = (Arc::clone(&writer.0), change.put.clone());
            let is_stored = store(writer, change, marker, terms).await;
            if let (Some(true), Some((rank, value))) = (is_stored, put) {
                renew_response(&core, key, &Row { version: 0, rank, value });
            }
            is_stored
        });
        match timeout_at(until.max(Instant::now() + core.settings.timeout / 2), stored).await {
            Ok(Ok(Some(true))) => {
                core.waiters.wake(&key);
                return Ok(decided);
            }
            Ok(Ok(Some(false))) if Instant::now() < until => {}
            Ok(Ok(Some(false))) => return Err(core.unavailable(look.slot).into()),
            Ok(Ok(None) | Err(_)) => {
                let reason = "its reply was lost, and the key has changed since".to_owned();
                return Err(DecideError::NotStored { reason }.into());
            }
            Err(_elapsed) => {
                let reason = core.unavailable(look.slot).to_string();
                return Err(DecideError::NotStored { reason }.into());
            }
        }
    }
}

/// Only a response begins a retention. The other decisions keep the key's time.
fn renew_response(core: &Arc<Core>, key: KeyId, row: &Row) {
    if let Ok(Value { stored: Stored::Completed(record), .. }) =
        Value::decode(&core.settings, &key, row)
    {
        renew::if_late(core, key, Term::of_record(&record), &row.value, Duration::ZERO);
    }
}

/// Returns whether the change was applied, or `None` if that stays unknown.
async fn store(
    (core, slot): (Arc<Core>, usize),
    change: Change,
    marker: Option<(i64, Bytes)>,
    terms: Terms,
) -> Option<bool> {
    let mut is_in_doubt = false;
    loop {
        match core.lanes[slot].send_marked(change.clone(), marker.clone(), terms.clone()).await {
            Reply::Done(_) => return Some(true),
            Reply::Found(_) | Reply::Void if !is_in_doubt => return Some(false),
            Reply::Found(row) => {
                let written = change.put.as_ref().map(|(_, value)| value);
                let is_written = row.as_ref().map(|row| &row.value) == written;
                // After a release, the next request can have created the key again.
                return (is_written || written.is_some()).then_some(is_written);
            }
            Reply::Void => return None,
            Reply::InDoubt | Reply::Full => is_in_doubt = true,
        }
    }
}
