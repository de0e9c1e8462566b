//! The few requests that the ledger sends, with the limits that the client library lacks.
//!
//! A caller waits for a few seconds at most, but a request that was sent cannot be taken
//! back. Until its outcome is known, it counts as one in flight.

use std::{future::Future, sync::Arc};

use oncegate_core::telemetry::ensemble::{Operation, OperationMetrics};
use tokio::time::{Instant, timeout};
use zookeeper_client::{Acl, AuthUser, CreateMode, Error, MultiWriteResult, SessionState, Stat};

use super::{
    group::{Servers, Transactions, Transactor},
    limits::{MAX_BYTES, MOVE_TIMEOUT, Proven},
    link::{Link, StateWatcher, Watcher, catch_up, wire::Wire},
    op,
    reads::{self, Content, Read, Rounds},
    request_error::{Overdue, RequestError, ServerError},
    requests::{CLOSED, Requests},
    standing::SharedStanding,
    witness::{Fence, Witness},
};
pub(crate) use super::{op::Op, reads::Node};

/// The client of one session.
#[derive(Debug)]
pub(crate) struct Client {
    link: Link,
    /// Limits the requests in flight, apart from transactions and heartbeats.
    requests: Requests,
    transactions: Transactions,
    pub(crate) rounds: Rounds,
    order: Arc<tokio::sync::Mutex<()>>,
    acls: Arc<[Acl]>,
    metrics: OperationMetrics,
}

/// The nodes of a key at one moment.
#[derive(Debug)]
pub(crate) struct Snapshot {
    /// `None` if the key has no node.
    pub(crate) children: Option<Vec<String>>,
    pub(crate) record: Option<Node>,
}

/// The most unanswered requests of one session. With more, a server may stop reading from its connection.
const MAX_IN_FLIGHT: usize = 256;

// === impl Client ===

impl Client {
    pub(crate) fn new(link: Link, acls: Arc<[Acl]>, metrics: OperationMetrics) -> Self {
        Self {
            requests: Requests::new(link.clone(), MAX_IN_FLIGHT - Transactions::MAX_IN_FLIGHT),
            link,
            transactions: Transactions::new(&Arc::default()),
            rounds: Rounds::new(),
            order: Arc::default(),
            acls,
            metrics,
        }
    }

    /// Lets the client's transactions grow to the size that all servers are `proven` to accept.
    pub(super) fn within(self, proven: &Arc<Proven>) -> Self {
        Self { transactions: Transactions::new(proven), ..self }
    }

    /// Makes each later connection read the `witness` node before it sends a write, to notice lost writes.
    pub(super) fn watch_over(&self, witness: &Arc<Witness>) {
        *self.link.witness.lock() = Some(Arc::clone(witness));
    }

    /// Closes the session. Requests in flight are in doubt. `None` if it was closed before.
    pub(crate) fn close(&self) -> Option<StateWatcher> {
        let watcher = self.watcher();
        self.link.closed.cancel();
        watcher
    }

    /// See [`Link::server`].
    pub(crate) fn server(&self) -> String {
        self.link.server()
    }

    pub(super) fn state(&self) -> SessionState {
        self.link.state()
    }

    /// Watches the state of the session. `None` once it is closed.
    pub(super) fn watcher(&self) -> Option<StateWatcher> {
        (!self.link.closed.is_cancelled()).then(|| self.link.state_watcher())
    }

    /// Reads a node, if it exists.
    pub(crate) async fn get(&self, path: &str) -> Result<Option<Node>, RequestError> {
        let node = self.call(Operation::GetData, path, |wire, path| wire.get_data(path)).await;
        Ok(if_exists(node)?.map(|(data, stat)| Node { data, stat }))
    }

    /// Watches a node, if it exists. The watcher resolves when the node changes or is deleted.
    pub(crate) async fn watch(&self, path: &str) -> Result<Option<Watcher>, RequestError> {
        Ok(self.get_and_watch(path).await?.map(|(_, watcher)| watcher))
    }

    /// Reads a node and watches it, if it exists.
    ///
    /// Uses `getData`: a watch that `exists` sets on a missing node would stay on the server.
    pub(crate) async fn get_and_watch(
        &self,
        path: &str,
    ) -> Result<Option<(Node, Watcher)>, RequestError> {
        let watched =
            self.call(Operation::GetData, path, |wire, path| wire.get_and_watch_data(path));
        let watched = if_exists(watched.await)?;
        Ok(watched.map(|(data, stat, watch)| (Node { data, stat }, self.link.watcher(watch))))
    }

    pub(crate) async fn exists(&self, path: &str) -> Result<Option<Stat>, RequestError> {
        self.call(Operation::Exists, path, |wire, path| wire.check_stat(path)).await
    }

