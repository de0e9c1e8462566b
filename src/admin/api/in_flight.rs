//! Shows the keys that this gateway executes, the longest running first.

use std::{collections::BTreeMap, sync::Arc};

use axum::extract::State;
use oncegate_ledger::{KeyState, LedgerError};
use tokio::task::JoinSet;

use super::{Answered, Api, answer, view};

/// Each key costs a read of the ledger.
const MAX_SHOWN: usize = 50;

/// The ledger of a group of gateways has no list of all keys in progress, and to find them it would
/// read every key.
pub(super) async fn show(State(api): State<Api>) -> Answered {
    let keys = api.directory.executing();
    let mut reads = JoinSet::new();
    for (place, key) in keys.iter().copied().take(MAX_SHOWN).enumerate() {
        let operator = Arc::clone(&api.operator);
        reads.spawn(async move { Ok((place, operator.show(key).await?)) });
    }
    let read: Result<BTreeMap<_, _>, LedgerError> = reads.join_all().await.into_iter().collect();
    let mut entries: Vec<_> = read?.into_values().flatten().collect();
    // Others have ended meanwhile.
    entries.retain(|entry| entry.state == KeyState::InProgress);
    Ok(answer(view::in_flight(keys.len(), &entries, &*api.directory)))
}
