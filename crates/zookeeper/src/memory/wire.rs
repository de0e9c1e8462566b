//! A wire to the servers in memory.

use std::{fmt, future::ready, sync::Arc, time::Duration};

use oncegate_ledger::BoxFuture;
use tokio::sync::{oneshot, watch};
use zookeeper_client::{
    Acl, Acls, AuthUser, CreateMode, Error, MultiReadResult, MultiWriteError, MultiWriteResult,
    SessionState, Stat,
};

use super::{
    CURRENT, Shared,
    client::Waiting,
    log::Write,
    network::{self, Millis, Request, Socket, millis},
    parse,
};
use crate::{
    session::{
        link::wire::{DialError, Dialer, Reply, Watch, Wire},
        op::Op,
        reads::Read,
    },
    settings::Ensemble,
};

struct Dialing {
    shared: Arc<Shared>,
    timeout: Millis,
    resume: Option<i64>,
}

struct Connection {
    shared: Arc<Shared>,
    socket: Socket,
    /// `None` while it connects.
    session: Option<i64>,
    timeout: Millis,
    last_state: watch::Receiver<SessionState>,
}

/// `None` if the servers are real.
pub(crate) fn dialer(ensemble: &Ensemble) -> Option<Box<dyn Dialer>> {
    parse(ensemble.servers.first()?)?;
    let shared = CURRENT.with_borrow(std::sync::Weak::upgrade)?;
    Some(Box::new(Dialing { shared, timeout: millis(ensemble.session_timeout), resume: None }))
}

fn write_of(op: &Op) -> Write {
    let create = |path, data, mode| Write::Create { path, data, mode };
    match op.clone() {
        Op::Check { path } => Write::Check { path, version: None },
        Op::CheckVersion { path, version } => Write::Check { path, version: Some(version) },
        Op::CreateContainer { path } => create(path, Vec::new(), CreateMode::Container),
        Op::CreateLock { prefix, data } => create(prefix, data, CreateMode::EphemeralSequential),
        Op::Create { path, data } => create(path, data, CreateMode::Persistent),
        Op::SetData { path, data, version } => {
            Write::SetData { path, data, version: Some(version) }
        }
        Op::Delete { path, version } => Write::Delete { path, version },
    }
}

/// Extracts the value from a reply that matches the pattern. Any other reply becomes an error.
macro_rules! expected {
    ($reply:expr, $pattern:pat => $value:expr) => {{
        let reply = $reply;
        Box::pin(async move {
            match reply.await {
                Ok($pattern) => Ok($value),
                // Only a trap replies to a read like this.
                Ok(network::Reply::Written(Err(refusal))) => Err(refusal.into()),
                Ok(network::Reply::NoNode) => Err(Error::NoNode),
                Ok(network::Reply::Expired) => Err(Error::SessionExpired),
                _ => Err(Error::ConnectionLoss),
            }
        })
    }};
}

impl Dialer for Dialing {
    fn dial<'a>(
        &'a self,
        address: &'a str,
        silence: Duration,
    ) -> BoxFuture<'a, Result<Arc<dyn Wire>, DialError>> {
        Box::pin(async move {
            let Self { shared, timeout, resume } = self;
            let (host, server) = parse(address).ok_or(DialError::Server(Error::NoHosts))?;
            let (socket, last_state) = shared.with(|cluster| {
                let socket = cluster.dial(host, server, millis(silence));
                (socket, cluster.dialed[&socket].last_state.subscribe())
            });
            let (shared, timeout) = (Arc::clone(shared), *timeout);
            let mut connection = Connection { shared, socket, session: None, timeout, last_state };
            let reply = connection.ask(Request::Connect { timeout, resume: *resume });
            let connected: Reply<_> = expected!(reply, network::Reply::Connected { session, timeout } => (Some(session), timeout));
            (connection.session, connection.timeout) =
                connected.await.map_err(DialError::Server)?;
            Ok(Arc::new(connection) as Arc<dyn Wire>)
        })
    }
}

// === impl Connection ===

impl Connection {
    fn ask(&self, request: Request) -> oneshot::Receiver<network::Reply> {
        let (caller, reply) = oneshot::channel();
        self.shared.with(|cluster| cluster.send(self.socket, request, Waiting::Reply(caller)));
        reply
    }

    fn write(
        &self,
        writes: Vec<Write>,
    ) -> BoxFuture<'static, Result<Vec<MultiWriteResult>, MultiWriteError>> {
        let reply = self.ask(Request::Write(writes));
        Box::pin(async {
            let Ok(network::Reply::Written(results)) = reply.await else {
                return Err(Error::ConnectionLoss.into());
            };
            results
        })
    }

    fn write_one<T: 'static>(
        &self,
        write: Write,
        value: fn(MultiWriteResult) -> Option<T>,
    ) -> Reply<T> {
        let results = self.write(vec![write]);
        Box::pin(async move { results.await?.pop().and_then(value).ok_or(Error::MarshallingError) })
    }
}

