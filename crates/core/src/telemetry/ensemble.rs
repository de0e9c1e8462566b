//! Metrics of the ZooKeeper ensemble. They exist only with a ledger that uses one.

use std::{fmt, time::Duration};

use metrics::{Gauge, Histogram, counter, gauge, histogram};

use super::names;

/// The kinds of requests to the ensemble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Create,
    GetChildren,
    Exists,
    GetData,
    Delete,
    /// Never sent. Reads that must be fresh wait for an acknowledged write instead.
    Sync,
    MultiBegin,
    MultiCommit,
    MultiRelease,
    MultiTakeover,
    MultiExpire,
    Heartbeat,
}

/// The state of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionState {
    Connected,
    /// Disconnected, or without a lease. It may have survived.
    Suspended,
    Lost,
}

/// Why a session was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionLoss {
    /// The servers ended it.
    Expired,
    /// Its lease ended, and the gateway could not resume it in time.
    Lease,
    /// The servers do not accept the credentials.
    Auth,
}

/// The metrics of one session slot.
#[derive(Clone)]
pub struct SessionMetrics {
    lease: Gauge,
    states: [Gauge; SessionState::ALL.len()],
}

/// The latency of every operation. Clones share one set of handles.
#[derive(Clone)]
pub struct OperationMetrics(std::sync::Arc<[Histogram; Operation::ALL.len()]>);

/// Counts a lock node of this gateway until dropped.
#[must_use]
pub struct LiveLock(Gauge);

/// Counts a watch notification.
pub fn watch_notified(root: &str) {
    counter!(names::ZK_WATCH_NOTIFICATIONS, "prefix" => root.to_owned()).increment(1);
}

/// Counts a lost session.
pub fn session_lost(loss: SessionLoss) {
    counter!(names::ZK_SESSION_EXPIRED, "reason" => loss.label()).increment(1);
}

/// Counts a lease that has lapsed. Its session may survive.
pub fn lease_lapsed() {
    counter!(names::ZK_LEASE_LAPSES).increment(1);
}

/// Counts a lock that this gateway released. It does not know who waits for it on other gateways.
pub fn lock_released(route: &str) {
    counter!(names::ZK_LOCK_RELEASES, "route" => route.to_owned(), "waiters" => "no").increment(1);
}

/// Counts a released lock whose next owner is a request of this gateway.
pub fn lock_inherited(route: &str) {
    counter!(names::ZK_LOCK_RELEASES, "route" => route.to_owned(), "waiters" => "yes").increment(1);
}

/// Records the largest number of lock nodes under one key of this route.
pub fn locks_of_a_key(route: &str, max: f64) {
    gauge!(names::ZK_EPHEMERAL_NODES_PER_KEY, "route" => route.to_owned()).set(max);
}

/// Records how many servers serve, and how many there are.
pub fn ensemble(serving: u32, all: u32) {
    gauge!(names::ZK_QUORUM_SIZE).set(f64::from(serving));
    gauge!(names::ZK_ENSEMBLE_SIZE).set(f64::from(all));
}

/// Records how many conflicts the routes have with the key rules in the ledger.
pub fn rule_conflicts(count: usize) {
    gauge!(names::KEY_RULE_CONFLICTS).set(u32::try_from(count).unwrap_or(u32::MAX));
}

/// Starts counters at zero. Otherwise a series would begin with its first event, and no rate or
/// alert would see that event.
pub fn register(root: &str) {
    super::loss::ledger_stopped(false);
    rule_conflicts(0);
    counter!(names::ZK_LEASE_LAPSES).absolute(0);
    counter!(names::ZK_WATCH_NOTIFICATIONS, "prefix" => root.to_owned()).absolute(0);
    for loss in [SessionLoss::Expired, SessionLoss::Lease, SessionLoss::Auth] {
        counter!(names::ZK_SESSION_EXPIRED, "reason" => loss.label()).absolute(0);
    }
}

// === impl Operation ===

impl Operation {
    pub const ALL: [Self; 12] = [
        Self::Create,
        Self::GetChildren,
        Self::Exists,
        Self::GetData,
        Self::Delete,
        Self::Sync,
        Self::MultiBegin,
        Self::MultiCommit,
        Self::MultiRelease,
        Self::MultiTakeover,
        Self::MultiExpire,
        Self::Heartbeat,
    ];

    const fn label(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::GetChildren => "getChildren",
            Self::Exists => "exists",
            Self::GetData => "getData",
            Self::Delete => "delete",
            Self::Sync => "sync",
            Self::MultiBegin => "multi_begin",
            Self::MultiCommit => "multi_commit",
            Self::MultiRelease => "multi_release",
            Self::MultiTakeover => "multi_takeover",
            Self::MultiExpire => "multi_expire",
            Self::Heartbeat => "heartbeat",
        }
    }
}

// === impl OperationMetrics ===

impl OperationMetrics {
    pub fn new() -> Self {
        Self(std::sync::Arc::new(Operation::ALL.map(
            |operation| histogram!(names::ZK_OPERATION_LATENCY, "operation" => operation.label()),
        )))
    }

    pub fn answered(&self, operation: Operation, after: Duration) {
        self.0[operation as usize].record(after.as_secs_f64() * 1000.0);
    }
}

impl Default for OperationMetrics {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for OperationMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OperationMetrics")
    }
}

// === impl SessionState ===

impl SessionState {
    const ALL: [Self; 3] = [Self::Connected, Self::Suspended, Self::Lost];

    const fn label(self) -> &'static str {
        match self {
            Self::Connected => "connected",
            Self::Suspended => "suspended",
            Self::Lost => "lost",
        }
    }
}

// === impl SessionLoss ===

impl SessionLoss {
    pub const fn label(self) -> &'static str {
        match self {
            Self::Expired => "expired",
            Self::Lease => "lease",
            Self::Auth => "auth",
        }
    }
}

// === impl SessionMetrics ===

impl SessionMetrics {
    pub fn new(slot: usize) -> Self {
        let slot = slot.to_string();
        let state = |state: SessionState| {
            let labels = [("session", slot.clone()), ("state", state.label().to_owned())];
            gauge!(names::ZK_SESSION_STATE, &labels)
        };
        Self {
            lease: gauge!(names::ZK_LEASE_REMAINING, "session" => slot.clone()),
            states: SessionState::ALL.map(state),
        }
    }

    pub fn lease(&self, remaining: Duration) {
        self.lease.set(remaining.as_secs_f64());
    }

    pub fn state(&self, now: SessionState) {
        for (state, gauge) in SessionState::ALL.into_iter().zip(&self.states) {
            gauge.set(f64::from(state == now));
        }
    }
}

impl fmt::Debug for SessionMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SessionMetrics")
    }
}

// === impl LiveLock ===

impl LiveLock {
    pub fn new(route: &str) -> Self {
        let gauge = gauge!(names::ZK_EPHEMERAL_NODES, "route" => route.to_owned());
        gauge.increment(1);
        Self(gauge)
    }
}

impl Drop for LiveLock {
    fn drop(&mut self) {
        self.0.decrement(1);
    }
}

impl fmt::Debug for LiveLock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LiveLock")
    }
}