    /// Lists the children of a node, if it exists.
    pub(crate) async fn children(&self, path: &str) -> Result<Option<Vec<String>>, RequestError> {
        if_exists(
            self.call(Operation::GetChildren, path, |wire, path| wire.get_children(path)).await,
        )
    }

    /// Reads many nodes in one round trip, in this order. The caller limits the size of the reply.
    pub(crate) async fn read_all(&self, reads: &[Read]) -> Result<Vec<Content>, RequestError> {
        let own = reads.to_vec();
        let send = move |wire: Arc<dyn Wire>| {
            let replies: Vec<_> = reads::requests(&own).map(|it| wire.multi_read(it)).collect();
            async {
                let mut results = Vec::new();
                for reply in replies {
                    results.extend(reply.await?);
                }
                results.into_iter().map(Content::of).collect::<Result<Vec<_>, _>>()
            }
        };
        // This read is left out of the latency metric, where it would hide how long the reads of payments
        // take.
        let contents = self.requests.send(1, send).await?.0?;
        if contents.len() != reads.len() {
            return Err(Error::UnexpectedError("a read has no result".to_owned()).into());
        }
        Ok(contents)
    }

    /// How many deletions a transaction should have, if each takes `bytes` bytes. The result is at least one.
    pub(crate) fn fitting(&self, bytes: usize) -> usize {
        (self.transactions.max_deletion() / bytes).max(1)
    }

    /// Who may do what with a node.
    pub(crate) async fn acl(&self, path: &str) -> Result<Vec<Acl>, RequestError> {
        self.call(Operation::GetData, path, |wire, path| wire.get_acl(path)).await
    }

    /// The users that the servers take this session for.
    pub(crate) async fn identities(&self) -> Result<Vec<AuthUser>, RequestError> {
        self.call(Operation::GetData, "", |wire, _| wire.list_auth_users()).await
    }

    /// Lets later reads show everything that was written before this call, through any server.
    pub(crate) async fn catch_up(&self, path: &str) -> Result<(), RequestError> {
        let send = |wire: Arc<dyn Wire>, path: &str| {
            let path = path.to_owned();
            async move { catch_up(&*wire, &path).await }
        };
        self.call(Operation::GetData, path, send).await
    }

    /// The configuration of the ensemble, as the servers store it.
    pub(crate) async fn ensemble(&self) -> Result<String, RequestError> {
        let config = self.call(Operation::GetData, "", |wire, _| wire.get_config()).await?;
        Ok(String::from_utf8_lossy_owned(config))
    }

    /// This session's ephemeral nodes below `path`.
    pub(crate) async fn ephemerals(&self, path: &str) -> Result<Vec<String>, RequestError> {
        self.call(Operation::GetChildren, path, |wire, path| wire.list_ephemerals(path)).await
    }

    /// Reads the nodes of a key in one round trip. `None` if the record changed in between.
    ///
    /// Reads the record, the children and the record again, in this order. If an attempt stored its response
    /// between the first two reads, they would show an intent without a lock, which looks like an unknown
    /// outcome. The second read of the record reveals that change.
    pub(crate) async fn read_snapshot(
        &self,
        record: &str,
        node: &str,
    ) -> Result<Option<Snapshot>, RequestError> {
        let (record, node) = (record.to_owned(), node.to_owned());
        let send = move |wire: Arc<dyn Wire>| {
            let sent = (wire.get_data(&record), wire.get_children(&node), wire.get_data(&record));
            async { tokio::join!(sent.0, sent.1, sent.2) }
        };
        let ((first, children, second), time) = self.requests.send(3, send).await?;
        self.metrics.answered(Operation::GetData, time);
        let first = if_exists(first.map_err(RequestError::from))?;
        let children = if_exists(children.map_err(RequestError::from))?;
        let record = if_exists(second.map_err(RequestError::from))?;
        if first.map(|(_, stat)| stat.mzxid) != record.as_ref().map(|(_, stat)| stat.mzxid) {
            return Ok(None);
        }
        let record = record.map(|(data, stat)| Node { data, stat });
        Ok(Some(Snapshot { children, record }))
    }

    /// Creates a node. Returns its path, including the sequence number if the node is sequential.
    pub(crate) async fn create(
        &self,
        path: &str,
        data: &[u8],
        mode: CreateMode,
    ) -> Result<(String, Stat), RequestError> {
        self.write(|wire| wire.create(path, data, mode, &self.acls)).await
    }

    /// Replaces the data of a node if it has this version.
    pub(crate) async fn replace(
        &self,
        path: &str,
        data: &[u8],
        version: i32,
    ) -> Result<(), RequestError> {
        let replaced = self.write(|wire| wire.set_data(path, data, version));
        replaced.await.map(drop)
    }

