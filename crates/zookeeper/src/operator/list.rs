//! Lists keys in pages, shard by shard, from ZooKeeper and from the record store.

use std::{collections::BTreeSet, sync::Arc};

use oncegate_core::domain::KeyId;
use oncegate_ledger::{Entry, KeyState, LedgerError, ListError, Page, Query};

use super::fresh_session;
use crate::{
    core::Core,
    entry::{read_entry, unavailable},
    hints,
    paths::Layout,
    records::{self, list::Moved},
    session::Session,
};

/// How many keys one page may read. Keys that the query leaves out cost a read, too.
const MAX_READS: usize = 2_000;

pub(super) async fn list(core: &Arc<Core>, query: Query) -> Result<Page, ListError> {
    let after: Option<KeyId> = match &query.after {
        Some(after) => Some(after.parse().map_err(|_| ListError::Cursor)?),
        None => None,
    };
    let first = after.map_or(0, |key| usize::from(key.as_bytes()[0]));
    let any = after.unwrap_or(KeyId::from_bytes([0; 32]));
    let session = fresh_session(core, &any).await?;
    // The record store has completed keys only.
    let has_moved = query.state.is_none_or(|state| state == KeyState::Completed);
    let mut page = Page::default();
    let mut reads = 0;
    for number in first..Layout::SHARDS {
        let names = session.client.children(&core.layout.shard(number)).await;
        let names = names.map_err(|error| unavailable(&error))?.unwrap_or_default();
        let present: BTreeSet<KeyId> = names.iter().filter_map(|name| name.parse().ok()).collect();
        let mut from = Some(after.filter(|key| usize::from(key.as_bytes()[0]) == number));
        while let Some(start) = from {
            let moved = if has_moved {
                records::list(core, &session, number, start).await?
            } else {
                Moved::default()
            };
            let is_next = |key: &KeyId| {
                start.is_none_or(|start| *key > start) && moved.end.is_none_or(|end| *key <= end)
            };
            let keys: BTreeSet<KeyId> = present
                .iter()
                .copied()
                .filter(is_next)
                .chain(moved.records.keys().copied())
                .collect();
            for key in keys {
                reads += 1;
                let entry = match moved.records.get(&key) {
                    Some(record) if !present.contains(&key) => {
                        Ok(Some(Entry::completed(key, record)))
                    }
                    Some(_) | None => read_noted(core, &session, key).await,
                };
                match entry {
                    Ok(Some(entry)) if is_wanted(&query, &entry) => page.entries.push(entry),
                    Ok(_) => {}
                    Err(LedgerError::RecordUnreadable { .. }) => page.unreadable.push(key),
                    Err(error) => return Err(error.into()),
                }
                if page.entries.len() >= query.limit.max(1) || reads >= MAX_READS {
                    page.next = Some(key.to_string());
                    return Ok(page);
                }
            }
            from = moved.end.map(Some);
        }
    }
    Ok(page)
}

/// Keys with an id from `first` to `last`, which are in the same shard.
pub(super) async fn between(
    core: &Core,
    first: KeyId,
    last: KeyId,
) -> Result<Vec<KeyId>, LedgerError> {
    let session = fresh_session(core, &first).await?;
    let shard = core.layout.shard(usize::from(first.as_bytes()[0]));
    let names = session.client.children(&shard).await.map_err(|error| unavailable(&error))?;
    let keys = names.iter().flatten().filter_map(|name| name.parse().ok());
    let mut keys: BTreeSet<KeyId> = keys.filter(|key| (first..=last).contains(key)).collect();
    // Two are enough to see that the id is ambiguous.
    if keys.len() < 2 {
        keys.extend(records::list::between(core, &session, first, last).await?);
    }
    Ok(keys.into_iter().collect())
}

/// Reads a key, and the note about it if it is unknown.
async fn read_noted(
    core: &Arc<Core>,
    session: &Session,
    key: KeyId,
) -> Result<Option<Entry>, LedgerError> {
    match read_entry(core, session, key).await? {
        Some(entry) if entry.state == KeyState::Unknown => hints::read(core, session, key).await,
        entry => Ok(entry),
    }
}

fn is_wanted(query: &Query, entry: &Entry) -> bool {
    query.state.is_none_or(|state| state == entry.state) && query.wants(entry)
}
