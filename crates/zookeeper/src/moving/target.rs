//! Writes the items of an export into an importing ledger.
//!
//! Each transaction also rewrites the root, by version. So it fails after another import has begun,
//! after the move was cancelled, and if the servers have lost the transaction before it. For the same reason, a
//! transaction can be sent twice, but is applied only once.

use std::mem;

use oncegate_core::{
    BoxError,
    domain::{KeyId, Record, random_id},
};
use oncegate_ledger::{
    BoxFuture,
    codec::{Stored, encode_note},
    transfer::{Item, Key, Opening, Phase, Refusal, Target},
};
use uuid::Uuid;

use super::{patience::patiently, site::Site};
use crate::{
    heap::{
        self,
        cache::Largest,
        recent::{Recent, max_transaction},
    },
    paths::Layout,
    record_store::Copied,
    records::{
        body,
        moved::{self, Moved, MovedNode},
    },
    session::{
        client::Op,
        history::Imported,
        op,
        request_error::{RequestError, ServerError},
    },
};

pub(super) struct Import {
    site: Site,
    /// The version that this import has given the root.
    version: i32,
    /// The version that it has given `history`. Another import raises that when it takes over.
    history_version: i32,
    /// The next transaction, and its size in bytes.
    ops: Vec<Op>,
    bytes: usize,
    /// What the nodes of the keys so far take in the servers' heap.
    heap_bytes: u64,
    /// The records that would take the most in the servers' response cache.
    largest: Largest,
    recent: Recent,
    /// Whether completed records go straight into a record store.
    has_store: bool,
    /// Stands for all records that were written there.
    mark: Option<Uuid>,
}

/// The most bytes of a transaction with several keys.
const MAX_TRANSACTION_BYTES: usize = 256 * 1024;

/// The largest body in a node. That leaves room for the headers in a packet of 1 MiB.
const MAX_NODE_BODY: usize = 512 * 1024;

// === impl Import ===

impl Import {
    pub(super) async fn start(site: Site, id: Uuid) -> Result<Self, BoxError> {
        let (version, history_version) = loop {
            let state = site.read().await?;
            state.standing.ensure_importing(id)?;
            if site.store(&state, Phase::Importing).await? {
                break (state.version.wrapping_add(1), state.head.version.wrapping_add(1));
            }
        };
        let (client, layout) = (&site.client, &site.core.layout);
        site.create(&layout.watched()).await?;
        let records = site.core.records.as_ref().filter(|records| records.pace.moves);
        if let Some(records) = records {
            patiently(|| moved::bind(client, layout, &*records.store)).await?;
        }
        let has_store = records.is_some();
        let mut import = Self {
            site,
            version,
            history_version,
            ops: Vec::new(),
            bytes: 0,
            heap_bytes: 0,
            largest: Largest::default(),
            recent: Recent::default(),
            has_store,
            mark: None,
        };
        import.clear().await?;
        Ok(import)
    }

    /// Deletes the nodes of earlier imports. Their rows in a record store stay, because those never
    /// change: an export of the same sealed source has the same.
    async fn clear(&mut self) -> Result<(), BoxError> {
        let layout = self.site.core.layout.clone();
        let delete = |path| Op::Delete { path, version: None };
        for shard in (0..Layout::SHARDS).map(|shard| layout.shard(shard)) {
            for name in self.site.children(&shard).await? {
                let paths = layout.key(&name.parse()?);
                self.add(vec![delete(paths.record), delete(paths.node)]).await?;
            }
        }
        for parent in [layout.hints(), layout.watched()] {
            for name in self.site.children(&parent).await? {
                self.add(vec![delete(format!("{parent}/{name}"))]).await?;
            }
        }
        self.flush().await
    }

    async fn store(&mut self, items: Vec<Item>) -> Result<(), BoxError> {
        let mut records = Vec::new();
        for item in items {
            let ops = match item {
                Item::Key(key) => match *key {
                    Key { id, stored: Stored::Completed(record), .. } if self.has_store => {
                        records.push((id, record));
                        continue;
                    }
                    key => self.nodes(key)?,
                },
                Item::Counts { day, gateway, counts } => {
                    let path = format!("{}/{day}-{gateway}", self.site.core.layout.watched());
                    vec![Op::Create { path, data: counts.to_json() }]
                }
            };
            self.add(ops).await?;
            if let Some(heap) = self.heap() {
                // Without the twelfth, each of the last keys would need hundreds of transactions.
                self.push_out_copies(heap::capacity(heap) - self.heap_bytes + heap / 12).await?;
            }
        }
        self.flush().await?;
        self.copy(records).await
    }

