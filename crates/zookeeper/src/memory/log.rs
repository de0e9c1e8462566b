//! The nodes of the ensemble, and the log of the transactions that wrote them.
//!
//! Only the newest nodes are kept, and each transaction remembers what it replaced. That is enough to
//! read as a server that lags, to roll back a failed transaction, and to restore a backup.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
    time::Duration,
};

use oncegate_core::domain::KeyId;
use zookeeper_client::{CreateMode, Error, MultiWriteError, MultiWriteResult, Stat};

/// A committed change of a key's record.
#[derive(Clone, Debug)]
pub struct Written {
    pub key: KeyId,
    /// `None` if it was deleted.
    pub data: Option<Arc<[u8]>>,
    pub zxid: i64,
    pub session: i64,
    pub at: Duration,
    /// Whether its transaction included a lock node of the key.
    pub has_lock: bool,
    /// Whether a restore has taken it back.
    pub is_lost: bool,
}

/// One operation of a transaction. No version matches every version.
#[derive(Clone, Debug)]
pub(super) enum Write {
    Check { path: String, version: Option<i32> },
    Create { path: String, data: Vec<u8>, mode: CreateMode },
    SetData { path: String, data: Vec<u8>, version: Option<i32> },
    Delete { path: String, version: Option<i32> },
}

#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) data: Arc<[u8]>,
    pub(super) stat: Stat,
    /// How many children it ever had, which is the sequence number of the next one.
    created: i32,
    is_container: bool,
}

#[derive(Debug)]
pub(super) struct Log {
    nodes: BTreeMap<String, Node>,
    transactions: Vec<Transaction>,
    /// The number of the newest transaction. Its upper half is the epoch.
    zxid: i64,
    /// When that was written, in milliseconds since 1970.
    time: i64,
}

#[derive(Debug)]
struct Transaction {
    zxid: i64,
    closed_session: Option<i64>,
    /// The session of a client's write.
    writer: Option<i64>,
    /// The nodes that it checked.
    checked: Vec<String>,
    /// The nodes that it changed, as they were before.
    replaced: Vec<(String, Option<Node>)>,
}

/// Sessions are nodes, too, so that a restore brings them back. No client can name this path.
const SESSIONS: &str = "sessions";

fn session_path(session: i64) -> String {
    format!("{SESSIONS}/{session}")
}

fn parent_of(path: &str) -> &str {
    match path.rsplit_once('/') {
        Some(("", _)) | None => "/",
        Some((parent, _)) => parent,
    }
}

// === impl Node ===

impl Node {
    fn new(data: &[u8], zxid: i64, time: i64) -> Self {
        let stat = Stat {
            czxid: zxid,
            mzxid: zxid,
            pzxid: zxid,
            ctime: time,
            mtime: time,
            version: 0,
            cversion: 0,
            aversion: 0,
            ephemeral_owner: 0,
            data_length: i32::try_from(data.len()).unwrap_or(i32::MAX),
            num_children: 0,
        };
        Self { data: data.into(), stat, created: 0, is_container: false }
    }
}

// === impl Log ===

impl Log {
    pub(super) fn new() -> Self {
        let nodes = ["/", SESSIONS].map(|path| (path.to_owned(), Node::new(b"", 0, 0))).into();
        Self { nodes, transactions: Vec::new(), zxid: 0, time: 0 }
    }

    /// Adds an empty node that no transaction has created.
    pub(super) fn begin_with(&mut self, path: String) {
        self.nodes.get_mut(parent_of(&path)).expect("it has a parent").stat.num_children += 1;
        self.nodes.insert(path, Node::new(b"", 0, 0));
    }

    pub(super) fn len(&self) -> usize {
        self.transactions.len()
    }

    /// A node, as a server shows it that has `applied` this many transactions.
    pub(super) fn node(&self, path: &str, applied: usize) -> Option<&Node> {
        match self.replaced_after(applied).find(|(changed, _)| changed == path) {
            Some((_, before)) => before.as_ref(),
            None => self.nodes.get(path),
        }
    }