impl Wire for Connection {
    fn session_id(&self) -> i64 {
        self.session.unwrap_or_default()
    }

    fn session_timeout(&self) -> Duration {
        Duration::from_millis(self.timeout)
    }

    fn dialer(&self) -> Box<dyn Dialer> {
        let shared = Arc::clone(&self.shared);
        Box::new(Dialing { shared, timeout: self.timeout, resume: self.session })
    }

    fn is_open(&self) -> bool {
        self.last_state.has_changed().is_ok()
    }

    fn ended(&self) -> BoxFuture<'static, SessionState> {
        let mut last_state = self.last_state.clone();
        Box::pin(async move {
            while last_state.changed().await.is_ok() {}
            *last_state.borrow()
        })
    }

    fn get_data(&self, path: &str) -> Reply<(Vec<u8>, Stat)> {
        let reply = self.ask(Request::Get { path: path.to_owned(), watch: false });
        expected!(reply, network::Reply::Node(data, stat) => (data, stat))
    }

    fn get_and_watch_data(&self, path: &str) -> Reply<(Vec<u8>, Stat, Watch)> {
        let ((caller, reply), (watcher, changed)) = (oneshot::channel(), oneshot::channel());
        let request = Request::Get { path: path.to_owned(), watch: true };
        let waiting = Waiting::Watch(caller, path.to_owned(), watcher);
        self.shared.with(|cluster| cluster.send(self.socket, request, waiting));
        let watch: Watch = Box::pin(async { changed.await.unwrap_or_default() });
        expected!(reply, network::Reply::Node(data, stat) => (data, stat, watch))
    }

    fn check_stat(&self, path: &str) -> Reply<Option<Stat>> {
        if let Some(error) = self.shared.stat_errors.lock().pop() {
            return Box::pin(ready(Err(error)));
        }
        let node = self.get_data(path);
        Box::pin(async {
            match node.await {
                Err(Error::NoNode) => Ok(None),
                node => Ok(Some(node?.1)),
            }
        })
    }

    fn get_children(&self, path: &str) -> Reply<Vec<String>> {
        let reply = self.ask(Request::Children { path: path.to_owned() });
        expected!(reply, network::Reply::Names(names) => names)
    }

    fn multi_read(&self, reads: &[Read]) -> Reply<Vec<MultiReadResult>> {
        *self.shared.records_read.lock() +=
            reads.iter().filter(|it| matches!(it, Read::Data(_))).count();
        let reply = self.ask(Request::Reads(reads.to_vec()));
        expected!(reply, network::Reply::Read(results) => results)
    }

    fn get_acl(&self, _path: &str) -> Reply<Vec<Acl>> {
        Box::pin(ready(Ok(Acls::anyone_all().to_vec())))
    }

    fn list_auth_users(&self) -> Reply<Vec<AuthUser>> {
        Box::pin(ready(Ok(Vec::new())))
    }

    fn get_config(&self) -> Reply<Vec<u8>> {
        Box::pin(ready(Ok(Vec::new())))
    }

    fn list_ephemerals(&self, path: &str) -> Reply<Vec<String>> {
        let reply = self.ask(Request::Ephemerals { prefix: path.to_owned() });
        expected!(reply, network::Reply::Names(paths) => paths)
    }

    fn create(
        &self,
        path: &str,
        data: &[u8],
        mode: CreateMode,
        _acls: &Arc<[Acl]>,
    ) -> Reply<(String, Stat)> {
        self.write_one(Write::Create { path: path.to_owned(), data: data.to_vec(), mode }, |it| {
            if let MultiWriteResult::Create { path, stat } = it { Some((path, stat)) } else { None }
        })
    }

    fn set_data(&self, path: &str, data: &[u8], version: i32) -> Reply<Stat> {
        let (path, data) = (path.to_owned(), data.to_vec());
        self.write_one(Write::SetData { path, data, version: Some(version) }, |it| {
            if let MultiWriteResult::SetData { stat } = it { Some(stat) } else { None }
        })
    }

    fn delete(&self, path: &str) -> Reply<()> {
        self.write_one(Write::Delete { path: path.to_owned(), version: None }, |_| Some(()))
    }

    fn multi<'a>(
        &'a self,
        ops: &mut dyn Iterator<Item = &Op>,
        _acls: &[Acl],
    ) -> BoxFuture<'a, Result<Vec<MultiWriteResult>, MultiWriteError>> {
        self.write(ops.map(write_of).collect())
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.shared.with(|cluster| match self.session {
            Some(_) => cluster.send(self.socket, Request::CloseSession, Waiting::Close),
            None => cluster.hang_up(self.socket),
        });
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.socket.fmt(f)
    }
}
