//! Faults that hit one chosen request, for tests that need an exact order of events.

use std::{collections::BTreeMap, fmt, sync::Arc};

use tokio::sync::watch;
use zookeeper_client::Error;

use super::{
    Servers, Shared,
    log::Write,
    network::{Request, Socket},
};
use crate::session::reads::Read;

/// What happens to a request that a trap catches.
#[derive(Clone, Debug)]
pub enum Mishap {
    /// The connection is reset, and the request never arrives.
    LoseRequest,
    /// The servers handle the request, but the connection is reset before the reply.
    LoseReply,
    /// The request waits until the trap is dropped, and so do all later ones of its connection.
    HoldRequest,
    /// The servers handle the request. Its reply and all later ones wait until the trap is dropped.
    HoldReply,
    /// The servers change nothing, and reply with this error.
    Refuse(Error),
}

/// What a request does with one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    Get,
    Watch,
    List,
    Check,
    Create,
    Set,
    Delete,
}

/// The operations of a request, each with its path.
#[derive(Debug)]
pub struct Operations<'a>(pub Vec<(Verb, &'a str)>);

/// Dropping it removes the trap, and lets pass what it holds.
#[derive(Debug)]
#[must_use]
pub struct Trap {
    shared: Arc<Shared>,
    number: usize,
    caught: watch::Receiver<usize>,
}

#[derive(Debug, Default)]
pub(super) struct Traps {
    count: usize,
    set: BTreeMap<usize, Set>,
    lines: BTreeMap<Socket, Line>,
}

struct Set {
    host: usize,
    choose: Choose,
    caught: watch::Sender<usize>,
}

/// Returns what happens to a request. `None` lets it pass.
type Choose = Box<dyn FnMut(&Operations<'_>) -> Option<Mishap> + Send>;

/// One connection. Each request gets one reply, in the same order, so their numbers match.
#[derive(Debug, Default)]
pub(super) struct Line {
    pub(super) requests: u64,
    pub(super) replies: u64,
    /// By the number of the request: its trap, and what happens to its reply.
    pub(super) awaited: BTreeMap<u64, (usize, Mishap)>,
    pub(super) requests_held_by: Option<usize>,
    pub(super) replies_held_by: Option<usize>,
    pub(super) is_reset: bool,
}

// === impl Mishap ===

impl Mishap {
    /// The refusal of a server that is too busy.
    pub const THROTTLED: Self = Self::Refuse(Error::Throttled);
}

// === impl Servers ===

impl Servers {
    /// Catches the first request of `host` that `catches` accepts.
    pub fn trap(
        &self,
        host: usize,
        mishap: Mishap,
        mut catches: impl FnMut(&Operations<'_>) -> bool + Send + 'static,
    ) -> Trap {
        let mut has_caught = false;
        self.trap_each(host, mishap, move |operations| {
            if has_caught {
                return false;
            }
            has_caught = catches(operations);
            has_caught
        })
    }

    /// Catches each request of `host` that `catches` accepts.
    pub fn trap_each(
        &self,
        host: usize,
        mishap: Mishap,
        mut catches: impl FnMut(&Operations<'_>) -> bool + Send + 'static,
    ) -> Trap {
        self.intercept(host, move |operations| catches(operations).then(|| mishap.clone()))
    }

    /// Lets `choose` decide what happens to each request of `host`. It must not call these servers.
    pub fn intercept(
        &self,
        host: usize,
        choose: impl FnMut(&Operations<'_>) -> Option<Mishap> + Send + 'static,
    ) -> Trap {
        let (sender, caught) = watch::channel(0);
        let set = Set { host, choose: Box::new(choose), caught: sender };
        let number = self.shared.with(|cluster| {
            let traps = &mut cluster.traps;
            traps.count += 1;
            traps.set.insert(traps.count, set);
            traps.count
        });
        Trap { shared: Arc::clone(&self.shared), number, caught }
    }
}

// === impl Trap ===

impl Trap {
    /// Returns once the first mishap has happened.
    pub async fn sprung(&self) {
        self.caught.clone().wait_for(|caught| *caught > 0).await.expect("the trap is set");
    }

    /// How many mishaps have happened.
    pub fn caught(&self) -> usize {
        *self.caught.borrow()
    }
}

impl Drop for Trap {
    fn drop(&mut self) {
        self.shared.with(|cluster| {
            cluster.traps.set.remove(&self.number);
            cluster.network.release();
        });
    }
}

// === impl Operations ===

impl<'a> Operations<'a> {
    fn of(request: &'a Request) -> Self {
        let of_read = |read: &'a Read| match read {
            Read::Data(path) => (Verb::Get, path.as_str()),
            Read::Children(path) => (Verb::List, path.as_str()),
        };
        let of_write = |write: &'a Write| match write {
            Write::Check { path, .. } => (Verb::Check, path.as_str()),
            Write::Create { path, .. } => (Verb::Create, path.as_str()),
            Write::SetData { path, .. } => (Verb::Set, path.as_str()),
            Write::Delete { path, .. } => (Verb::Delete, path.as_str()),
        };
        Self(match request {
            Request::Get { path, watch: false } => vec![(Verb::Get, path)],
            Request::Get { path, watch: true } => vec![(Verb::Watch, path)],
            Request::Children { path } | Request::Ephemerals { prefix: path } => {
                vec![(Verb::List, path)]
            }
            Request::Reads(reads) => reads.iter().map(of_read).collect(),
            Request::Write(writes) => writes.iter().map(of_write).collect(),
            Request::Connect { .. } | Request::Ping | Request::CloseSession => Vec::new(),
        })
    }

    /// Whether one of them does `verb` with a path that contains `part`.
    pub fn has(&self, verb: Verb, part: &str) -> bool {
        self.0.iter().any(|(it, path)| *it == verb && path.contains(part))
    }

    /// Whether one of them has a path that contains `part`.
    pub fn touch(&self, part: &str) -> bool {
        self.0.iter().any(|(_, path)| path.contains(part))
    }
}

// === impl Traps ===

impl Traps {
    pub(super) fn is_set(&self, number: Option<usize>) -> bool {
        number.is_some_and(|number| self.set.contains_key(&number))
    }

    /// The oldest trap that catches this request.
    pub(super) fn catch(&mut self, host: usize, request: &Request) -> Option<(usize, Mishap)> {
        let operations = Operations::of(request);
        let mut own = self.set.iter_mut().filter(|(_, set)| set.host == host);
        own.find_map(|(number, set)| Some((*number, (set.choose)(&operations)?)))
    }

    pub(super) fn count_mishap(&self, number: usize) {
        if let Some(set) = self.set.get(&number) {
            set.caught.send_modify(|caught| *caught += 1);
        }
    }

    pub(super) fn line(&mut self, socket: Socket) -> &mut Line {
        self.lines.entry(socket).or_default()
    }
}

impl fmt::Debug for Set {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Set").field("host", &self.host).finish_non_exhaustive()
    }
}
