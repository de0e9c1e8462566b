//! Reads all keys for a search, shard by shard: first from ZooKeeper, then from the record store.
//!
//! Records only move in that direction, so none is missed. The cursor holds the ids that are left
//! of its shard, because ZooKeeper can only list all children of a node.

use std::sync::Arc;

use futures_util::future::join_all;
use oncegate_core::domain::KeyId;
use oncegate_ledger::{Entry, KeyState, LedgerError, ListError, Page, Query, codec::Stored};

use super::fresh_session;
use crate::{
    attempt::stored::Found,
    bulk::{KeyNodes, Keys},
    core::Core,
    entry::{read_entry, unavailable},
    hints,
    paths::Layout,
    records,
    session::Session,
};

/// Intents that are read at once. Requests share the session, and wait behind them.
pub(super) const BATCH: usize = 64;

/// The hex digits of an id.
const DIGITS: usize = 64;

/// What is read next of a shard.
enum Stage {
    Names,
    /// These ids, one after the other.
    Nodes(String),
    /// The records after this one.
    Store(Option<KeyId>),
}

pub(super) async fn scan(core: &Arc<Core>, query: Query) -> Result<Page, ListError> {
    // Only a read of all keys finds those in progress.
    if query.state == Some(KeyState::InProgress) {
        return Ok(Page::default());
    }
    let session = fresh_session(core, &KeyId::from_bytes([0; 32])).await?;
    let (mut page, limit) = (Page::default(), query.limit.max(1));
    page.next = if query.state == Some(KeyState::Unknown) {
        let mut ids = match query.after {
            Some(ids) => ids,
            None => hints::keys(core, &session).await?.iter().map(ToString::to_string).collect(),
        };
        read_nodes(core, &session, &mut ids, limit, &mut page).await?;
        Some(ids).filter(|ids| !ids.is_empty())
    } else {
        let start = query.after.map_or(Some((0, Stage::Names)), |after| read_cursor(&after));
        read_shards(core, &session, start.ok_or(ListError::Cursor)?, limit, &mut page).await?
    };
    page.entries.retain(|entry| query.state.is_none_or(|state| state == entry.state));
    Ok(page)
}

/// Reads about `limit` keys. Returns the next cursor.
async fn read_shards(
    core: &Core,
    session: &Session,
    (mut shard, mut stage): (usize, Stage),
    limit: usize,
    page: &mut Page,
) -> Result<Option<String>, ListError> {
    let mut reads = 0;
    while shard < Layout::SHARDS {
        if reads >= limit {
            return Ok(Some(cursor(shard, &stage)));
        }
        stage = match stage {
            Stage::Names => {
                let names = session.client.children(&core.layout.shard(shard)).await;
                let names = names.map_err(|error| unavailable(&error))?.unwrap_or_default();
                reads += 1;
                Stage::Nodes(names.into_iter().filter(|it| it.parse::<KeyId>().is_ok()).collect())
            }
            Stage::Nodes(mut ids) => {
                reads += read_nodes(core, session, &mut ids, limit - reads, page).await?;
                if ids.is_empty() { Stage::Store(None) } else { Stage::Nodes(ids) }
            }
            Stage::Store(after) => {
                let moved = records::list(core, session, shard, after).await?;
                reads += moved.records.len() + moved.unreadable.len();
                let entries = moved.records.iter().map(|(key, it)| Entry::completed(*key, it));
                page.entries.extend(entries);
                page.unreadable.extend(moved.unreadable);
                shard += usize::from(moved.end.is_none());
                moved.end.map_or(Stage::Names, |end| Stage::Store(Some(end)))
            }
        };
    }
    Ok(None)
}

/// Removes about `limit` keys from the end of `ids`, and reads them. Returns their number.
async fn read_nodes(
    core: &Core,
    session: &Session,
    ids: &mut String,
    limit: usize,
    page: &mut Page,
) -> Result<usize, ListError> {
    let start = ids.len().saturating_sub(limit.next_multiple_of(BATCH) * DIGITS);
    let parse = |digits| str::from_utf8(digits).ok()?.parse().ok();
    let keys: Option<Vec<KeyId>> = ids.as_bytes()[start..].chunks(DIGITS).map(parse).collect();
    let keys = keys.ok_or(ListError::Cursor)?;
    ids.truncate(start);
    let mut intents = Vec::new();
    let mut reads =
        Keys::new(&session.client, &core.layout, &keys).for_heap(core.settings.key_rules.heap());
    while let Some(read) = reads.next().await.map_err(|error| unavailable(&error))? {
        for KeyNodes { key, record, .. } in read {
            match record.map(|node| Found::read(&key, node, core)) {
                Some(Ok(Found { stored: Stored::Completed(record), is_expired, .. })) => {
                    page.entries.extend((!is_expired).then(|| Entry::completed(key, &record)));
                }
                Some(Ok(_)) => intents.push(key),
                Some(Err(_)) => page.unreadable.push(key),
                None => {}
            }
        }
    }
    // Only the state of an intent depends on the key's lock.
    for batch in intents.chunks(BATCH) {
        let reads = batch.iter().map(|key| read_entry(core, session, *key));
        for (key, entry) in batch.iter().zip(join_all(reads).await) {
            match entry {
                Ok(entry) => page.entries.extend(entry),
                Err(LedgerError::RecordUnreadable { .. }) => page.unreadable.push(*key),
                Err(error) => return Err(error.into()),
            }
        }
    }
    Ok(keys.len())
}

fn cursor(shard: usize, stage: &Stage) -> String {
    match stage {
        Stage::Names => format!("{shard} names "),
        Stage::Nodes(ids) => format!("{shard} nodes {ids}"),
        Stage::Store(None) => format!("{shard} store "),
        Stage::Store(Some(after)) => format!("{shard} store {after}"),
    }
}

fn read_cursor(text: &str) -> Option<(usize, Stage)> {
    let (shard, rest) = text.split_once(' ')?;
    let stage = match rest.split_once(' ')? {
        ("names", "") => Stage::Names,
        ("nodes", ids) => Stage::Nodes(ids.to_owned()),
        ("store", "") => Stage::Store(None),
        ("store", after) => Stage::Store(Some(after.parse().ok()?)),
        _ => return None,
    };
    Some((shard.parse().ok()?, stage))
}
