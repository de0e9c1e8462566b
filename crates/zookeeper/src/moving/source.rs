//! Seals a ledger, and reads its keys shard by shard: first from ZooKeeper, then from the record store.

use std::{collections::HashSet, sync::Arc, time::Duration};

use futures_util::future::join_all;
use oncegate_core::{
    BoxError,
    domain::{FencingToken, KeyId},
};
use oncegate_ledger::{
    BoxFuture, Counts, Day,
    codec::{Stored, decode_note},
    transfer::{Contents, Item, Key, Refusal, Source},
};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::{patience::patiently, site::Site};
use crate::{
    attempt::stored::Found,
    bulk::{KeyNodes, Keys},
    key_rules::count_keys,
    paths::Layout,
    record_store::{Binding, Range},
    records::{
        body, decode,
        moved::{Moved, MovedError, MovedNode},
    },
    session::{client::Node, error::OpenError},
};

pub(super) struct Export {
    site: Site,
    target: Uuid,
    /// The transaction that sealed the root.
    sealed: i64,
    /// The version of the list of sessions while it was empty.
    sessions: i32,
    /// `None` unless a record store can have keys.
    moved: Option<Moved>,
    stage: Stage,
    /// The keys of this shard that ZooKeeper has. The record store can have older copies.
    in_ensemble: HashSet<KeyId>,
    /// Keys that are read, but whose bodies may still be apart.
    pending: Vec<Key>,
}

/// What is read next.
enum Stage {
    Shard(usize),
    Nodes(usize, Vec<KeyId>),
    Store(usize, Option<KeyId>),
    Counts(Vec<String>),
}

/// How many rows of the record store are read at once. Each has at most 1 MiB, without a body that is apart.
const PAGE: usize = 64;

/// A page ends once its bodies have this many bytes.
const MAX_PAGE_BYTES: usize = 4 << 20;

/// How much longer than two session timeouts the sessions may take to end.
const SESSIONS_GRACE: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Finds out whether keys are in a record store, and fails if that is not configured.
async fn moved(site: &Site) -> Result<Option<Moved>, BoxError> {
    let moved = match patiently(|| MovedNode::read(&site.client, &site.core.layout)).await {
        Err(MovedError::Missing) => Moved::default(),
        read => read?.moved,
    };
    match (&site.core.records, moved.deployment.zip(moved.store)) {
        (Some(records), Some((deployment, store))) => {
            records.store.expect(Binding { deployment, store });
            Ok(Some(moved))
        }
        _ if moved.moving => Err(OpenError::RecordsMoved.into()),
        (Some(records), None) if records.store.owner().await?.is_some() => {
            let reason = "the record store belongs to a ledger, but the node `moved` does not name \
                it, so an export would miss keys; run `oncegate doctor` first, then correct \
                ledger.records, restore that node, or run `oncegate ledger accept-loss`";
            Err(reason.into())
        }
        _ => Ok(None),
    }
}

/// Old builds don't check `history`, so only the end of their sessions stops them. Returns the
/// version of the empty list.
async fn wait_for_gateways(site: &Site) -> Result<i32, BoxError> {
    let until = Instant::now() + 2 * site.core.settings.ensemble.session_timeout + SESSIONS_GRACE;
    loop {
        let version = site.sessions_version().await?;
        let names = site.children(&site.core.layout.gateways()).await?;
        let Some(name) = names.first() else {
            // The last session can have ended between the two reads.
            if site.sessions_version().await? == version {
                return Ok(version);
            }
            continue;
        };
        if Instant::now() >= until {
            return Err(format!("{name} still has a session; stop that gateway").into());
        }
        sleep(POLL_INTERVAL).await;
    }
}

// === impl Export ===

impl Export {
    pub(super) async fn start(site: Site, target: Uuid) -> Result<(Contents, Self), BoxError> {
        // Before the seal too, so that a wrong configuration changes nothing.
        moved(&site).await?;
        let state = loop {
            let state = site.read().await?;
            let sealed = state.standing.sealed_for(target)?;
            if state.standing.phase == sealed {
                break state;
            }
            site.store(&state, sealed).await?;
        };
        let sessions = wait_for_gateways(&site).await?;
        site.stamp().await?;
        site.core.sessions.history.note_import(&state.head);
        let moved = moved(&site).await?;
        let keys = count_keys(&site.client, &site.core.layout).await.ok();
        let keys = keys.filter(|_| moved.is_none());
        let export = Self {
            site,
            target,
            sealed: state.zxid,
            sessions,
            moved,
            stage: Stage::Shard(0),
            in_ensemble: HashSet::new(),
            pending: Vec::new(),
        };
        Ok((Contents { id: state.standing.id, rules: state.rules, keys }, export))
    }

