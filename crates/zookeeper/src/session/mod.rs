//! One session with the ensemble: its client, its lease, and the attempts that have locks in it.

pub(super) mod ask;
pub(super) mod client;
pub(super) mod compare;
pub(super) mod connect;
pub(super) mod creation;
mod end;
pub(super) mod error;
mod group;
mod guard;
mod heartbeats;
pub(super) mod history;
pub(super) mod id;
mod invariants;
pub(super) mod kdc;
mod kerberos;
pub(super) mod lease;
pub(super) mod limits;
pub(super) mod link;
mod login;
pub(super) mod op;
pub(super) mod packets;
pub(super) mod pool;
pub(super) mod prepare;
pub(super) mod reads;
mod recovery;
pub(super) mod refusal;
pub(super) mod request_error;
mod requests;
pub(super) mod root;
mod rotation;
mod standing;
pub(super) mod strays;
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
use oncegate_ledger::{KeyRules, LedgerError};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use zookeeper_client::{MultiWriteResult, SessionState};

use self::{
    client::{Client, Op},
    lease::Terms,
    request_error::RequestError,
    standing::{SharedStanding, Standing},
    time::ServerTime,
    witness::Fence,
};
pub(super) use self::{group::MANY_STEPS, guard::AttemptGuard};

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
    /// Cancelled when the session has ended, or the gateway has given it up. A lease ends earlier.
    pub(crate) lost: CancellationToken,
    pub(crate) terms: Terms,
    pub(crate) root: root::KnownRoot,
    fence: Arc<Fence>,
    clock: Clock,
    time: Arc<ServerTime>,
    standing: Arc<SharedStanding>,
    /// The rules of a reload that the servers have not accepted yet.
    unchecked: Mutex<Option<Arc<dyn KeyRules>>>,
    attempts: Mutex<HashMap<AttemptId, Attempt>>,
    /// How many locks the attempts have besides their first one each.
    batched: AtomicUsize,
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
    /// The time just before the servers were asked for the session.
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

/// Counts a watched path.
#[derive(Debug)]
pub(super) struct WatchGuard {
    session: Arc<Session>,
    bytes: usize,
}

/// The most locks of a session. When it ends, the servers list all of its nodes in one packet, and they limit
/// the size of a packet.
const MAX_LOCKS: usize = 8_000;

/// The total length of the paths that one session may watch, which is enough for about 780 keys. This limits
/// its waiting requests, which all read their keys again after a reconnection.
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
        let standing = Standing::new(terms, requested_at, clock.boot(), fence.lost.clone());
        let standing = Arc::new(SharedStanding::new(standing, clock.clone()));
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
            standing,
            unchecked: Mutex::default(),
            attempts: Mutex::default(),
            batched: AtomicUsize::new(0),
            left: Notify::new(),
            wanted: Notify::new(),
            sent: AtomicU64::new(0),
            acknowledged: watch::Sender::new(0),
            watched: AtomicUsize::new(0),
        }
    }

    /// Whether the session's locks are ours at this moment. It is cheap, and right even just after a freeze.
    pub(crate) fn is_leased(&self) -> bool {
        !self.lease_left().is_zero()
    }

    pub(crate) fn lease_left(&self) -> Duration {
        self.standing.lease_left()
    }

    /// How long its last writes took, if that shortens its lease or prevents one.
    pub(crate) fn slow_delay(&self) -> Option<Duration> {
        self.standing.lock().slow_delay()
    }

    /// Whether it is time to give the session up. It reads the clock, so it is right even just after a
    /// freeze.
    fn is_overdue(&self) -> bool {
        self.standing.lock().give_up_at() <= self.clock.boot()
    }

    /// Shortens the lease if it relies on a longer session timeout. Returns whether it did.
    pub(super) fn limit_timeout(&self, timeout: Duration) -> bool {
        self.standing.lock().limit_timeout(timeout)
    }

    /// Lets no attempt begin in this session until the servers have accepted the reloaded `rules`. If they
    /// don't, another session replaces this one once its attempts have ended, or two session timeouts after
    /// the end of its lease.
    pub(crate) fn outdate(&self, rules: &Arc<dyn KeyRules>) {
        let mut unchecked = self.unchecked.lock();
        *unchecked = Some(Arc::clone(rules));
        self.standing.lock().outdate();
    }

    /// If the session still waits for the check of an earlier reload, it now waits for that of `rules`. Only
    /// the rules in effect are checked, so it would otherwise wait until it is given up.
    pub(crate) fn await_instead(&self, rules: &Arc<dyn KeyRules>) {
        if let Some(unchecked) = &mut *self.unchecked.lock() {
            *unchecked = Arc::clone(rules);
        }
    }

    /// Whether it gets no lease until the servers have accepted `rules`.
    pub(crate) fn awaits(&self, rules: &Arc<dyn KeyRules>) -> bool {
        self.unchecked.lock().as_ref().is_some_and(|own| Arc::ptr_eq(own, rules))
    }

    /// Lets the session have a lease again, unless a later reload has brought other rules.
    pub(crate) fn confirm(&self, rules: &Arc<dyn KeyRules>) {
        let mut unchecked = self.unchecked.lock();
        if unchecked.take_if(|own| Arc::ptr_eq(own, rules)).is_some() {
            self.standing.lock().confirm();
        }
    }

    /// The ledger's generation when the session was opened. It grows with each accepted loss of data.
    pub(crate) fn generation(&self) -> u64 {
        self.fence.witness.generation
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.client.state() == SessionState::SyncConnected
    }

    fn set_connected(&self, is_connected: bool) {
        self.standing.lock().set_connected(is_connected, self.clock.boot());
        if is_connected {
            // A new lease needs an acknowledged write, so a heartbeat is sent at once.
            self.wanted.notify_one();
        }
    }

    /// Sends a heartbeat, which renews the lease.
    pub(super) async fn beat(&self) -> Result<(), RequestError> {
        let number = self.sent.fetch_add(1, Ordering::SeqCst) + 1;
        let (path, data) = (&self.heartbeat_path, &self.heartbeat);
        let stat = self.client.beat(path, data, &self.fence, &self.standing).await?;
        self.time.observe(stat.mtime);
        self.time.observe_zxid(stat.mzxid);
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
        debug_assert_eq!(invariants::flaw(operation, &ops), None);
        self.client.transact(operation, ops, &self.fence, &self.standing).await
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
        AttemptGuard::new(self, attempt)
    }

    /// Fails if the session has as many locks as it can have.
    pub(crate) fn check_room(&self) -> Result<(), LedgerError> {
        if self.room() > 0 {
            return Ok(());
        }
        Err(LedgerError::Overloaded { what: "live locks of a session" })
    }

    /// How many more locks it can have.
    pub(crate) fn room(&self) -> usize {
        MAX_LOCKS.saturating_sub(self.attempt_count() + self.batched.load(Ordering::Relaxed))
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

    /// Reports that the attempt's lock node is missing. That aborts the attempt, if it still expects the
    /// node.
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
