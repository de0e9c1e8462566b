//! Remembers the key rules that a session has read. The version of the root is their generation.
//!
//! Each session reads them itself, so that its later reads show all keys of earlier generations. They may
//! be outdated, because each transaction that writes an intent checks their version.

use std::sync::Arc;

use oncegate_ledger::{CurrentRules, stored_rules::StoredRules};
use parking_lot::Mutex;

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
pub(crate) struct KnownRoot {
    /// Not behind `reading`, where the requests of all threads would form a queue.
    root: Mutex<Option<Arc<Root>>>,
    reading: tokio::sync::Mutex<()>,
}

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
        if let Some(root) = self.known() {
            return Ok(root);
        }
        let _reading = self.reading.lock().await;
        if let Some(root) = self.known() {
            return Ok(root);
        }
        let node = client.get(layout.root()).await?;
        let node = node.ok_or(RequestError::NotSent("the root does not exist"))?;
        let rules = StoredRules::new(node.data, own.get());
        Ok(Arc::clone(
            self.root.lock().insert(Arc::new(Root { rules, version: node.stat.version })),
        ))
    }

    pub(crate) async fn forget_if(&self, is_outdated: impl FnOnce(&Root) -> bool) {
        let _reading = self.reading.lock().await;
        self.root.lock().take_if(|root| is_outdated(root));
    }

    fn known(&self) -> Option<Arc<Root>> {
        self.root.lock().clone()
    }
}