    async fn page(&mut self) -> Result<Option<Vec<Item>>, BoxError> {
        if !self.pending.is_empty() {
            return self.with_bodies().await.map(Some);
        }
        let (site, layout) = (&self.site, &self.site.core.layout);
        match &mut self.stage {
            Stage::Shard(Layout::SHARDS) => {
                self.stage = Stage::Counts(site.children(&layout.watched()).await?);
            }
            &mut Stage::Shard(shard) => {
                let names = site.children(&layout.shard(shard)).await?;
                let ids = names.iter().filter_map(|name| name.parse().ok());
                self.stage = Stage::Nodes(shard, ids.collect());
                self.in_ensemble.clear();
            }
            Stage::Nodes(shard, ids) if ids.is_empty() => self.stage = Stage::Store(*shard, None),
            Stage::Nodes(_, ids) => {
                let left = ids.as_slice();
                let read = patiently(|| async move {
                    Keys::new(&site.client, layout, left).without_sample().next().await
                });
                let read = read.await.map_err(|error| site.failed(&error))?.unwrap_or_default();
                ids.drain(..read.len());
                let reads = read.into_iter().map(|nodes| read_key(site, nodes));
                for key in join_all(reads).await {
                    self.pending.extend(key?);
                }
                self.in_ensemble.extend(self.pending.iter().map(|key| key.id));
            }
            &mut Stage::Store(shard, from) => self.stage = self.read_store(shard, from).await?,
            Stage::Counts(names) => {
                let Some(name) = names.pop() else { return Ok(None) };
                return Ok(Some(read_counts(site, &name).await?.into_iter().collect()));
            }
        }
        Ok(Some(Vec::new()))
    }

    /// Reads the next records of a shard. Fails unless the server has all that have left ZooKeeper.
    async fn read_store(&mut self, shard: usize, from: Option<KeyId>) -> Result<Stage, BoxError> {
        let core = &self.site.core;
        let (Some(records), Some(moved)) = (&core.records, &self.moved) else {
            return Ok(Stage::Shard(shard + 1));
        };
        let (mut first, mut last) = ([0; 32], [0xff; 32]);
        first[0] = u8::try_from(shard)?;
        last[0] = first[0];
        let (from, to) = (from.unwrap_or(KeyId::from_bytes(first)), KeyId::from_bytes(last));
        let range =
            Range { from, to, now: core.time().last_expiry(), limit: PAGE, mark: moved.mark };
        let rows = records.store.list(range).await?;
        // A key can have several rows, so the next page reads the last key of a full one again.
        let next = rows.last().map(|(id, _)| *id).filter(|_| rows.len() == PAGE);
        if next == Some(from) {
            return Err(format!("key {from} has too many rows in the record store").into());
        }
        for rows in rows.chunk_by(|one, other| one.0 == other.0) {
            let id = rows[0].0;
            if Some(id) == next || self.in_ensemble.contains(&id) {
                continue;
            }
            let found = rows.iter().map(|(_, value)| decode(&records.codec, &id, value));
            let found: Vec<_> =
                found.collect::<Result<_, _>>().map_err(|error| format!("key {id}: {error}"))?;
            let newest = found.into_iter().max_by_key(|record| record.expires_at);
            self.pending.extend(newest.map(|record| Key::completed(id, record)));
        }
        Ok(if next.is_some() { Stage::Store(shard, next) } else { Stage::Shard(shard + 1) })
    }

    async fn with_bodies(&mut self) -> Result<Vec<Item>, BoxError> {
        let (mut items, mut bytes) = (Vec::new(), 0);
        while bytes < MAX_PAGE_BYTES
            && let Some(mut key) = self.pending.pop()
        {
            if let Stored::Completed(record) = key.stored {
                let whole = body::fetch(&self.site.core, &key.id, Arc::new(record)).await?;
                key.stored = Stored::Completed(Arc::unwrap_or_clone(whole));
            }
            let item = Item::from(key);
            bytes += item.body_size();
            items.push(item);
        }
        Ok(items)
    }

    async fn confirm(&self) -> Result<FencingToken, BoxError> {
        let state = self.site.read().await?;
        if state.zxid != self.sealed {
            return Err(Refusal::Unsealed(self.target).into());
        }
        if self.site.sessions_version().await? != self.sessions {
            return Err(
                "a gateway had a session during the export; stop it, and export again".into()
            );
        }
        Ok(self.site.core.token(self.site.stamp().await?))
    }
}

impl Source for Export {
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Vec<Item>>, BoxError>> {
        Box::pin(self.page())
    }

    fn finish(&mut self) -> BoxFuture<'_, Result<FencingToken, BoxError>> {
        Box::pin(self.confirm())
    }
}

async fn get(site: &Site, path: &str) -> Result<Option<Node>, BoxError> {
    patiently(|| site.client.get(path)).await.map_err(|error| site.failed(&error))
}

/// `None` if the key has no record, or if that has expired.
async fn read_key(site: &Site, nodes: KeyNodes) -> Result<Option<Key>, BoxError> {
    let core = &site.core;
    let KeyNodes { key: id, record: Some(value), .. } = nodes else { return Ok(None) };
    let found = Found::read(&id, value, core).map_err(|error| format!("key {id}: {error}"))?;
    Ok(match found.stored {
        _ if found.is_expired => None,
        Stored::Completed(record) => Some(Key::completed(id, record)),
        Stored::Intent { intent, ended_at } => {
            let note = get(site, &core.layout.hint(&id))
                .await?
                .and_then(|hint| decode_note(&hint.data, intent.token));
            let timeout = core.settings.ensemble.session_timeout;
            Some(Key { note, ..Key::unknown(id, intent, ended_at, found.written_at, timeout) })
        }
    })
}

/// Reads a node with a name like `2026-12-17-gateway`.
async fn read_counts(site: &Site, name: &str) -> Result<Option<Item>, BoxError> {
    let node = get(site, &format!("{}/{name}", site.core.layout.watched())).await?;
    Ok(node.zip(Day::at_start_of(name)).and_then(|(node, day)| {
        let gateway = name.strip_prefix(&format!("{day}-"))?.to_owned();
        Some(Item::Counts { day, gateway, counts: Counts::read(&node.data) })
    }))
}
