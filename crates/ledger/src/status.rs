//! The state of a ledger, as an operator sees it.

use std::time::Duration;

/// The state of a ledger, its servers and its sessions.
#[derive(Clone, Debug)]
pub struct LedgerStatus {
    /// The value of `ledger.kind`.
    pub kind: &'static str,
    /// Where the keys are stored, in words.
    pub place: String,
    /// Why the ledger cannot be used at the moment.
    pub trouble: Option<String>,
    /// Empty for a ledger without servers.
    pub servers: Vec<Server>,
    /// The sessions of this gateway. Empty for a ledger without sessions.
    pub sessions: Vec<SessionView>,
}

/// What a server reports about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    /// The `host:port` that clients connect to.
    pub address: String,
    /// `leader`, `follower`, `observer`, `standalone` or `read-only`, if it is known.
    pub mode: Option<String>,
    /// For example `3.9.3`, if it is known.
    pub version: Option<String>,
    /// From the first packet to the whole answer, if there was one.
    pub round_trip: Option<Duration>,
    /// Why it does not serve, or why that is unknown, and what to do about it.
    pub trouble: Option<String>,
}

/// A session of this gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionView {
    pub slot: usize,
    pub id: i64,
    /// The timeout that the servers gave.
    pub timeout: Duration,
    /// How long its locks are certainly ours. Zero if the session is lost.
    pub lease: Duration,
    pub is_connected: bool,
    /// How many attempts have a lock in it, or wait for one.
    pub attempts: usize,
}

// === impl Server ===

impl Server {
    pub fn serves(&self) -> bool {
        self.mode.is_some() && self.trouble.is_none()
    }
}
