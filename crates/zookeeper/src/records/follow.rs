//! Keeps what this gateway knows of the node `moved` up to date.

use std::sync::Arc;

use oncegate_core::in_process;
use tokio::time::sleep;

use super::{MAX_PAUSE, MIN_PAUSE, Records, moved::MovedNode};
use crate::core::Core;

/// Starts to follow `moved`, if the ledger has a record store.
pub(crate) fn start(core: &Arc<Core>, runtime: &tokio::runtime::Handle) {
    let Some(records) = &core.records else { return };
    let (following, records) = (Arc::clone(core), Arc::clone(records));
    drop(runtime.spawn(in_process(async move {
        let closing = following.closing.clone();
        closing.run_until_cancelled(records.follow(&following)).await;
    })));
}

// === impl Records ===

impl Records {
    /// Reads `moved` again whenever it changes, until the ledger closes.
    async fn follow(&self, core: &Core) {
        let mut is_lost = false;
        loop {
            let Some(session) = core.sessions.any() else {
                sleep(MIN_PAUSE).await;
                continue;
            };
            self.forget_lost(&session);
            let Ok(read) = session.client.get_and_watch(&self.layout.moved()).await else {
                sleep(MIN_PAUSE).await;
                continue;
            };
            let node = read.as_ref().map(|(node, _)| MovedNode::decode(node));
            let was_lost = is_lost;
            is_lost = match node {
                Some(Ok(node)) if self.is_known(&node) => {
                    self.publish(&node);
                    false
                }
                None | Some(Ok(_)) => true,
                Some(Err(_)) => false,
            };
            if is_lost && !was_lost {
                self.report_loss();
            }
            let Some((_, watcher)) = read else {
                sleep(MAX_PAUSE).await;
                continue;
            };
            tokio::select! {
                () = watcher.changed() => {}
                () = session.lost.cancelled() => {}
            }
        }
    }
}
