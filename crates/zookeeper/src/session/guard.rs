//! Ties an attempt to its session, and to one lease of it.
//!
//! **Invariant:** an attempt sends its first byte only while the lease runs under which it wrote its intent.
//! A lease is the time in which the servers certainly haven't expired the session, so the lock is still ours.
//!
//! The attempt's gate asks [`LockLease`] before it lets the request pass. That reads the clock each time, and
//! the clock also counts the time for which the machine was suspended. So a gateway that wakes from a freeze
//! sees that its lease is over, although no timer has fired and the client library has reported nothing. The
//! gate's lease stays ended even if the session survives and gets another one.
//!
//! Without this check, a frozen gateway could send its request after the key was resent, or released and used
//! again. A gateway can still freeze just after the check. Then the stored intent keeps retries away, unless
//! the route resends or an operator releases the key. A call that has begun may also *pause*, which means
//! that it outlives its lease. Its intent then says how long the call can take, and no retry takes the key
//! over before that.

use std::sync::{Arc, atomic::Ordering};

use oncegate_core::domain::{AttemptId, BootInstant};
use oncegate_ledger::Lease;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{Attempt, Session};

/// Registers an attempt with its session, from before its lock is created until its outcome is
/// known.
#[derive(Debug)]
pub(crate) struct AttemptGuard {
    attempt: AttemptId,
    lease: LockLease,
    /// When the attempt took its lease. It writes its intent after that.
    since: BootInstant,
    /// How many locks the attempt has besides its first. Only a batch of the sweeper has more than one.
    more_locks: usize,
}

/// The lease of one lock. Once it has ended, it stays so, even if the session gets another. Unlike the
/// guard, it may outlive the attempt.
#[derive(Clone, Debug)]
struct LockLease {
    session: Arc<Session>,
    ended: CancellationToken,
    /// Cancelled when the lock has vanished, though the session goes on.
    lock_gone: CancellationToken,
}

// === impl AttemptGuard ===

impl AttemptGuard {
    pub(super) fn new(session: &Arc<Session>, attempt: AttemptId) -> Self {
        let entry = Attempt::default();
        let lock_gone = entry.lock_gone.clone();
        session.attempts.lock().insert(attempt, entry);
        let ended = session.standing.lock().lease();
        let lease = LockLease { session: Arc::clone(session), ended, lock_gone };
        Self { attempt, lease, since: session.clock.boot(), more_locks: 0 }
    }

    /// Reserves room in the session for a batch of up to `wanted` locks, and returns how many locks the batch
    /// may take. Besides its first lock, it gets at most a quarter of the free room, so that payments keep
    /// the rest.
    pub(crate) fn count_locks(&mut self, wanted: usize) -> usize {
        let more = wanted.saturating_sub(1).min(self.session().room() / 4);
        self.session().batched.fetch_add(more, Ordering::Relaxed);
        self.more_locks += more;
        more + 1
    }

    pub(crate) fn session(&self) -> &Arc<Session> {
        &self.lease.session
    }

    pub(crate) fn attempt(&self) -> AttemptId {
        self.attempt
    }

    pub(crate) fn since(&self) -> BootInstant {
        self.since
    }

    /// Records whether the attempt's lock node must exist. Set it to false before deleting the node, or the
    /// missing node could abort the attempt.
    pub(crate) fn set_lock(&self, exists: bool) {
        if let Some(entry) = self.session().attempts.lock().get_mut(&self.attempt) {
            entry.has_lock = exists;
        }
    }

    /// Ties the attempt to the session's newest lease, and returns whether that lease runs. A gate that
    /// exists already keeps its earlier lease.
    pub(crate) fn renew(&mut self) -> bool {
        self.lease.ended = self.lease.session.standing.lock().lease();
        self.since = self.session().clock.boot();
        self.is_leased()
    }

    pub(crate) fn lease(&self) -> Arc<dyn Lease> {
        Arc::new(self.lease.clone())
    }

    /// Whether its lease runs, so that the lock is ours at this moment.
    pub(crate) fn is_leased(&self) -> bool {
        self.lease.is_running()
    }

    /// Whether the lock is gone, or was given up with its session.
    pub(crate) fn is_lost(&self) -> bool {
        self.session().lost.is_cancelled() || self.lease.lock_gone.is_cancelled()
    }

    /// Whether a call that may outlive its lease can go on. Its lock must not be lost. Before `until`, it is
    /// enough that the gateway still waits for the session to recover. After that, the session needs a lease.
    pub(crate) fn may_go_on(&self, until: BootInstant) -> bool {
        let session = self.session();
        !self.is_lost()
            && (session.is_leased() || session.clock.boot() < until && !session.is_overdue())
    }

    pub(crate) async fn lease_ended(&self) {
        self.lease.ended.cancelled().await;
    }

    /// Resolves when its lease ends or its lock vanishes, after which another attempt may have the lock.
    pub(crate) fn lapsed(&self) -> impl Future<Output = ()> + Send + use<> {
        either(self.lease.ended.clone(), self.lease.lock_gone.clone())
    }

    /// Resolves once it [`is_lost`](Self::is_lost).
    pub(crate) fn lost(&self) -> impl Future<Output = ()> + Send + use<> {
        either(self.session().lost.clone(), self.lease.lock_gone.clone())
    }

    /// Resolves when a call that pauses must end: when its lock or session is lost, or when the session has
    /// no lease at `until` or later.
    pub(crate) fn pause_ended(
        &self,
        until: BootInstant,
    ) -> impl Future<Output = ()> + Send + use<> {
        let LockLease { session, lock_gone, .. } = self.lease.clone();
        async move {
            tokio::select! {
                biased;
                () = either(session.lost.clone(), lock_gone.clone()) => return,
                () = sleep(until.since(session.clock.boot())) => {}
            }
            let newest = session.standing.lock().lease();
            either(newest, lock_gone).await;
        }
    }
}

impl Drop for AttemptGuard {
    fn drop(&mut self) {
        self.session().attempts.lock().remove(&self.attempt);
        if self.more_locks > 0 {
            self.session().batched.fetch_sub(self.more_locks, Ordering::Relaxed);
        }
        self.session().left.notify_waiters();
    }
}

// === impl LockLease ===

impl Lease for LockLease {
    fn is_running(&self) -> bool {
        // The session is asked first. A lease is cancelled before the session gets the next one, so if the
        // session has a newer lease than ours, the second check sees that ours has ended.
        self.session.is_leased() && !self.ended.is_cancelled() && !self.lock_gone.is_cancelled()
    }
}

async fn either(one: CancellationToken, other: CancellationToken) {
    tokio::select! {
        biased;
        () = one.cancelled() => {}
        () = other.cancelled() => {}
    }
}