    /// The nodes whose paths begin with `prefix`, at such a server.
    pub(super) fn below(&self, prefix: &str, applied: usize) -> Vec<(&str, &Node)> {
        let newest = self.nodes.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        let newest = newest.map(|(path, _)| path).take_while(|path| path.starts_with(prefix));
        let changed = self.replaced_after(applied).map(|(path, _)| path);
        let paths: BTreeSet<&String> =
            newest.chain(changed.filter(|path| path.starts_with(prefix))).collect();
        paths.into_iter().filter_map(|it| Some((it.as_str(), self.node(it, applied)?))).collect()
    }

    /// The open sessions, with their timeouts in milliseconds.
    pub(super) fn sessions(&self) -> Vec<(i64, u64)> {
        let sessions = self.below(&format!("{SESSIONS}/"), self.len()).into_iter();
        let read = |(path, node): (&str, &Node)| {
            let timeout = u64::from_be_bytes((*node.data).try_into().ok()?);
            Some((path.rsplit('/').next()?.parse().ok()?, timeout))
        };
        sessions.filter_map(read).collect()
    }

    /// The session that the last of the `applied` transactions has ended.
    pub(super) fn closed_session(&self, applied: usize) -> Option<i64> {
        self.transactions[..applied].last()?.closed_session
    }

    /// The numbers of the later transactions.
    pub(super) fn zxids_after(&self, length: usize) -> Vec<i64> {
        self.transactions[length..].iter().map(|it| it.zxid).collect()
    }

    /// The records of keys that the last of the `applied` transactions has changed. It was committed `at`.
    pub(super) fn records(&self, applied: usize, at: Duration) -> impl Iterator<Item = Written> {
        let transaction = &self.transactions[applied - 1];
        let changed = || transaction.replaced.iter().map(|(path, _)| path);
        changed().filter_map(move |path| {
            let node = path.strip_suffix("record")?;
            let is_lock = |path: &String| path.starts_with(node) && path.contains("-lock-");
            Some(Written {
                key: node.rsplit('/').nth(1)?.parse().ok()?,
                data: self.node(path, applied).map(|node| Arc::clone(&node.data)),
                zxid: transaction.zxid,
                session: transaction.writer?,
                at,
                has_lock: changed().chain(&transaction.checked).any(is_lock),
                is_lost: false,
            })
        })
    }

    /// Lets the next transaction begin a new epoch.
    pub(super) fn next_epoch(&mut self) {
        self.zxid = ((self.transactions.last().map_or(0, |it| it.zxid) >> 32) + 1) << 32;
    }

    /// Adds a transaction that changes nothing yet.
    pub(super) fn begin(&mut self, time: i64) {
        (self.zxid, self.time) = (self.zxid + 1, time);
        self.transactions.push(Transaction {
            zxid: self.zxid,
            closed_session: None,
            writer: None,
            checked: Vec::new(),
            replaced: Vec::new(),
        });
    }

    /// Applies all of `writes` or none, in the newest transaction.
    pub(super) fn write(
        &mut self,
        session: i64,
        writes: Vec<Write>,
    ) -> Result<Vec<MultiWriteResult>, MultiWriteError> {
        let mut results = Vec::new();
        self.newest().writer = Some(session);
        for (index, write) in writes.into_iter().enumerate() {
            match self.apply(session, write) {
                Ok(result) => results.push(result),
                Err(source) => {
                    self.roll_back();
                    return Err(MultiWriteError::OperationFailed { index, source });
                }
            }
        }
        Ok(results)
    }

    pub(super) fn open_session(&mut self, session: i64, timeout_millis: u64) {
        let node = Node::new(&timeout_millis.to_be_bytes(), self.zxid, self.time);
        self.put(session_path(session), Some(node));
    }

    pub(super) fn close_session(&mut self, session: i64) {
        self.newest().closed_session = Some(session);
        self.put(session_path(session), None);
        self.delete_all(|node| node.stat.ephemeral_owner == session);
    }

    /// Deletes the containers that have lost their last child.
    pub(super) fn reap_containers(&mut self) {
        self.delete_all(|it| it.is_container && it.created > 0 && it.stat.num_children == 0);
    }

    /// Takes back all but the first transactions.
    pub(super) fn truncate(&mut self, length: usize) {
        while self.len() > length {
            self.roll_back();
            self.transactions.pop();
        }
    }

