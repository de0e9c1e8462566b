//! Moves a connection to the new address of its server's name, without a failed call.
//!
//! If the new address leads to another server, the connection stays. The surveys decide between two
//! primaries.

use std::time::Duration;

use oncegate_core::in_process;
use oncegate_ledger::names::FOLLOW_INTERVAL;
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::Store;

/// A connection, and the id of its server.
type Opened = (Box<dyn Store>, String);

#[derive(Debug)]
pub(super) struct Successor {
    checked_at: Instant,
    opening: Option<AbortOnDropHandle<Option<Opened>>>,
}

// === impl Successor ===

impl Successor {
    pub(super) fn new() -> Self {
        Self { checked_at: Instant::now(), opening: None }
    }

    /// Returns a connection that can replace `store`, once it has opened in the background within
    /// `limit`. Never waits.
    pub(super) async fn take(&mut self, store: &dyn Store, limit: Duration) -> Option<Opened> {
        if let Some(opened) = self.opening.take_if(|opening| opening.is_finished()) {
            return opened.await.ok().flatten();
        }
        if self.opening.is_none() && self.checked_at.elapsed() >= FOLLOW_INTERVAL {
            self.checked_at = Instant::now();
            let mut new = store.successor()?;
            let opening = async move {
                let status = timeout(limit, new.status()).await.ok()?.ok()?;
                Some((new, status.server))
            };
            self.opening = Some(AbortOnDropHandle::new(tokio::spawn(in_process(opening))));
        }
        None
    }
}
