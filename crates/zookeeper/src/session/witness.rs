//! Notices when the servers have lost a write that they acknowledged.
//!
//! **Invariant:** once a reply shows that the servers lack an acknowledged write of this process, no
//! transaction of the process counts as successful until an operator accepts the loss. [`Fence`] discards the
//! reply and ends the session. The next session stops the ledger in the node `history`, which the
//! transactions of all gateways check.
//!
//! A change of leader loses nothing, because a quorum has each acknowledged write. But a restore from a
//! backup or the loss of disks does. A key whose record is lost looks new, so without this check its retry
//! would run again.
//!
//! Transaction ids can't show a loss, because the election after a restore raises them. So each process has a
//! node that only it writes, its *witness*. Every transaction and heartbeat raises the version of that node.
//! Servers lose writes from the end of their log, so a loss sets the version back. The expected version is
//! only in memory, so a process can't notice the loss of writes from before its start.
//!
//! A write whose reply is lost raises the version unseen, and could hide the loss of another. But servers can't
//! lose data without ending their connections. So a session also reads the witness on each new connection,
//! before it writes there.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use zookeeper_client::{MultiWriteResult, Stat};

use super::{
    op::{ANY_VERSION, Op},
    request_error::{Closed, RequestError, ServerError},
};

/// What this process knows about its node. All its sessions share it.
#[derive(Debug)]
pub(super) struct Witness {
    pub(super) path: String,
    /// The generation of the ledger that it belongs to.
    pub(super) generation: u64,
    /// `None` until the node is created.
    newest: Mutex<Option<Written>>,
    /// The first sign of a loss. It is never cleared, because the write that finds a loss raises the version
    /// again, and could hide the loss from a later check.
    went_back: OnceLock<Sighting>,
}

/// What one server has shown of a witness.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Sighting {
    pub(super) server: String,
    /// The version that the servers had acknowledged by then. `None` before the first write.
    pub(super) acknowledged: Option<i32>,
    /// `None` if the server lacks the node.
    pub(super) found: Option<i32>,
}

/// An acknowledged write of a witness.
#[derive(Clone, Copy, Debug)]
pub(super) struct Written {
    version: i32,
    zxid: i64,
}

/// Ends a session at its first write to a ledger that has lost data or was stopped.
#[derive(Debug)]
pub(super) struct Fence {
    pub(super) witness: Arc<Witness>,
    /// Fails once the ledger was stopped or sealed.
    check: Op,
    /// Cancelled when the session is lost.
    pub(super) lost: CancellationToken,
}

// === impl Witness ===

impl Witness {
    pub(super) fn new(path: String, generation: u64) -> Self {
        Self { path, generation, newest: Mutex::default(), went_back: OnceLock::new() }
    }

    /// The newest acknowledged write. Compare it only with requests that are sent after this call. An earlier
    /// request may have been answered before that write, and its reply would look like a loss.
    pub(super) fn newest(&self) -> Option<Written> {
        *self.newest.lock()
    }

    pub(super) fn record(&self, stat: &Stat) {
        let mut newest = self.newest.lock();
        if newest.is_none_or(|newest| newest.zxid < stat.mzxid) {
            *newest = Some(Written { version: stat.version, zxid: stat.mzxid });
        }
    }

    /// Notes a loss if `found`, the witness as `server` has shown it, is missing or lacks the write `before`.
    /// That write must have been acknowledged before the server was made to catch up with its leader.
    /// Otherwise a server that only lags behind would seem to have lost it.
    pub(super) fn compare(&self, before: Written, found: Option<Stat>, server: &str) {
        if !found.is_some_and(|node| before.is_in(&node, 0)) {
            let version = found.map(|node| node.version);
            self.went_back.get_or_init(|| Sighting::new(server.to_owned(), Some(before), version));
        }
    }

    /// The first reply that has shown a loss.
    pub(super) fn went_back(&self) -> Option<&Sighting> {
        self.went_back.get()
    }
}

// === impl Sighting ===

impl Sighting {
    pub(super) fn new(server: String, newest: Option<Written>, found: Option<i32>) -> Self {
        Self { server, acknowledged: newest.map(|newest| newest.version), found }
    }
}

// === impl Written ===

impl Written {
    /// Whether the node has this write, and at least `more` later ones.
    pub(super) fn is_in(self, node: &Stat, more: i32) -> bool {
        // Versions have 32 bits, and wrap around after some weeks of heavy load.
        node.mzxid >= self.zxid && node.version.wrapping_sub(self.version) >= more
    }
}

// === impl Fence ===

impl Fence {
    pub(super) fn new(witness: Arc<Witness>, check: Op) -> Self {
        Self { witness, check, lost: CancellationToken::new() }
    }

    /// The operations that are appended to every transaction. The first checks that the node `history` is
    /// unchanged, and the second raises the version of the witness.
    pub(super) fn ops(&self) -> [Op; 2] {
        let path = self.witness.path.clone();
        [self.check.clone(), Op::SetData { path, data: Vec::new(), version: ANY_VERSION }]
    }

    /// Checks the reply to a transaction of `count` operations and [`ops`](Self::ops). `before` was the
    /// newest acknowledged write of the witness when the transaction was sent, and `server` returns the
    /// address of the server that has replied.
    pub(super) fn verify(
        &self,
        before: Option<Written>,
        count: usize,
        reply: Result<Vec<MultiWriteResult>, RequestError>,
        server: impl FnOnce() -> String,
    ) -> Result<Vec<MultiWriteResult>, RequestError> {
        let mut results = match reply {
            Err(RequestError::Refused { index, error }) if index >= count => {
                if let ServerError::Other(_) = error {
                    return Err(RequestError::Refused { index: 0, error });
                }
                // One of the fence's own operations was refused. The next session reads `history`, and finds
                // out why.
                self.lost.cancel();
                return Err(RequestError::NotSent("the ledger has lost data, or is sealed"));
            }
            reply => reply?,
        };
        if let Some(MultiWriteResult::SetData { stat }) = results.last() {
            if before.is_none_or(|before| before.is_in(stat, 1)) {
                self.witness.record(stat);
            } else {
                // This write has raised the version by one.
                let found = Some(stat.version.wrapping_sub(1));
                self.witness.went_back.get_or_init(|| Sighting::new(server(), before, found));
            }
        }
        if self.witness.went_back().is_some() {
            self.lost.cancel();
            return Err(RequestError::InDoubt(Arc::new(Closed)));
        }
        results.truncate(count);
        Ok(results)
    }
}