    fn nodes(&mut self, Key { id, stored, note }: Key) -> Result<Vec<Op>, BoxError> {
        let core = &self.site.core;
        let (data, hint) = match stored {
            Stored::Completed(record) => (core.codec.encode_record(&id, &record), None),
            Stored::Intent { intent, ended_at } => {
                let note = note.map(|probed| encode_note(intent.token, probed));
                (core.codec.encode_intent(&id, &intent, ended_at), Some(note.unwrap_or_default()))
            }
        };
        self.heap_bytes += heap::cost(data.len() as u64);
        if hint.is_some() {
            self.heap_bytes += heap::cost_of_hint();
        }
        self.largest.add(data.len() as u64);
        let estimate = self.heap_bytes + self.largest.bytes();
        if self.heap().is_some_and(|it| estimate > heap::capacity(it)) {
            return Err("the keys need more than two thirds of `ledger.zookeeper.heap`; give the \
                        servers a larger heap, or add a record store, and import again"
                .into());
        }
        let paths = core.layout.key(&id);
        let mut ops =
            vec![Op::CreateContainer { path: paths.node }, Op::Create { path: paths.record, data }];
        ops.extend(hint.map(|data| Op::Create { path: core.layout.hint(&id), data }));
        Ok(ops)
    }

    /// Writes records into the record store, and fails if that has lost earlier ones.
    async fn copy(&mut self, records: Vec<(KeyId, Record)>) -> Result<(), BoxError> {
        let Some(to) = self.site.core.records.as_ref().filter(|_| !records.is_empty()) else {
            return Ok(());
        };
        let mut rows = Vec::new();
        for (key, mut record) in records {
            body::put_apart(to, &key, &mut record).await?;
            let value = to.codec.encode_record(&key, &record);
            rows.push(Copied { key, expires_at: record.expires_at, value });
        }
        let mark = random_id();
        to.store.copy(&rows, mark).await?;
        if to.store.has([self.mark.unwrap_or(mark), mark]).await? != [true; 2] {
            return Err("the record store has lost records during the import".into());
        }
        self.mark = Some(mark);
        Ok(())
    }

    /// Writes empty transactions until the servers' copies of large ones take at most `bytes`.
    async fn push_out_copies(&mut self, bytes: u64) -> Result<(), BoxError> {
        while self.recent.bytes() > bytes {
            self.commit(Phase::Importing, b"").await?;
        }
        Ok(())
    }

    fn heap(&self) -> Option<u64> {
        self.site.core.settings.key_rules.heap()
    }

    async fn add(&mut self, ops: Vec<Op>) -> Result<(), BoxError> {
        let bytes = op::size(&ops);
        if self.bytes + bytes > MAX_TRANSACTION_BYTES.min(max_transaction(self.heap())) {
            self.flush().await?;
        }
        self.bytes += bytes;
        self.ops.extend(ops);
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), BoxError> {
        if self.ops.is_empty() { Ok(()) } else { self.commit(Phase::Importing, b"").await }
    }

    async fn commit(&mut self, phase: Phase, rules: &[u8]) -> Result<(), BoxError> {
        let mut ops = mem::take(&mut self.ops);
        ops.insert(0, self.site.set_root(phase, rules, self.version));
        self.recent.add(self.bytes, self.heap());
        (self.bytes, self.version) = (0, self.version.wrapping_add(1));
        let Err(error) = patiently(|| self.site.client.apply(&ops)).await else { return Ok(()) };
        if !matches!(error, RequestError::Refused { index: 0, error: ServerError::BadVersion }) {
            return Err(self.site.failed(&error));
        }
        if self.is_applied(phase).await? { Ok(()) } else { Err(Refusal::Superseded.into()) }
    }

    /// Whether the root has changed only because the servers have applied a try whose reply was lost.
    async fn is_applied(&self, phase: Phase) -> Result<bool, BoxError> {
        let state = self.site.read().await?;
        Ok(match phase {
            // Gateways may have written the root since. Only a whole import of this source opens the ledger.
            Phase::Open { .. } => state.standing.phase == phase,
            Phase::Importing | Phase::Sealed { .. } | Phase::Abandoned => {
                state.standing.phase == phase
                    && (state.version, state.head.version) == (self.version, self.history_version)
            }
        })
    }

    async fn end(&mut self, Opening { source, rules, token }: Opening) -> Result<(), BoxError> {
        // No gateway would know of them.
        self.push_out_copies(0).await?;
        let mut head = self.site.read().await?.head;
        // The oldest builds ignore the root.
        if let Some(name) = self.site.children(&self.site.core.layout.gateways()).await?.first() {
            return Err(format!("{name} has a session with the target; stop that gateway").into());
        }
        let zxid = self.site.stamp().await?;
        head.imported = Some(Imported { source, token_base: token.get(), zxid });
        let (client, layout) = (&self.site.client, &self.site.core.layout);
        self.ops.push(head.replace(layout));
        if let Some(mark) = self.mark {
            let node = patiently(|| MovedNode::read(client, layout)).await?;
            let moved = Moved { mark: Some(mark), moving: true, ..node.moved.clone() };
            self.ops.push(node.replace(layout, &moved));
        }
        self.commit(Phase::Open { source: Some(source) }, &rules).await
    }
}

impl Target for Import {
    fn max_body(&self) -> usize {
        if self.has_store { usize::MAX } else { MAX_NODE_BODY }
    }

    fn write(&mut self, items: Vec<Item>) -> BoxFuture<'_, Result<(), BoxError>> {
        Box::pin(self.store(items))
    }

    fn open(&mut self, opening: Opening) -> BoxFuture<'_, Result<(), BoxError>> {
        Box::pin(self.end(opening))
    }
}
