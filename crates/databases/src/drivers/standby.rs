//! Decides whether a standby has a primary's writes, from what the servers report.

use std::time::Duration;

use super::targets::Answer;
use crate::store::{Standby, StoreError};

/// What a primary knows about its standbys.
#[derive(Debug, Default)]
pub(super) struct Followers {
    /// What each connected standby has confirmed, or `None` if the gateway may not see that.
    pub(super) positions: Vec<Option<u64>>,
    /// Whether each commit waits for a standby.
    pub(super) is_synchronous: bool,
    /// Whether it keeps its log for a standby.
    pub(super) expects_one: bool,
}

/// What a server in `hosts` says about itself.
#[derive(Clone, Copy, Debug)]
pub(super) enum Peer {
    /// It is the primary that has the writes.
    Same,
    Primary,
    /// With the position that it has received, unless the primary always shows that.
    Standby(Option<u64>),
}

/// How long a server in `hosts` may take to accept a connection and answer.
pub(super) const PEER_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) const HIDDEN_POSITIONS: &str = "the role may not see how far the standbys are; grant it \
    pg_read_all_stats, or list the standbys in ledger.postgres.hosts";

pub(super) fn replaced(host: &str) -> StoreError {
    StoreError::Unavailable(format!("{host} is no longer the server that has the writes"))
}

/// Ask the `peers` after the primary, so that they show a promotion which has cut off a standby.
pub(super) fn judge(mark: Option<u64>, followers: &Followers, peers: &[Answer<Peer>]) -> Standby {
    if let Some(other) = peers.iter().find(|it| matches!(it.result, Ok(Peer::Primary))) {
        return Standby::Behind(format!("{} also takes writes", other.name()));
    }
    let standbys = peers.iter().filter_map(|it| match it.result {
        Ok(Peer::Standby(position)) => Some(position),
        Ok(Peer::Same | Peer::Primary) | Err(_) => None,
    });
    let confirmed = || followers.positions.iter().flatten().copied();
    // While the primary sends to none, a standby's position can be in the log of another server.
    let is_hidden = followers.positions.contains(&None);
    let received = standbys.clone().flatten().filter(|_| is_hidden);
    let best = confirmed().chain(received).max();
    if followers.is_synchronous || best.zip(mark).is_some_and(|(best, mark)| best >= mark) {
        Standby::Received
    } else if best.is_some() || standbys.count() > 0 {
        Standby::Behind("no standby has received the last writes".to_owned())
    } else if is_hidden {
        Standby::Unknown(HIDDEN_POSITIONS.to_owned())
    } else if let Some(error) = peers.iter().find_map(|it| it.result.as_ref().err()) {
        Standby::Unknown(format!("no standby is connected; {error}"))
    } else if followers.expects_one {
        Standby::Unknown("the primary has had a standby, but none is connected".to_owned())
    } else {
        Standby::Absent
    }
}
