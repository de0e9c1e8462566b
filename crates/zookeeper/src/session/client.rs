//! The few requests that the ledger sends, with the limits that the client library lacks.
//!
//! A caller waits for [`REQUEST_TIMEOUT`] at most, but a request cannot be taken back: the library
//! sends it anyway. Until its outcome is known, it counts as one in flight.

use std::{future::Future, sync::Arc};

use oncegate_core::telemetry::ensemble::{Operation, OperationMetrics};
use parking_lot::Mutex;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use zookeeper_client::{
    Acl, Acls, AuthUser, CreateMode, Error, MultiWriteError, MultiWriteResult, OneshotWatcher,
    SessionState, Stat, StateWatcher,
};

pub(crate) use super::op::Op;
use super::{
    group::{Servers, Transactions, Transactor},
    limits::{MAX_BYTES, MOVE_TIMEOUT, REQUEST_TIMEOUT},
    op,
    request_error::{Closed, Overdue, RequestError, ServerError},
    witness::Fence,
};

/// The client of one session. The only other clones of the library's client are in requests, and
/// [`close`](Self::close) drops those, too.
#[derive(Debug)]
pub(crate) struct Client {
    library: Mutex<Option<zookeeper_client::Client>>,
    /// For all requests but transactions and heartbeats.
    permits: Arc<Semaphore>,
    transactions: Transactions,
    order: Arc<tokio::sync::Mutex<()>>,
    acls: Arc<[Acl]>,
    closed: CancellationToken,
    metrics: OperationMetrics,
}

/// What a node holds.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) data: Vec<u8>,
    pub(crate) stat: Stat,
}

/// The nodes of a key at one moment.
#[derive(Debug)]
pub(crate) struct Snapshot {
    /// `None` if the key has no node.
    pub(crate) children: Option<Vec<String>>,
    pub(crate) record: Option<Node>,
}

/// With more unanswered requests of one session, a server may stop reading from it.
const MAX_IN_FLIGHT: usize = 256;

const CLOSED: &str = "the session is closed";

// === impl Client ===

impl Client {
    pub(crate) fn new(
        library: zookeeper_client::Client,
        acls: Arc<[Acl]>,
        metrics: OperationMetrics,
    ) -> Self {
        Self {
            library: Mutex::new(Some(library)),
            permits: Arc::new(Semaphore::new(MAX_IN_FLIGHT - Transactions::MAX_IN_FLIGHT)),
            transactions: Transactions::new(),
            order: Arc::default(),
            acls,
            closed: CancellationToken::new(),
            metrics,
        }
    }

    /// Drops every clone, which closes the session. Requests in flight are in doubt.
    pub(crate) fn close(&self) -> Option<StateWatcher> {
        let library = self.library.lock().take();
        self.closed.cancel();
        library.map(|library| library.state_watcher())
    }

    pub(super) fn state(&self) -> SessionState {
        self.library.lock().as_ref().map_or(SessionState::Closed, zookeeper_client::Client::state)
    }

    /// Watches the state of the session. `None` once it is closed.
    pub(super) fn watcher(&self) -> Option<StateWatcher> {
        self.library.lock().as_ref().map(zookeeper_client::Client::state_watcher)
    }

    /// Reads a node, if it exists.
    pub(crate) async fn get(&self, path: &str) -> Result<Option<Node>, RequestError> {
        let node = self.call(Operation::GetData, |client| client.get_data(path)).await;
        Ok(if_exists(node)?.map(|(data, stat)| Node { data, stat }))
    }

    /// Watches a node, if it exists. The watcher resolves when the node changes or is deleted.
    pub(crate) async fn watch(&self, path: &str) -> Result<Option<OneshotWatcher>, RequestError> {
        Ok(self.get_and_watch(path).await?.map(|(_, watcher)| watcher))
    }

    /// Reads a node and watches it, if it exists.
    ///
    /// Uses `getData`: a watch that `exists` sets on a missing node would stay on the server.
    pub(crate) async fn get_and_watch(
        &self,
        path: &str,
    ) -> Result<Option<(Node, OneshotWatcher)>, RequestError> {
        let path = path.to_owned();
        let watched = self.call(Operation::GetData, |client| {
            let client = client.clone();
            async move { client.get_and_watch_data(&path).await }
        });
        let watched = if_exists(watched.await)?;
        Ok(watched.map(|(data, stat, watcher)| (Node { data, stat }, watcher)))
    }

    pub(crate) async fn exists(&self, path: &str) -> Result<Option<Stat>, RequestError> {
        self.call(Operation::Exists, |client| client.check_stat(path)).await
    }

