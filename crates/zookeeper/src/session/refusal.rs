//! Explains why the servers refuse to let a gateway use its root.
//!
//! They give the same error for a ledger of another login, and for a place where this login may create none.

use zookeeper_client::Error;

use super::{
    client::Client,
    request_error::{RequestError, ServerError},
};
use crate::paths::Layout;

const NOT_AUTHORIZED: ServerError = ServerError::Other(Error::NoAuth);

const MANUAL: &str = "docs/stores/zookeeper-reference.md#a-znode-that-the-owner-has-closed";

/// Says what happened and what to do. Only reads, and only after a refusal for lack of a right.
pub(crate) async fn explain(client: &Client, layout: &Layout, error: &RequestError) -> String {
    if !error.is_refused_with(&NOT_AUTHORIZED) {
        return error.explained();
    }
    let remedy = match closed_parent(client, layout).await {
        None => return error.explained(),
        Some("/") => "/; ask the ensemble's owner for a znode of your own".to_owned(),
        Some(parent) => format!(
            "{parent}; if that znode is meant for oncegate, ask its owner to add the login of \
             ledger.zookeeper.auth to its access list, and otherwise ask for a znode of your own"
        ),
    };
    format!(
        "{error}; there is no ledger yet, and this login lacks the right to read or create nodes \
         in {remedy} ({MANUAL})"
    )
}

/// Finds the root, or the nearest node above it that exists. `None` if there may be a ledger.
async fn closed_parent<'a>(client: &Client, layout: &'a Layout) -> Option<&'a str> {
    // The servers report a missing node as missing, even below a parent that is closed.
    if client.exists(&layout.shard(0)).await.ok()?.is_some() {
        return None;
    }
    let mut path = layout.root();
    while !path.is_empty() {
        match client.exists(path).await {
            Ok(None) => path = path.rsplit_once('/')?.0,
            Ok(Some(_)) => return Some(path),
            // Since 3.9, even `exists` needs permission.
            Err(error) => return error.is_refused_with(&NOT_AUTHORIZED).then_some(path),
        }
    }
    Some("/")
}
