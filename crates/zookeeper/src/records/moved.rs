//! The node `moved`, which every departure of a completed record changes.

use std::sync::Arc;

use oncegate_core::domain::random_id;
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use zookeeper_client::CreateMode;

use crate::{
    paths::Layout,
    record_store::{Binding, RecordStore},
    session::{
        client::{Client, Node, Op},
        error::OpenError,
        request_error::{RequestError, ServerError},
    },
};

/// What the node contains, as JSON. Without the node, there is no record store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Moved {
    /// Reserves the store for this root.
    pub(crate) deployment: Option<Uuid>,
    /// The store that has the records.
    pub(crate) store: Option<Uuid>,
    /// A server of the store with this mark has every record that has left ZooKeeper.
    pub(crate) mark: Option<Uuid>,
    /// Whether completed records leave ZooKeeper.
    pub(crate) moving: bool,
    /// About how many completed records are still in ZooKeeper.
    pub(crate) waiting: u32,
    /// Whether these are too many for a new key.
    pub(crate) is_full: bool,
    /// When and why an operator gave up lost records.
    pub(crate) accepted_loss: Option<String>,
}

/// The node as it was read.
#[derive(Clone, Debug)]
pub(crate) struct MovedNode {
    pub(crate) moved: Moved,
    /// Of its data.
    pub(crate) version: i32,
    /// The transaction that wrote it.
    pub(super) zxid: i64,
}

/// Why the node could not be read.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum MovedError {
    #[error("the node `moved` below ledger.zookeeper.root is missing")]
    Missing,
    #[error("the node `moved` below ledger.zookeeper.root was written by a newer oncegate: {0}")]
    Unreadable(Arc<serde_json::Error>),
    #[error(transparent)]
    Request(#[from] RequestError),
}

// === impl MovedNode ===

impl MovedNode {
    pub(crate) async fn read(client: &Client, layout: &Layout) -> Result<Self, MovedError> {
        let node = client.get(&layout.moved()).await?;
        Self::decode(&node.ok_or(MovedError::Missing)?)
    }

    pub(super) fn decode(node: &Node) -> Result<Self, MovedError> {
        let moved = serde_json::from_slice(&node.data);
        let moved = moved.map_err(|error| MovedError::Unreadable(Arc::new(error)))?;
        Ok(Self { moved, version: node.stat.version, zxid: node.stat.mzxid })
    }

    /// Replaces the content, unless it has changed since it was read.
    pub(crate) fn replace(&self, layout: &Layout, moved: &Moved) -> Op {
        Op::SetData { path: layout.moved(), data: encode(moved), version: self.version }
    }

    /// Changes the version alone. Belongs into every transaction that deletes or replaces a
    /// completed record.
    pub(crate) fn touch(&self, layout: &Layout) -> Op {
        self.replace(layout, &self.moved)
    }
}

/// Replaces the content of the node, unless it has changed since it was read.
pub(crate) async fn write(
    client: &Client,
    layout: &Layout,
    read: &MovedNode,
    moved: &Moved,
) -> Result<(), RequestError> {
    client.replace(&layout.moved(), &encode(moved), read.version).await
}

pub(super) fn encode(moved: &Moved) -> Vec<u8> {
    serde_json::to_vec(moved).expect("ids and numbers can be written as JSON")
}

/// Refuses a session if completed records have left ZooKeeper. This gateway would run their retries
/// again.
///
/// Must follow the creation of the session's heartbeat node. Whoever moves records first writes it
/// into `moved`, and then waits until no session is left that doesn't know the store. So either this
/// gateway sees the one, or they see the other.
pub(crate) async fn refuse_if_moved(client: &Client, layout: &Layout) -> Result<(), OpenError> {
    match MovedNode::read(client, layout).await {
        Err(MovedError::Missing) => Ok(()),
        Ok(node) if !node.moved.moving => Ok(()),
        // What this version can't read was written by one that moves records.
        Ok(_) | Err(MovedError::Unreadable(_)) => Err(OpenError::RecordsMoved),
        Err(MovedError::Request(error)) => Err(OpenError::root(layout, &error)),
    }
}

/// Finds out which store has the records of this root. The first gateway with a store decides that.
pub(crate) async fn bind(
    client: &Client,
    layout: &Layout,
    store: &dyn RecordStore,
) -> Result<Uuid, OpenError> {
    let refused = |error: RequestError| OpenError::root(layout, &error);
    loop {
        let node = match MovedNode::read(client, layout).await {
            Ok(node) => node,
            Err(MovedError::Missing) => {
                let created =
                    client.create(&layout.moved(), b"{}", CreateMode::Persistent).await.map(drop);
                match created {
                    Err(error) if !error.is_refused_with(&ServerError::NodeExists) => {
                        return Err(refused(error));
                    }
                    Ok(()) | Err(_) => continue,
                }
            }
            Err(MovedError::Unreadable(_)) => return Err(OpenError::RecordsMoved),
            Err(MovedError::Request(error)) => return Err(refused(error)),
        };
        let mut moved = node.moved;
        // The id is stored before the store knows it, so that a crash in between reserves nothing.
        if let Some(deployment) = moved.deployment {
            if let Some(store_id) = moved.store {
                store.expect(Binding { deployment, store: store_id });
                return Ok(store_id);
            }
            moved.store = Some(store.claim(deployment).await.map_err(OpenError::Records)?);
        } else {
            moved.deployment = Some(random_id());
        }
        match client.replace(&layout.moved(), &encode(&moved), node.version).await {
            // Another gateway was faster.
            Err(error) if !error.is_refused_with(&ServerError::BadVersion) => {
                return Err(refused(error));
            }
            Ok(()) | Err(_) => {}
        }
    }
}

/// Checks that the store is still the one that the session's heartbeat node names.
pub(crate) async fn confirm(
    client: &Client,
    layout: &Layout,
    store: Uuid,
) -> Result<(), OpenError> {
    let node = MovedNode::read(client, layout).await;
    match node {
        Ok(node) if node.moved.store == Some(store) => Ok(()),
        Ok(_) | Err(MovedError::Missing) => Err(OpenError::OtherRecords),
        Err(MovedError::Unreadable(_)) => Err(OpenError::RecordsMoved),
        Err(MovedError::Request(error)) => Err(OpenError::root(layout, &error)),
    }
}
