//! Keeps a session away from a server that has left the ensemble.

use oncegate_ledger::BoxFuture;

/// Decides whether a session may use a server.
pub(crate) trait Screen: Send + Sync + 'static {
    /// Whether `server` is already known to have left the ensemble. Asks no server.
    fn has_left(&self, server: &str) -> bool;

    /// Finds out whether `server` is a member. Call it after the server has replied to a session, because a
    /// server that is checked earlier could restart without its peers in between.
    ///
    /// Cancel safe: it only updates what is known about the servers.
    fn check<'a>(&'a self, server: &'a str, arrival: Arrival) -> BoxFuture<'a, Membership>;
}

/// How a session comes to a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Arrival {
    Moved,
    New,
    /// The server may be empty: a new session has found no ledger there, or an old one was refused.
    First,
}

/// Whether a server belongs to the ledger's ensemble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Membership {
    /// Nothing shows that it has left.
    Member,
    Left,
    /// The servers disagree, and it is unclear which are right.
    Doubtful,
    /// It has no ledger or another one, while a server outside its ensemble has the right one.
    Empty,
    /// It is doubtful, and known to have a ledger.
    Keeper,
}

/// The advice about a server that has left. It only points to the runbook, because a wrong step loses keys.
pub(crate) const ADVICE: &str = "see OncegateServerLeftCluster in the runbook";

// === impl Membership ===

impl Membership {
    /// Whether even the sessions that are connected to the server must leave it.
    pub(crate) fn is_stray(self) -> bool {
        matches!(self, Self::Left | Self::Empty)
    }

    /// Why no session may use the server. In a message, this text follows the server's address.
    pub(crate) fn trouble(self) -> Option<&'static str> {
        match self {
            Self::Member => None,
            Self::Left => Some("has left the ensemble, and lacks its newer keys"),
            Self::Doubtful => Some("serves apart from the others, so it may lack their keys"),
            Self::Empty => Some("serves apart from the others, and lacks the ledger"),
            Self::Keeper => {
                Some("serves apart from the others, and has a ledger, so keep its data")
            }
        }
    }
}
