//! Sends the operations of several steps to the servers, in one transaction.

use std::sync::Arc;

use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;
use zookeeper_client::{Acl, Acls, MultiWriteError, SessionState};

use super::{Ops, Reply, merged::Merged};
use crate::session::{
    request_error::{Closed, RequestError},
    witness::Fence,
};

/// Applies all operations of all steps, or none. The index of an error counts them all.
pub(in super::super) trait Transactor: Send + Sync + 'static {
    fn apply(&self, steps: Vec<Ops>) -> impl Future<Output = Reply> + Send;
}

/// The servers of a session.
pub(in super::super) struct Servers {
    pub(in super::super) library: zookeeper_client::Client,
    pub(in super::super) acls: Arc<[Acl]>,
    /// Drops a transaction in flight, and with it the use of `library`.
    pub(in super::super) closed: CancellationToken,
    pub(in super::super) fence: Arc<Fence>,
    /// Keeps transactions and heartbeats in order while they wait for a connection. Barriers rely on
    /// that order.
    pub(in super::super) order: Arc<Mutex<()>>,
}

// === impl Servers ===

impl Servers {
    /// Waits while the session has no connection. The library would queue a write, and send it even
    /// after the session was closed. Its unread reply could then hide that the witness went back.
    async fn connected(&self) {
        let mut watcher = self.library.state_watcher();
        while watcher.state() == SessionState::Disconnected {
            watcher.changed().await;
        }
    }
}

impl Transactor for Servers {
    async fn apply(&self, steps: Vec<Ops>) -> Reply {
        if self.closed.is_cancelled() {
            return Err(RequestError::NotSent("the session is closed"));
        }
        let merged = Merged::new(&steps);
        let reply = async {
            let mut writer = self.library.new_multi_writer();
            let fence = self.fence.ops();
            for (index, op) in merged.ops().chain(&fence).enumerate() {
                let added = op.add_to(&mut writer, Acls::new(&self.acls));
                added.map_err(|source| MultiWriteError::OperationFailed { index, source })?;
            }
            let turn = self.order.lock().await;
            self.connected().await;
            let before = self.fence.witness.newest();
            // The library queues a request when it is called, not when it is awaited.
            let reply = writer.commit();
            drop(turn);
            let count = merged.ops().count();
            self.fence.verify(before, count, reply.await.map_err(RequestError::from))
        };
        let reply = self.closed.run_until_cancelled(reply).await;
        merged.spread(reply.unwrap_or_else(|| Err(RequestError::InDoubt(Arc::new(Closed)))))
    }
}