    /// Lists the children of a node, if it exists.
    pub(crate) async fn children(&self, path: &str) -> Result<Option<Vec<String>>, RequestError> {
        let listed = self.call(Operation::GetChildren, |client| client.get_children(path)).await;
        Ok(if_exists(listed)?.map(|(children, _)| children))
    }

    /// Who may do what with a node.
    pub(crate) async fn acl(&self, path: &str) -> Result<Vec<Acl>, RequestError> {
        let path = path.to_owned();
        self.call(Operation::GetData, |client| {
            let client = client.clone();
            async move { client.get_acl(&path).await.map(|(acl, _)| acl) }
        })
        .await
    }

    /// The users that the servers take this session for.
    pub(crate) async fn identities(&self) -> Result<Vec<AuthUser>, RequestError> {
        self.call(Operation::GetData, zookeeper_client::Client::list_auth_users).await
    }

    /// Lets later reads show everything that was written before this call, through any server.
    ///
    /// It is a transaction that changes nothing, because the leader answers ZooKeeper's own `sync`
    /// before it has applied a commit that a follower has already acknowledged.
    pub(crate) async fn sync(&self, path: &str) -> Result<(), RequestError> {
        let path = path.to_owned();
        self.call(Operation::GetData, |client| {
            let client = client.clone();
            async move {
                let mut writer = client.new_multi_writer();
                writer.add_check_version(&path, op::ANY_VERSION)?;
                match writer.commit().await {
                    // A check that fails has passed the quorum, too.
                    Ok(_) | Err(MultiWriteError::OperationFailed { .. }) => Ok(()),
                    Err(MultiWriteError::RequestFailed { source }) => Err(source),
                }
            }
        })
        .await
    }

    /// The configuration of the ensemble, as the servers store it.
    pub(crate) async fn ensemble(&self) -> Result<String, RequestError> {
        self.call(Operation::GetData, zookeeper_client::Client::get_config)
            .await
            .map(|(config, _)| String::from_utf8_lossy(&config).into_owned())
    }

    /// This session's ephemeral nodes below `path`.
    pub(crate) async fn ephemerals(&self, path: &str) -> Result<Vec<String>, RequestError> {
        let path = path.to_owned();
        self.call(Operation::GetChildren, |client| {
            let client = client.clone();
            async move { client.list_ephemerals(&path).await }
        })
        .await
    }

    /// Reads the nodes of a key in one round trip. `None` if the record changed in between.
    ///
    /// Reads the record, the children and the record again, in this order. Without the second
    /// read, a commit in between would look like an unknown outcome.
    pub(crate) async fn read_snapshot(
        &self,
        record: &str,
        node: &str,
    ) -> Result<Option<Snapshot>, RequestError> {
        let permits = self.permits(3).await?;
        let started = Instant::now();
        let (first, children, second) = {
            let client = self.library.lock();
            let client = client.as_ref().ok_or(RequestError::NotSent(CLOSED))?;
            (client.get_data(record), client.get_children(node), client.get_data(record))
        };
        let replies = async { tokio::join!(first, children, second) };
        let (first, children, second) = self.finish(replies, permits).await?;
        self.metrics.answered(Operation::GetData, started.elapsed());
        let first = if_exists(first.map_err(RequestError::from))?;
        let children = if_exists(children.map_err(RequestError::from))?;
        let record = if_exists(second.map_err(RequestError::from))?;
        if first.map(|(_, stat)| stat.mzxid) != record.as_ref().map(|(_, stat)| stat.mzxid) {
            return Ok(None);
        }
        let children = children.map(|(children, _)| children);
        let record = record.map(|(data, stat)| Node { data, stat });
        Ok(Some(Snapshot { children, record }))
    }

    /// Returns the path with the sequence number, if the servers gave it one.
    pub(crate) async fn create(
        &self,
        path: &str,
        data: &[u8],
        mode: CreateMode,
    ) -> Result<(String, Stat), RequestError> {
        let (path, data, acls) = (path.to_owned(), data.to_vec(), Arc::clone(&self.acls));
        self.call(Operation::Create, |client| {
            let client = client.clone();
            async move {
                let options = mode.with_acls(Acls::new(&acls));
                let (stat, sequence) = client.create(&path, &data, &options).await?;
                let is_sequential = matches!(
                    mode,
                    CreateMode::EphemeralSequential | CreateMode::PersistentSequential
                );
                Ok((if is_sequential { format!("{path}{sequence}") } else { path }, stat))
            }
        })
        .await
    }

    /// Replaces the data of a node if it has this version.
    pub(crate) async fn replace(
        &self,
        path: &str,
        data: &[u8],
        version: i32,
    ) -> Result<(), RequestError> {
        let replaced =
            self.call(Operation::Create, |client| client.set_data(path, data, Some(version)));
        replaced.await.map(drop)
    }