    fn replaced_after(&self, applied: usize) -> impl Iterator<Item = &(String, Option<Node>)> {
        self.transactions[applied..].iter().flat_map(|transaction| &transaction.replaced)
    }

    fn apply(&mut self, session: i64, write: Write) -> Result<MultiWriteResult, Error> {
        match write {
            Write::Check { path, version } => {
                self.checked(&path, version)?;
                self.newest().checked.push(path);
                Ok(MultiWriteResult::Check)
            }
            Write::Create { path, data, mode } => self.create(session, path, &data, mode),
            Write::SetData { path, data, version } => {
                let (before, new) =
                    (self.checked(&path, version)?, Node::new(&data, self.zxid, self.time));
                let Stat { mzxid, mtime, data_length, .. } = new.stat;
                let version = before.stat.version.wrapping_add(1);
                let stat = Stat { mzxid, mtime, version, data_length, ..before.stat };
                let node = Node { data: new.data, stat, ..*before };
                self.put(path, Some(node));
                Ok(MultiWriteResult::SetData { stat })
            }
            Write::Delete { path, version } => {
                if self.checked(&path, version)?.stat.num_children > 0 {
                    return Err(Error::NotEmpty);
                }
                self.delete(path);
                Ok(MultiWriteResult::Delete)
            }
        }
    }

    fn checked(&self, path: &str, version: Option<i32>) -> Result<&Node, Error> {
        let node = self.nodes.get(path).ok_or(Error::NoNode)?;
        let matches = version.is_none_or(|version| version == -1 || version == node.stat.version);
        if matches { Ok(node) } else { Err(Error::BadVersion) }
    }

    fn create(
        &mut self,
        session: i64,
        mut path: String,
        data: &[u8],
        mode: CreateMode,
    ) -> Result<MultiWriteResult, Error> {
        let parent = self.checked(parent_of(&path), None)?;
        if matches!(mode, CreateMode::EphemeralSequential | CreateMode::PersistentSequential) {
            path = format!("{path}{:010}", parent.created);
        }
        if self.nodes.contains_key(&path) {
            return Err(Error::NodeExists);
        }
        if parent.stat.ephemeral_owner != 0 {
            return Err(Error::NoChildrenForEphemerals);
        }
        let mut node = Node::new(data, self.zxid, self.time);
        node.is_container = mode == CreateMode::Container;
        if matches!(mode, CreateMode::Ephemeral | CreateMode::EphemeralSequential) {
            node.stat.ephemeral_owner = session;
        }
        let stat = node.stat;
        self.count_child(&path, 1);
        self.put(path.clone(), Some(node));
        Ok(MultiWriteResult::Create { path, stat })
    }

    fn delete(&mut self, path: String) {
        self.count_child(&path, -1);
        self.put(path, None);
    }

    fn delete_all(&mut self, is_meant: impl Fn(&Node) -> bool) {
        let meant = self.nodes.iter().filter(|(_, node)| is_meant(node));
        for path in meant.map(|(path, _)| path.clone()).collect::<Vec<_>>() {
            self.delete(path);
        }
    }

    fn count_child(&mut self, child: &str, change: i32) {
        let path = parent_of(child);
        let mut parent = self.nodes[path].clone();
        parent.created += change.max(0);
        parent.stat.num_children += change;
        parent.stat.cversion += 1;
        parent.stat.pzxid = self.zxid;
        self.put(path.to_owned(), Some(parent));
    }

    fn put(&mut self, path: String, node: Option<Node>) {
        let before = self.replace(path.clone(), node);
        self.newest().replaced.push((path, before));
    }

    fn roll_back(&mut self) {
        while let Some((path, before)) = self.newest().replaced.pop() {
            self.replace(path, before);
        }
    }

    fn replace(&mut self, path: String, node: Option<Node>) -> Option<Node> {
        match node {
            Some(node) => self.nodes.insert(path, node),
            None => self.nodes.remove(&path),
        }
    }

    fn newest(&mut self) -> &mut Transaction {
        self.transactions.last_mut().expect("a transaction has begun")
    }
}
