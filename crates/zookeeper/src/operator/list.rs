//! Lists keys in pages, shard by shard, from ZooKeeper and from the record store.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use futures_util::future::join_all;
use oncegate_core::domain::KeyId;
use oncegate_ledger::{Entry, KeyState, LedgerError, ListError, Page, Query, codec::Stored};

use super::{fresh_session, scan::BATCH};
use crate::{
    attempt::stored::Found,
    bulk::{KeyNodes, Keys},
    core::Core,
    entry::{read_entry, unavailable},
    hints,
    paths::Layout,
    records::{self, list::Moved},
    session::Session,
};

/// How many keys one page may read. Keys that the query leaves out cost a read, too.
const MAX_READS: usize = 2_000;

/// `None` if the key is absent.
type Read = Result<Option<Entry>, LedgerError>;

/// A page while it is read.
struct Listing<'a> {
    core: &'a Arc<Core>,
    session: &'a Session,
    query: &'a Query,
    page: Page,
    reads: usize,
}

/// Only reads keys and corrects their hints, so it can be dropped anywhere.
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
    let mut listing =
        Listing { core, session: &session, query: &query, page: Page::default(), reads: 0 };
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
            let in_nodes = present.iter().copied().filter(is_next);
            let in_store = moved.records.keys().chain(&moved.unreadable).copied();
            let keys: BTreeSet<KeyId> = in_nodes.chain(in_store).collect();
            listing.read(&Vec::from_iter(keys), &present, &moved).await?;
            if listing.page.next.is_some() {
                return Ok(listing.page);
            }
            from = moved.end.map(Some);
        }
    }
    Ok(listing.page)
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
async fn read_noted(core: &Arc<Core>, session: &Session, key: KeyId) -> Read {
    match read_entry(core, session, key).await? {
        Some(entry) if entry.state == KeyState::Unknown => hints::read(core, session, key).await,
        entry => Ok(entry),
    }
}

fn is_wanted(query: &Query, entry: &Entry) -> bool {
    query.state.is_none_or(|state| state == entry.state) && query.wants(entry)
}

// === impl Listing ===

impl Listing<'_> {
    /// Adds `keys` in their order, until the page is full and gets its `next`. Those that are not
    /// `present` in ZooKeeper have `moved`.
    async fn read(
        &mut self,
        mut keys: &[KeyId],
        present: &BTreeSet<KeyId>,
        moved: &Moved,
    ) -> Result<(), LedgerError> {
        while !keys.is_empty() {
            let (batch, rest) = keys.split_at(self.batch_size().min(keys.len()));
            keys = rest;
            let in_nodes: Vec<KeyId> =
                batch.iter().copied().filter(|key| present.contains(key)).collect();
            let mut nodes = self.read_nodes(&in_nodes).await?;
            for &key in batch {
                match (nodes.remove(&key), moved.records.get(&key)) {
                    (Some(Ok(entry)), _) => self.add(entry),
                    (None, Some(record)) => self.add(Some(Entry::completed(key, record))),
                    (Some(Err(LedgerError::RecordUnreadable { .. })), _) | (None, None) => {
                        self.page.unreadable.push(key);
                    }
                    (Some(Err(error)), _) => return Err(error),
                }
                self.reads += 1;
                if self.missing_entries() == 0 || self.reads >= MAX_READS {
                    self.page.next = Some(key.to_string());
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, entry: Option<Entry>) {
        self.page.entries.extend(entry.filter(|entry| is_wanted(self.query, entry)));
    }

    fn missing_entries(&self) -> usize {
        self.query.limit.max(1).saturating_sub(self.page.entries.len())
    }

    /// Reads no more than the page needs, unless the query leaves out many keys.
    fn batch_size(&self) -> usize {
        let left_out = self.reads - self.page.entries.len();
        self.missing_entries().max(left_out).min(MAX_READS - self.reads)
    }

    /// Reads records in bulk. The result has each of the `keys`.
    async fn read_nodes(&self, keys: &[KeyId]) -> Result<BTreeMap<KeyId, Read>, LedgerError> {
        let (core, session) = (self.core, self.session);
        let wants_intents = self.query.state != Some(KeyState::Completed);
        let (mut found, mut unclear) = (BTreeMap::new(), Vec::new());
        let mut rounds =
            Keys::new(&session.client, &core.layout, keys).for_heap(core.settings.key_rules.heap());
        while let Some(round) = rounds.next().await.map_err(|error| unavailable(&error))? {
            for KeyNodes { key, record, .. } in round {
                let read = match record.map(|node| Found::read(&key, node, core)) {
                    Some(Ok(Found { stored: Stored::Completed(record), is_expired, .. })) => {
                        Some(Ok((!is_expired).then(|| Entry::completed(key, &record))))
                    }
                    // The state of an intent depends on the key's lock.
                    Some(Ok(_)) if wants_intents => None,
                    // The record may have moved since the store was read.
                    None if core.records.is_some() => None,
                    Some(Ok(_)) | None => Some(Ok(None)),
                    Some(Err(error)) => Some(Err(error)),
                };
                match read {
                    Some(read) => drop(found.insert(key, read)),
                    None => unclear.push(key),
                }
            }
        }
        for batch in unclear.chunks(BATCH) {
            let reads = batch.iter().map(|key| read_noted(core, session, *key));
            found.extend(batch.iter().copied().zip(join_all(reads).await));
        }
        Ok(found)
    }
}
