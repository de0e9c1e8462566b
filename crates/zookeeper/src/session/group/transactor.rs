//! Sends the operations of several steps to the servers, in one transaction.

use std::sync::Arc;

use tokio::sync::Mutex;
use zookeeper_client::Acl;

use super::{Ops, Reply, merged::Merged};
use crate::session::{
    link::Link,
    request_error::{Closed, RequestError},
    standing::SharedStanding,
    witness::Fence,
};

/// Applies all operations of all steps, or none. The index of an error counts them all.
pub(in super::super) trait Transactor: Send + Sync + 'static {
    fn apply(&self, steps: Vec<Ops>) -> impl Future<Output = Reply> + Send;
}

/// The servers of a session.
pub(in super::super) struct Servers {
    pub(in super::super) link: Link,
    pub(in super::super) acls: Arc<[Acl]>,
    pub(in super::super) fence: Arc<Fence>,
    pub(in super::super) standing: Arc<SharedStanding>,
    /// Keeps transactions and heartbeats in order while they wait for a connection. Barriers rely on
    /// that order.
    pub(in super::super) order: Arc<Mutex<()>>,
}

// === impl Servers ===

impl Transactor for Servers {
    async fn apply(&self, steps: Vec<Ops>) -> Reply {
        if self.link.closed.is_cancelled() {
            return Err(RequestError::NotSent("the session is closed"));
        }
        let merged = Merged::new(&steps);
        let reply = async {
            let (fence, sent) = (self.fence.ops(), self.standing.now());
            let turn = self.order.lock().await;
            let wire = self.link.wire().await.ok_or(RequestError::InDoubt(Arc::new(Closed)))?;
            let before = self.fence.witness.newest();
            // A wire queues a request when it is called, not when it is awaited.
            let reply = wire.multi(&mut merged.ops().chain(&fence), &self.acls);
            drop(turn);
            let count = merged.ops().count();
            let reply = reply.await.map_err(RequestError::from);
            let results = self.fence.verify(before, count, reply, || self.link.server())?;
            // Here a write counts for the lease even if its reply is late, or its caller has left.
            self.standing.record_write(sent);
            Ok(results)
        };
        let reply = self.link.closed.run_until_cancelled(reply).await;
        merged.spread(reply.unwrap_or_else(|| Err(RequestError::InDoubt(Arc::new(Closed)))))
    }
}
