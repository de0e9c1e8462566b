//! Remembers the key rules that a session has read. The version of the root is their generation.
//!
//! Each session reads them itself, so that its later reads show all keys of earlier generations. They may
//! be outdated, because each transaction that writes an intent checks their version.

use std::sync::Arc;

use oncegate_ledger::{CurrentRules, stored_rules::StoredRules};
use tokio::sync::Mutex;

use super::{client::Client, op::Op, request_error::RequestError};
use crate::paths::Layout;

/// The root as a session has read it.
#[derive(Debug)]
pub(crate) struct Root {
    pub(crate) rules: StoredRules,
    pub(crate) version: i32,
}

/// Requests that find it empty share one read.
#[derive(Debug, Default)]
pub(crate) struct KnownRoot(Mutex<Option<Arc<Root>>>);

// === impl Root ===

impl Root {
    /// The operation that makes a transaction fail if the rules have changed.
    pub(crate) fn check(&self, layout: &Layout) -> Op {
        Op::CheckVersion { path: layout.root().to_owned(), version: self.version }
    }
}

// === impl KnownRoot ===

impl KnownRoot {
    /// Cancel safe: the next caller reads again.
    pub(crate) async fn get(
        &self,
        client: &Client,
        layout: &Layout,
        own: &CurrentRules,
    ) -> Result<Arc<Root>, RequestError> {
        let mut known = self.0.lock().await;
        if let Some(root) = &*known {
            return Ok(Arc::clone(root));
        }
        let node = client.get(layout.root()).await?;
        let node = node.ok_or(RequestError::NotSent("the root does not exist"))?;
        let rules = StoredRules::new(node.data, own.get());
        Ok(Arc::clone(known.insert(Arc::new(Root { rules, version: node.stat.version }))))
    }

    pub(crate) async fn forget_if(&self, is_outdated: impl FnOnce(&Root) -> bool) {
        self.0.lock().await.take_if(|root| is_outdated(root));
    }
}
