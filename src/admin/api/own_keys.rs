//! Shows the keys that this gateway executes, and those that it began last.
//!
//! The ledger of a group of gateways has neither list, and to make one it would read every key. So the
//! ids come from the gateway's memory, and only these keys are read.

use std::{collections::HashSet, sync::Arc};

use axum::extract::{RawQuery, State};
use oncegate_core::domain::KeyId;
use oncegate_ledger::{Entry, KeyState, LedgerError};
use tokio::task::JoinSet;

use super::{super::problem::Problem, Answered, Api, answer, view};

/// Each key costs a read of the ledger.
const MAX_IN_FLIGHT: usize = 50;
const MAX_NEWEST: usize = 100;
const DEFAULT_NEWEST: usize = 15;

pub(super) async fn in_flight(State(api): State<Api>) -> Answered {
    let keys = api.directory.executing();
    let mut entries = read(&api, &keys, MAX_IN_FLIGHT).await?;
    // Others have ended meanwhile.
    entries.retain(|entry| entry.state == KeyState::InProgress);
    Ok(answer(&view::own_keys(keys.len(), &entries, &*api.directory)))
}

pub(super) async fn newest(State(api): State<Api>, RawQuery(query): RawQuery) -> Answered {
    let (mut route, mut limit) = (None, DEFAULT_NEWEST);
    for (name, value) in form_urlencoded::parse(query.unwrap_or_default().as_bytes()) {
        match (&*name, value.parse::<usize>()) {
            ("route", _) => route = Some(value.into_owned()).filter(|route| !route.is_empty()),
            ("limit", Ok(number @ 1..=MAX_NEWEST)) => limit = number,
            _ => {
                let detail = format!("the query may have route, and limit from 1 to {MAX_NEWEST}");
                return Err(Problem::bad_request(detail));
            }
        }
    }
    let keys = api.directory.newest(route.as_deref());
    let mut entries = read(&api, &keys, limit).await?;
    // An alias shows its key.
    let mut seen = HashSet::new();
    entries.retain(|entry| seen.insert(entry.key));
    Ok(answer(&view::own_keys(keys.len(), &entries, &*api.directory)))
}

/// Reads the first `limit` keys, and leaves out those that are gone. Cancel safe: it only reads.
async fn read(api: &Api, keys: &[KeyId], limit: usize) -> Result<Vec<Entry>, LedgerError> {
    let mut reads = JoinSet::new();
    for (place, key) in keys.iter().copied().take(limit).enumerate() {
        let operator = Arc::clone(&api.operator);
        reads.spawn(async move { (place, operator.show(key).await) });
    }
    let mut read = reads.join_all().await;
    read.sort_unstable_by_key(|(place, _)| *place);
    // One damaged record must not hide the other keys.
    read.retain(|(_, entry)| !matches!(entry, Err(LedgerError::RecordUnreadable { .. })));
    read.into_iter().filter_map(|(_, entry)| entry.transpose()).collect()
}
