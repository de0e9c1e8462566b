//! One connection of a session to one server. The simulation implements these traits in memory, instead of
//! using the client library.

use std::{fmt, sync::Arc, time::Duration};

use oncegate_ledger::BoxFuture;
use zookeeper_client::{
    Acl, AuthUser, CreateMode, Error, MultiReadResult, MultiWriteError, MultiWriteResult,
    SessionState, Stat,
};

use crate::session::{error::OpenError, op::Op, reads::Read};

/// What a server replies. It doesn't borrow the wire, so it can outlive its caller.
pub(crate) type Reply<T> = BoxFuture<'static, Result<T, Error>>;

/// Resolves when a watched node changes or is deleted, or when the wire ends. It doesn't keep the
/// wire open.
pub(crate) type Watch = BoxFuture<'static, ()>;

/// One connection of a session to one server.
///
/// # Contract
///
/// - It never connects again. Once it has ended, all its requests fail.
/// - `get_data`, `get_children`, `multi_read` and `multi` are queued when they are called, and others
///   no later than their first poll. Dropping a reply doesn't take the request back.
/// - Dropping it closes the session, unless it has ended before.
pub(crate) trait Wire: fmt::Debug + Send + Sync + 'static {
    fn session_id(&self) -> i64;

    /// The session timeout that this server gave.
    fn session_timeout(&self) -> Duration;

    /// Connects the same session to other servers, with the same login.
    fn dialer(&self) -> Box<dyn Dialer>;

    /// Whether it has not ended yet. That says nothing about the session.
    fn is_open(&self) -> bool;

    /// Resolves when it ends, without keeping it open. After `Disconnected`, the session may go on.
    fn ended(&self) -> BoxFuture<'static, SessionState>;

    fn get_data(&self, path: &str) -> Reply<(Vec<u8>, Stat)>;

    fn get_and_watch_data(&self, path: &str) -> Reply<(Vec<u8>, Stat, Watch)>;

    fn check_stat(&self, path: &str) -> Reply<Option<Stat>>;

    fn get_children(&self, path: &str) -> Reply<Vec<String>>;

    /// Each read has a result of its own.
    fn multi_read(&self, reads: &[Read]) -> Reply<Vec<MultiReadResult>>;

    fn get_acl(&self, path: &str) -> Reply<Vec<Acl>>;

    fn list_auth_users(&self) -> Reply<Vec<AuthUser>>;

    fn get_config(&self) -> Reply<Vec<u8>>;

    fn list_ephemerals(&self, path: &str) -> Reply<Vec<String>>;

    /// Creates a node. Returns its path, including the sequence number if the node is sequential.
    fn create(
        &self,
        path: &str,
        data: &[u8],
        mode: CreateMode,
        acls: &Arc<[Acl]>,
    ) -> Reply<(String, Stat)>;

    fn set_data(&self, path: &str, data: &[u8], version: i32) -> Reply<Stat>;

    fn delete(&self, path: &str) -> Reply<()>;

    /// Applies all of `ops` or none.
    fn multi<'a>(
        &'a self,
        ops: &mut dyn Iterator<Item = &Op>,
        acls: &[Acl],
    ) -> BoxFuture<'a, Result<Vec<MultiWriteResult>, MultiWriteError>>;
}

/// Opens wires with one login, either for a new session each or all for the same one.
pub(crate) trait Dialer: Send + Sync + 'static {
    /// Tries once. The wire ends when the server has been silent for `silence`.
    ///
    /// Cancel safe, but the server can still take the session from another wire afterwards.
    fn dial<'a>(
        &'a self,
        address: &'a str,
        silence: Duration,
    ) -> BoxFuture<'a, Result<Arc<dyn Wire>, DialError>>;

    /// How long [`dial`](Self::dial) may spend on a name, before it connects.
    fn lookup_time(&self) -> Duration {
        Duration::ZERO
    }
}

/// Why a server gave no wire.
#[derive(Debug)]
pub(crate) enum DialError {
    /// `SessionExpired` and `AuthFailed` are answers of the server.
    Server(Error),
    /// The reason is in this process, like a missing Kerberos ticket.
    Local(OpenError),
}
