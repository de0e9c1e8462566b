//! Lists the keys without a response, for a command that opens no ledger.

use bytes::Bytes;
use oncegate_core::BoxError;
use oncegate_ledger::backend::OpenKey;

use super::{
    bulk::{KeyNodes, Keys, Shards},
    paths::Layout,
    session::{client::Client, creation::visit_existing, request_error::RequestError},
    settings::Settings,
};

/// Reads all keys, because that of a crashed gateway has no hint until another gateway has found it.
///
/// Cancel safe: it only reads.
pub(super) async fn list(settings: &Settings) -> Result<Vec<OpenKey>, BoxError> {
    let (client, layout) = visit_existing(settings).await?;
    let open = read_all(&client, &layout, settings).await;
    client.close();
    open
}

async fn read_all(
    client: &Client,
    layout: &Layout,
    settings: &Settings,
) -> Result<Vec<OpenKey>, BoxError> {
    let explained = |error: RequestError| error.explained();
    let (mut shards, mut open) = (Shards::new(client, layout), Vec::new());
    while let Some(listed) = shards.next().await.map_err(explained)? {
        let ids: Vec<_> = listed.into_iter().flat_map(|(_, ids)| ids).collect();
        let mut keys = Keys::new(client, layout, &ids).for_heap(settings.key_rules.heap());
        while let Some(nodes) = keys.next().await.map_err(explained)? {
            for KeyNodes { key, record, .. } in nodes {
                let Some(record) = record else { continue };
                let stored = settings.key_rules.codec().decode(&key, &Bytes::from(record.data));
                open.extend(OpenKey::of(stored.map_err(|error| format!("key {key}: {error}"))?));
            }
        }
    }
    Ok(open)
}