    pub(crate) async fn delete(&self, path: &str) -> Result<(), RequestError> {
        self.call(Operation::Delete, |client| client.delete(path, None)).await
    }

    /// Sends a heartbeat: a write to the quorum that does not count as one in flight. Waits for its
    /// reply as long as the session lasts.
    pub(super) async fn beat(
        &self,
        path: &str,
        data: &[u8],
        fence: &Arc<Fence>,
    ) -> Result<Stat, RequestError> {
        let started = Instant::now();
        let op =
            Op::SetData { path: path.to_owned(), data: data.to_vec(), version: op::ANY_VERSION };
        let results = self.servers(fence)?.apply(vec![Arc::from([op])]).await?;
        let Some(&MultiWriteResult::SetData { stat }) = results.first() else {
            return Err(Error::UnexpectedError("a heartbeat has no result".to_owned()).into());
        };
        self.metrics.answered(Operation::Heartbeat, started.elapsed());
        Ok(stat)
    }

    /// Applies all of `ops` or none. If they still wait when the session is lost, they are not sent.
    pub(super) async fn transact(
        &self,
        operation: Operation,
        ops: Vec<Op>,
        fence: &Arc<Fence>,
    ) -> Result<Vec<MultiWriteResult>, RequestError> {
        if op::size(&ops) > MAX_BYTES {
            return Err(RequestError::NotSent("the request is too large for a packet"));
        }
        let servers = self.servers(fence)?;
        let started = Instant::now();
        let reply = self.transactions.apply(operation, ops, servers, &fence.lost).await;
        if !matches!(reply, Err(RequestError::NotSent(_))) {
            self.metrics.answered(operation, started.elapsed());
        }
        reply
    }

    /// Applies all of `ops` or none, without a fence. For a move, which has no witness.
    pub(crate) async fn apply(&self, ops: &[Op]) -> Result<(), RequestError> {
        let library = self.library.lock().clone().ok_or(RequestError::NotSent(CLOSED))?;
        let mut writer = library.new_multi_writer();
        for op in ops {
            op.add_to(&mut writer, Acls::new(&self.acls))?;
        }
        let reply = timeout(MOVE_TIMEOUT, writer.commit()).await;
        reply.map_err(|_elapsed| RequestError::InDoubt(Arc::new(Overdue)))??;
        Ok(())
    }

    fn servers(&self, fence: &Arc<Fence>) -> Result<Servers, RequestError> {
        Ok(Servers {
            library: self.library.lock().clone().ok_or(RequestError::NotSent(CLOSED))?,
            acls: Arc::clone(&self.acls),
            closed: self.closed.clone(),
            fence: Arc::clone(fence),
            order: Arc::clone(&self.order),
        })
    }

    async fn call<T, F>(
        &self,
        operation: Operation,
        request: impl FnOnce(&zookeeper_client::Client) -> F,
    ) -> Result<T, RequestError>
    where
        F: Future<Output = Result<T, Error>> + Send + 'static,
        T: Send + 'static,
    {
        let permit = self.permits(1).await?;
        let started = Instant::now();
        let reply = {
            let client = self.library.lock();
            request(client.as_ref().ok_or(RequestError::NotSent(CLOSED))?)
        };
        let reply = self.finish(reply, permit).await?;
        self.metrics.answered(operation, started.elapsed());
        Ok(reply?)
    }

    async fn permits(&self, number: u32) -> Result<OwnedSemaphorePermit, RequestError> {
        let permits = Arc::clone(&self.permits).acquire_many_owned(number);
        tokio::select! {
            permits = permits => permits.map_err(|_closed| RequestError::NotSent(CLOSED)),
            () = self.closed.cancelled() => Err(RequestError::NotSent(CLOSED)),
            () = sleep(REQUEST_TIMEOUT) => {
                Err(RequestError::NotSent("too many requests of the session are in flight"))
            }
        }
    }

    /// Waits for a reply until the timeout or the end of the session. Keeps `permit` until the
    /// outcome is known.
    async fn finish<T: Send + 'static>(
        &self,
        reply: impl Future<Output = T> + Send + 'static,
        permit: impl Send + 'static,
    ) -> Result<T, RequestError> {
        let closed = self.closed.clone();
        let mut reply = Box::pin(async move {
            let reply = tokio::select! {
                biased;
                reply = reply => Ok(reply),
                () = closed.cancelled() => Err(RequestError::InDoubt(Arc::new(Closed))),
            };
            drop(permit);
            reply
        });
        match timeout(REQUEST_TIMEOUT, &mut reply).await {
            Ok(reply) => reply,
            Err(_elapsed) => {
                tokio::spawn(reply);
                Err(RequestError::InDoubt(Arc::new(Overdue)))
            }
        }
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
