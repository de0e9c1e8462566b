//! Caches the key rules that a session has read. They are stored in the root node, whose version changes with
//! them.
//!
//! Each session reads the rules itself, so that its later reads show all keys that were written under earlier
//! rules. An outdated copy does no harm, because each transaction that begins an attempt checks the root's
//! version.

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

/// A session's cached copy of the root. While it is empty, each request reads the root itself, because a
/// shared read would stall with the thread of the caller that began it.
#[derive(Debug, Default)]
pub(crate) struct KnownRoot(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    root: Option<Arc<Root>>,
    /// Grows whenever a read in flight may be outdated, so that its result is not cached.
    doubts: u64,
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
        let doubts = match &*self.0.lock() {
            Known { root: Some(root), .. } => return Ok(Arc::clone(root)),
            Known { doubts, .. } => *doubts,
        };
        let node = client.get(layout.root()).await?;
        let node = node.ok_or(RequestError::NotSent("the root does not exist"))?;
        let rules = StoredRules::new(node.data, own.get());
        let root = Arc::new(Root { rules, version: node.stat.version });
        let mut known = self.0.lock();
        if known.doubts == doubts {
            known.root.get_or_insert_with(|| Arc::clone(&root));
        }
        Ok(root)
    }

    pub(crate) fn forget_if(&self, is_outdated: impl FnOnce(&Root) -> bool) {
        let mut known = self.0.lock();
        known.doubts += 1;
        known.root.take_if(|root| is_outdated(root));
    }
}
