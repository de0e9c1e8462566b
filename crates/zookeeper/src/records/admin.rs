//! Decisions about the record store, which the command line makes without a running gateway.

use std::sync::Arc;

use oncegate_core::domain::{KeyId, Timestamp, random_id};
use uuid::Uuid;
use zookeeper_client::CreateMode;

use super::moved::{self, Moved, MovedError, MovedNode};
use crate::{
    paths::Layout,
    record_store::{Range, RecordStore, StoreError},
    session::{
        client::Client,
        creation::visit_existing,
        error::OpenError,
        request_error::{RequestError, ServerError},
        time::ServerTime,
    },
    settings::Settings,
};

/// Why a decision was not made.
#[derive(Debug, thiserror::Error)]
pub enum RecordsError {
    #[error("the configuration has no ledger.records")]
    NoStore,
    #[error("no session with the ensemble")]
    Open(#[from] OpenError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(
        "the record store still has responses that have not expired, and their retries would run \
         again; write `move: false` into ledger.records, restart the gateways, and wait for the \
         longest retention"
    )]
    InUse,
    #[error("the record store has lost nothing: it has the mark that ZooKeeper names")]
    NothingLost,
    #[error("could not change the ledger: {0}")]
    Refused(String),
}

/// A connection for one decision.
struct Desk {
    client: Client,
    layout: Layout,
    store: Arc<dyn RecordStore>,
    time: ServerTime,
}

/// Lets gateways without the record store start again. Refused while the store has an answer that a
/// retry may need.
pub async fn leave_store(settings: &Settings) -> Result<(), RecordsError> {
    let desk = Desk::open(settings).await?;
    loop {
        let node = desk.read().await?;
        if has_records(&*desk.store, desk.time.last_expiry(), node.moved.mark).await? {
            return Err(RecordsError::InUse);
        }
        let left = Moved { deployment: node.moved.deployment, ..Moved::default() };
        if desk.replace(&node, &left).await? {
            return Ok(());
        }
    }
}

/// Goes on without the records that the store has lost. Retries of lost requests run again.
pub async fn accept_loss(settings: &Settings, reason: &str) -> Result<(), RecordsError> {
    let desk = Desk::open(settings).await?;
    loop {
        let node = desk.read().await?;
        let mark = random_id();
        let named = node.moved.mark.ok_or(RecordsError::NothingLost)?;
        let [_, has_named] = desk.store.has([mark, named]).await?;
        if has_named {
            return Err(RecordsError::NothingLost);
        }
        desk.store.copy(&[], mark).await?;
        let accepted_loss = Some(format!("{}: {reason}", desk.time.now().to_rfc3339()));
        let moved = Moved { mark: Some(mark), accepted_loss, ..node.moved.clone() };
        if desk.replace(&node, &moved).await? {
            return Ok(());
        }
    }
}

/// Binds a ledger that has lost data to the store with its records. The store keeps its ids, so the
/// connections of running gateways stay valid.
///
/// Fails if the store may have lost records, too. The ledger is then bound, as [`accept_loss`] needs.
pub(crate) async fn adopt(
    client: &Client,
    layout: &Layout,
    store: &dyn RecordStore,
) -> Result<(), RecordsError> {
    // Without an owner, the store has no records, and the first gateway claims it.
    let Some(owner) = store.owner().await? else { return Ok(()) };
    let node = match MovedNode::read(client, layout).await {
        Err(MovedError::Missing) => None,
        read => Some(read.map_err(unread)?),
    };
    let old = node.as_ref().map_or_default(|node| node.moved.clone());
    if old.store.is_some_and(|id| id != owner.store) {
        let reason = "its records are in another store; correct ledger.records.postgres";
        return Err(RecordsError::Refused(reason.to_owned()));
    }
    store.expect(owner);
    if let Some(named) = old.mark
        && !has_mark(store, named).await?
    {
        return Err(incomplete("has lost records, too, or ZooKeeper's data is over a day old"));
    }
    // The mark in a backup does not cover the records that left ZooKeeper later.
    let mark = random_id();
    store.add_mark(mark).await?;
    let has_gaps = !has_mark(store, mark).await?;
    let moved = Moved {
        deployment: Some(owner.deployment),
        store: Some(owner.store),
        mark: Some(mark),
        moving: old.moving
            || has_gaps
            || has_records(store, Timestamp::from_millis(0), Some(mark)).await?,
        ..old
    };
    let written = if let Some(node) = node {
        moved::write(client, layout, &node, &moved).await
    } else {
        client
            .create(&layout.moved(), &moved::encode(&moved), CreateMode::Persistent)
            .await
            .map(drop)
    };
    written.map_err(refused)?;
    if has_gaps { Err(incomplete("has lost records, too")) } else { Ok(()) }
}

async fn has_mark(store: &dyn RecordStore, mark: Uuid) -> Result<bool, StoreError> {
    Ok(store.has([mark; 2]).await?[0])
}

fn incomplete(finding: &str) -> RecordsError {
    RecordsError::Refused(format!(
        "the record store {finding}; run `oncegate doctor` first, bring lost records back or run \
         `oncegate records accept-loss`, then repeat this command; see OncegateRecordsLost in the \
         runbook"
    ))
}

/// Whether the store has a record that expires after `now`.
async fn has_records(
    store: &dyn RecordStore,
    now: Timestamp,
    mark: Option<Uuid>,
) -> Result<bool, StoreError> {
    let (from, to) = (KeyId::from_bytes([0; 32]), KeyId::from_bytes([0xff; 32]));
    Ok(!store.list(Range { from, to, now, limit: 1, mark }).await?.is_empty())
}

// === impl Desk ===

impl Desk {
    async fn open(settings: &Settings) -> Result<Self, RecordsError> {
        let (store, _) = settings.records.clone().ok_or(RecordsError::NoStore)?;
        let (client, layout) = visit_existing(settings).await?;
        moved::bind(&client, &layout, &*store).await?;
        // The servers' stamp on a short-lived node shows their time.
        let time = ServerTime::new(settings.clock.clone());
        let probe = format!("{}/clock-{}", layout.root(), random_id().simple());
        let created = client.create(&probe, b"", CreateMode::Ephemeral).await.map_err(refused)?;
        time.observe(created.1.mtime);
        client.delete(&probe).await.map_err(refused)?;
        Ok(Self { client, layout, store, time })
    }

    async fn read(&self) -> Result<MovedNode, RecordsError> {
        MovedNode::read(&self.client, &self.layout).await.map_err(unread)
    }

    /// Returns whether `node` had not changed.
    async fn replace(&self, node: &MovedNode, moved: &Moved) -> Result<bool, RecordsError> {
        match moved::write(&self.client, &self.layout, node, moved).await {
            Ok(()) => Ok(true),
            Err(error) if error.is_refused_with(&ServerError::BadVersion) => Ok(false),
            Err(error) => Err(refused(error)),
        }
    }
}

impl Drop for Desk {
    fn drop(&mut self) {
        self.client.close();
    }
}

fn unread(error: MovedError) -> RecordsError {
    match error {
        MovedError::Request(error) => refused(error),
        MovedError::Missing | MovedError::Unreadable(_) => RecordsError::Refused(error.to_string()),
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it maps errors")]
fn refused(error: RequestError) -> RecordsError {
    RecordsError::Refused(error.explained())
}