    pub(crate) async fn delete(&self, path: &str) -> Result<(), RequestError> {
        self.call(Operation::Delete, path, |wire, path| wire.delete(path)).await
    }

    /// Sends a heartbeat: a write that the quorum must acknowledge. The limit on requests in flight doesn't
    /// apply to it. Waits for its reply as long as the session lasts.
    pub(super) async fn beat(
        &self,
        path: &str,
        data: &[u8],
        fence: &Arc<Fence>,
        standing: &Arc<SharedStanding>,
    ) -> Result<Stat, RequestError> {
        let started = Instant::now();
        let op =
            Op::SetData { path: path.to_owned(), data: data.to_vec(), version: op::ANY_VERSION };
        let results = self.servers(fence, standing)?.apply(vec![Arc::from([op])]).await?;
        let Some(&MultiWriteResult::SetData { stat }) = results.first() else {
            return Err(Error::UnexpectedError("a heartbeat has no result".to_owned()).into());
        };
        self.metrics.answered(Operation::Heartbeat, started.elapsed());
        Ok(stat)
    }

    /// Applies all of `ops` or none. If they are still queued in this process when the session is lost, they
    /// are not sent.
    pub(super) async fn transact(
        &self,
        operation: Operation,
        ops: Vec<Op>,
        fence: &Arc<Fence>,
        standing: &Arc<SharedStanding>,
    ) -> Result<Vec<MultiWriteResult>, RequestError> {
        if op::size(&ops) > MAX_BYTES {
            return Err(RequestError::NotSent("the request is too large for a packet"));
        }
        let servers = self.servers(fence, standing)?;
        let started = Instant::now();
        let reply = self.transactions.apply(operation, ops, servers, &fence.lost).await;
        if !matches!(reply, Err(RequestError::NotSent(_))) {
            self.metrics.answered(operation, started.elapsed());
        }
        reply
    }

    /// Applies all of `ops` or none, without the check for lost writes. A move of the ledger needs this,
    /// because it has no witness node. The announcement of an erasure uses it, too.
    pub(crate) async fn apply(&self, ops: &[Op]) -> Result<(), RequestError> {
        self.ensure_open()?;
        let reply = timeout(MOVE_TIMEOUT, async {
            let wire = self.link.wire().await.ok_or(Error::ConnectionLoss)?;
            let reply = wire.multi(&mut ops.iter(), &self.acls);
            reply.await
        });
        let reply = reply.await;
        reply.map_err(|_elapsed| RequestError::InDoubt(Arc::new(Overdue)))??;
        Ok(())
    }

    fn servers(
        &self,
        fence: &Arc<Fence>,
        standing: &Arc<SharedStanding>,
    ) -> Result<Servers, RequestError> {
        self.ensure_open()?;
        Ok(Servers {
            link: self.link.clone(),
            acls: Arc::clone(&self.acls),
            fence: Arc::clone(fence),
            standing: Arc::clone(standing),
            order: Arc::clone(&self.order),
        })
    }

    fn ensure_open(&self) -> Result<(), RequestError> {
        if self.link.closed.is_cancelled() { Err(RequestError::NotSent(CLOSED)) } else { Ok(()) }
    }

    /// Sends one request, possibly from another task. So use it only for requests that do no harm if they are
    /// sent just after their caller has left.
    async fn call<T, F>(
        &self,
        operation: Operation,
        path: &str,
        request: impl FnOnce(Arc<dyn Wire>, &str) -> F + Send + 'static,
    ) -> Result<T, RequestError>
    where
        F: Future<Output = Result<T, Error>> + Send + 'static,
        T: Send + 'static,
    {
        let path = path.to_owned();
        let (reply, time) = self.requests.send(1, move |wire| request(wire, &path)).await?;
        self.metrics.answered(operation, time);
        Ok(reply?)
    }

    async fn write<T, F>(&self, request: impl FnOnce(Arc<dyn Wire>) -> F) -> Result<T, RequestError>
    where
        F: Future<Output = Result<T, Error>> + Send + 'static,
        T: Send + 'static,
    {
        let (reply, time) = self.requests.send_here(1, request).await?;
        self.metrics.answered(Operation::Create, time);
        Ok(reply?)
    }
}

/// Turns "no such node" into `None`.
fn if_exists<T>(reply: Result<T, RequestError>) -> Result<Option<T>, RequestError> {
    match reply {
        Ok(found) => Ok(Some(found)),
        Err(error) if error.is_refused_with(&ServerError::NoNode) => Ok(None),
        Err(error) => Err(error),
    }
}
