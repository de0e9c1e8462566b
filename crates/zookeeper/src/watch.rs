//! Stores the requests of watched routes, and their counts.

use std::{sync::Arc, time::Duration};

use oncegate_core::{
    domain::{FencingToken, KeyId},
    telemetry::ensemble::Operation,
};
use oncegate_ledger::{
    BoxFuture, Counts, Day, Earlier, Entry, KEPT, LedgerError, Watch, WatchedRequest,
};
use tokio::time::Instant;
use zookeeper_client::CreateMode;

use super::{
    ZooKeeper,
    core::Core,
    entry::{read, read_entry, unavailable},
    records,
    session::{
        Session,
        client::Op,
        prepare,
        request_error::{RequestError, ServerError},
    },
};

impl Watch for ZooKeeper {
    fn remember(
        &self,
        request: WatchedRequest,
        response: Option<String>,
    ) -> BoxFuture<'_, Result<Option<Earlier>, LedgerError>> {
        Box::pin(remember(&self.core, request, response))
    }

    fn store_counts(
        &self,
        day: Day,
        gateway: &str,
        counts: &Counts,
    ) -> BoxFuture<'_, Result<(), LedgerError>> {
        let (name, counts) = (format!("{day}-{gateway}"), counts.to_json());
        Box::pin(async move {
            let session = session(&self.core, &KeyId::from_bytes([0; 32])).await?;
            let stored = store_counts(&self.core, &session, &name, &counts).await;
            stored.map_err(|error| unavailable(&error))
        })
    }
}

async fn session(core: &Core, key: &KeyId) -> Result<Arc<Session>, LedgerError> {
    let until = Instant::now() + core.settings.timeout;
    core.sessions.usable_until(key, until).await.ok_or_else(|| core.unavailable())
}

/// Creates a completed record without a lock, or replaces an expired one. Only watched requests have such
/// keys, so there is no intent to protect. A full ledger stores nothing, but still finds an earlier request.
async fn remember(
    core: &Core,
    request: WatchedRequest,
    response: Option<String>,
) -> Result<Option<Earlier>, LedgerError> {
    let key = request.key;
    let session = session(core, &key).await?;
    let earlier = async || {
        let entry = read_entry(core, &session, key).await?;
        Ok::<_, LedgerError>(entry.map(Earlier::from))
    };
    let found = read(core, &session, key).await?.map(|(_, found)| found);
    if found.as_ref().is_some_and(|found| !found.is_expired)
        && let Some(earlier) = earlier().await?
    {
        return Ok(Some(earlier));
    }
    let paths = core.layout.key(&key);
    let (token, now) = (FencingToken::new(0), core.time().retention_start());
    let record = request.into_noted_record(response.as_deref(), token, now);
    let (path, data) = (paths.record, core.codec.encode_record(&key, &record));
    let record_bytes = data.len();
    let mut ops = match found {
        Some(expired) => vec![Op::SetData { path, data, version: expired.version }],
        None => vec![Op::CreateContainer { path: paths.node }, Op::Create { path, data }],
    };
    if let Some(store) = &core.records {
        let until = Instant::now() + core.settings.timeout;
        match store.look(&session, (key, Duration::ZERO), until).await? {
            records::Found::Completed(record) => {
                return Ok(Some(Entry::completed(key, &record).into()));
            }
            // The room that is left is for protected requests.
            records::Found::Absent { is_full: true, .. } => return Err(core.unavailable()),
            records::Found::Absent { moved, is_full: false } => {
                ops.push(records::check(&core.layout, moved));
            }
        }
    }
    let heap = core.settings.key_rules.heap();
    core.heap.check_room(heap)?;
    core.heap.storing(record_bytes, heap);
    match session.transact(Operation::MultiBegin, ops).await {
        Ok(_) => Ok(None),
        // An equal request was faster.
        Err(RequestError::Refused {
            index: 0,
            error: ServerError::NodeExists | ServerError::BadVersion,
        }) => {
            if !session.barrier().await {
                return Err(core.unavailable());
            }
            earlier().await
        }
        Err(error) => Err(unavailable(&error)),
    }
}

/// Replaces the node with the counts of a gateway on a day.
async fn store_counts(
    core: &Core,
    session: &Session,
    name: &str,
    counts: &[u8],
) -> Result<(), RequestError> {
    /// Matches every version.
    const ANY: i32 = -1;
    let (client, parent) = (&session.client, core.layout.watched());
    let path = format!("{parent}/{name}");
    match client.replace(&path, counts, ANY).await {
        Err(error) if error.is_refused_with(&ServerError::NoNode) => {}
        replaced => return replaced,
    }
    // The first counts of this gateway today.
    prepare::create(client, &parent).await?;
    let oldest = Day::before(core.time().earliest(), KEPT);
    for name in client.children(&parent).await?.unwrap_or_default() {
        if Day::at_start_of(&name).is_some_and(|day| day < oldest) {
            // Another gateway may delete it, too.
            client.delete(&format!("{parent}/{name}")).await.ok();
        }
    }
    client.create(&path, counts, CreateMode::Persistent).await.map(drop)
}

/// The counts of the last `days`, today included, of all gateways.
pub(super) async fn watched(
    core: &Core,
    session: &Session,
    days: u32,
) -> Result<Vec<Counts>, LedgerError> {
    let (client, parent) = (&session.client, core.layout.watched());
    let names = client.children(&parent).await.map_err(|error| unavailable(&error))?;
    let wanted: Vec<Day> = Day::last(core.time().now(), days).collect();
    let mut all = Vec::new();
    for name in names.unwrap_or_default() {
        if Day::at_start_of(&name).is_some_and(|day| wanted.contains(&day)) {
            let node = client.get(&format!("{parent}/{name}")).await;
            let node = node.map_err(|error| unavailable(&error))?;
            all.extend(node.map(|node| Counts::read(&node.data)));
        }
    }
    Ok(all)
}
