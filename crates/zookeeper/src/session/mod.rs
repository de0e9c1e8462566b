//! One session with the ensemble: its client, its lease, and the attempts that have locks in it.

pub(super) mod ask;
pub(super) mod client;
pub(super) mod connect;
mod end;
pub(super) mod error;
mod group;
mod heartbeats;
pub(super) mod history;
pub(super) mod id;
pub(super) mod join;
mod kerberos;
pub(super) mod lease;
pub(super) mod limits;
pub(super) mod link;
mod login;
pub(super) mod op;
pub(super) mod packets;
pub(super) mod pool;
pub(super) mod prepare;
pub(super) mod request_error;
pub(super) mod root;
mod rotation;
#[cfg(test)]
mod tests;
pub(super) mod time;
mod timeouts;
mod witness;

use std::{
    collections::HashMap,
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use oncegate_core::{
    domain::{AttemptId, BootInstant, Clock},
    telemetry::ensemble::Operation,
};
use oncegate_ledger::{Lease, LedgerError};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use zookeeper_client::{MultiWriteResult, SessionState};

pub(super) use self::group::MAX_STEPS;
use self::{
    client::{Client, Op},
    lease::{Beats, Terms},
    request_error::RequestError,
    time::ServerTime,
    witness::Fence,
};

/// One session. Once lost it stays lost, and its slot in the pool opens another.
pub(crate) struct Session {
    pub id: i64,
    pub slot: usize,
    pub(crate) client: Client,
    /// The node that heartbeats write to. It ends with the session.
    pub(crate) heartbeat_path: String,
    /// The content of that node: the id of the record store that this gateway uses, if any.
    heartbeat: Vec<u8>,
    /// Its node in the election of the sweeper, if it is a candidate.
    pub(crate) candidate: Option<String>,
    /// Cancelled when the lease or the session ends. From then on its locks may be another's.
    pub(crate) lost: CancellationToken,
    pub(crate) terms: Terms,
    pub(crate) root: root::KnownRoot,
    fence: Arc<Fence>,
    clock: Clock,
    time: Arc<ServerTime>,
    beats: Mutex<Beats>,
    attempts: Mutex<HashMap<AttemptId, Attempt>>,
    /// Notified whenever an attempt leaves.
    left: Notify,
    /// Notified when somebody wants a heartbeat now.
    wanted: Notify,
    /// How many heartbeats were sent.
    sent: AtomicU64,
    /// The newest heartbeat that was acknowledged.
    acknowledged: watch::Sender<u64>,
    /// The length of all watched paths, in bytes.
    watched: AtomicUsize,
}

/// What a new session is made of.
pub(super) struct Opened {
    pub(super) id: i64,
    pub(super) slot: usize,
    pub(super) client: Client,
    pub(super) heartbeat_path: String,
    pub(super) heartbeat: Vec<u8>,
    pub(super) candidate: Option<String>,
    pub(super) terms: Terms,
    fence: Fence,
    /// Before the servers were asked for the session.
    pub(super) requested_at: BootInstant,
    pub(super) clock: Clock,
    pub(super) time: Arc<ServerTime>,
}

#[derive(Debug, Default)]
struct Attempt {
    /// Cancelled when its lock node has vanished.
    lock_gone: CancellationToken,
    /// Whether its lock node must exist.
    has_lock: bool,
}

/// Registers an attempt with its session, from before its lock is created until its outcome is
/// known.
#[derive(Debug)]
pub(crate) struct AttemptGuard {
    session: Arc<Session>,
    attempt: AttemptId,
    /// Cancelled when its lock has vanished, though the session goes on.
    lock_gone: CancellationToken,
}

/// Counts a watched path.
#[derive(Debug)]
pub(super) struct WatchGuard {
    session: Arc<Session>,
    bytes: usize,
}

/// When a session ends, the servers list all of its nodes in one packet.
const MAX_LOCKS: usize = 8_000;

/// Limits the waiters of a session, which all read their keys again after a reconnection.
const MAX_WATCHED_BYTES: usize = 100 * 1024;

// === impl Session ===

impl Session {
    pub(super) fn new(opened: Opened) -> Self {
        let Opened {
            id,
            slot,
            client,
            heartbeat_path,
            heartbeat,
            candidate,
            terms,
            fence,
            requested_at,
            clock,
            time,
        } = opened;
        Self {
            id,
            slot,
            client,
            heartbeat_path,
            heartbeat,
            candidate,
            lost: fence.lost.clone(),
            fence: Arc::new(fence),
            root: root::KnownRoot::default(),
            terms,
            clock,
            time,
            beats: Mutex::new(Beats::new(terms, requested_at)),
            attempts: Mutex::default(),
            left: Notify::new(),
            wanted: Notify::new(),
            sent: AtomicU64::new(0),
            acknowledged: watch::Sender::new(0),
            watched: AtomicUsize::new(0),
        }
    }

    /// Whether its locks are ours at this moment. Cheap, and right even if this process was paused
    /// just now.
    pub(crate) fn is_leased(&self) -> bool {
        !self.lost.is_cancelled() && !self.lease_left().is_zero()
    }

    pub(crate) fn lease_left(&self) -> Duration {
        // Reads the clock under the lock, like `record_write`. So no renewal follows a result of zero.
        let beats = self.beats.lock();
        beats.lease_until().since(self.clock.boot())
    }

    /// Shortens the lease if it relies on a longer session timeout. Returns whether it did.
    pub(super) fn limit_timeout(&self, timeout: Duration) -> bool {
        self.beats.lock().limit_timeout(timeout)
    }

    /// The generation of the ledger in which it was opened.
    pub(crate) fn generation(&self) -> u64 {
        self.fence.witness.generation
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.client.state() == SessionState::SyncConnected
    }

    /// Sends a heartbeat, which renews the lease.
    pub(super) async fn beat(&self) -> Result<(), RequestError> {
        let number = self.sent.fetch_add(1, Ordering::SeqCst) + 1;
        let sent = self.clock.boot();
        let stat = self.client.beat(&self.heartbeat_path, &self.heartbeat, &self.fence).await?;
        self.record_write(sent);
        self.time.observe(stat.mtime);
        self.acknowledged.send_if_modified(|newest| {
            let is_newer = *newest < number;
            *newest = number.max(*newest);
            is_newer
        });
        Ok(())
    }

    /// Applies all of `ops` or none. Renews the lease.
    pub(crate) async fn transact(
        &self,
        operation: Operation,
        ops: Vec<Op>,
    ) -> Result<Vec<MultiWriteResult>, RequestError> {
        let sent = self.clock.boot();
        let results = self.client.transact(operation, ops, &self.fence).await?;
        self.record_write(sent);
        Ok(results)
    }

    /// Waits until a heartbeat is acknowledged that was sent after this call. From then on, reads
    /// show nothing older than this call, and no earlier request is still on its way. Callers
    /// share heartbeats. False if the session was lost first.
    pub(crate) async fn barrier(&self) -> bool {
        let next = self.sent.load(Ordering::SeqCst) + 1;
        let mut acknowledged = self.acknowledged.subscribe();
        self.wanted.notify_one();
        tokio::select! {
            seen = acknowledged.wait_for(|newest| *newest >= next) => seen.is_ok(),
            () = self.lost.cancelled() => false,
        }
    }

    /// Resolves when a [`barrier`](Self::barrier) needs a heartbeat.
    pub(super) async fn heartbeat_wanted(&self) {
        self.wanted.notified().await;
    }

    pub(crate) fn register(self: &Arc<Self>, attempt: AttemptId) -> AttemptGuard {
        let entry = Attempt::default();
        let lock_gone = entry.lock_gone.clone();
        self.attempts.lock().insert(attempt, entry);
        AttemptGuard { session: Arc::clone(self), attempt, lock_gone }
    }

    /// Fails if the session has as many locks as it can have.
    pub(crate) fn check_room(&self) -> Result<(), LedgerError> {
        if self.attempt_count() < MAX_LOCKS {
            return Ok(());
        }
        Err(LedgerError::Overloaded { what: "live locks of a session" })
    }

    /// Counts `path` as watched until the guard is dropped. Fails if there are too many.
    pub(crate) fn count_watch(self: &Arc<Self>, path: &str) -> Result<WatchGuard, LedgerError> {
        let bytes = path.len();
        let watched = self.watched.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let guard = WatchGuard { session: Arc::clone(self), bytes };
        if watched <= MAX_WATCHED_BYTES {
            return Ok(guard);
        }
        Err(LedgerError::Overloaded { what: "watched paths of a session" })
    }

    pub(crate) fn attempts(&self) -> Vec<AttemptId> {
        self.attempts.lock().keys().copied().collect()
    }

    /// The attempts whose lock nodes must exist.
    pub(crate) fn attempts_with_lock(&self) -> Vec<AttemptId> {
        let attempts = self.attempts.lock();
        attempts.iter().filter(|(_, entry)| entry.has_lock).map(|(attempt, _)| *attempt).collect()
    }

    pub(crate) fn attempt_count(&self) -> usize {
        self.attempts.lock().len()
    }

    /// The lock node of this attempt does not exist anymore. If it must, the attempt is aborted.
    pub(crate) fn lock_vanished(&self, attempt: AttemptId) {
        // An attempt that has ended by now deleted the node itself.
        if let Some(entry) = self.attempts.lock().get(&attempt)
            && entry.has_lock
        {
            entry.lock_gone.cancel();
        }
    }

    /// Resolves once no attempt is left.
    pub(super) async fn idle(&self) {
        loop {
            let left = self.left.notified();
            if self.attempt_count() == 0 {
                return;
            }
            left.await;
        }
    }

    fn record_write(&self, sent: BootInstant) {
        let mut beats = self.beats.lock();
        beats.acknowledged(sent, self.clock.boot());
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session")
            .field("id", &format_args!("{:#x}", self.id))
            .field("slot", &self.slot)
            .field("lost", &self.lost.is_cancelled())
            .finish_non_exhaustive()
    }
}

impl Drop for WatchGuard {
    fn drop(&mut self) {
        self.session.watched.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

// === impl AttemptGuard ===

impl AttemptGuard {
    pub(crate) fn session(&self) -> &Arc<Session> {
        &self.session
    }

    pub(crate) fn attempt(&self) -> AttemptId {
        self.attempt
    }

    /// Records whether the attempt's lock node must exist. Say false before deleting it.
    pub(crate) fn set_lock(&self, exists: bool) {
        if let Some(entry) = self.session.attempts.lock().get_mut(&self.attempt) {
            entry.has_lock = exists;
        }
    }

    /// Resolves when the lock may be another's.
    pub(crate) fn lost(&self) -> impl Future<Output = ()> + Send + 'static {
        let (session_lost, lock_gone) = (self.session.lost.clone(), self.lock_gone.clone());
        async move {
            tokio::select! {
                () = session_lost.cancelled() => {}
                () = lock_gone.cancelled() => {}
            }
        }
    }

    pub(crate) fn lease(&self) -> Arc<dyn Lease> {
        Arc::new(LockLease {
            session: Arc::clone(&self.session),
            lock_gone: self.lock_gone.clone(),
        })
    }

    /// Whether the lock is ours at this moment.
    pub(crate) fn is_leased(&self) -> bool {
        self.session.is_leased() && !self.lock_gone.is_cancelled()
    }
}

impl Drop for AttemptGuard {
    fn drop(&mut self) {
        self.session.attempts.lock().remove(&self.attempt);
        self.session.left.notify_waiters();
    }
}

/// The lease of one lock. Unlike the guard, it may outlive the attempt.
#[derive(Debug)]
struct LockLease {
    session: Arc<Session>,
    lock_gone: CancellationToken,
}

// === impl LockLease ===

impl Lease for LockLease {
    fn is_running(&self) -> bool {
        self.session.is_leased() && !self.lock_gone.is_cancelled()
    }
}
