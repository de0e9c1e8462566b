//! Counts the requests to the ledger, and chooses those that fail.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use tokio::time::Instant;

/// What happens to one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mishap {
    /// The server changes nothing, and says that it is busy.
    Refused,
    LostRequest,
    LostReply,
    /// The server gets the request when its sender has stopped waiting.
    LateRequest,
    /// The server handles the request, but its sender must stop waiting for the reply.
    LateReply,
}

/// How a gateway loses its session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// The gateway is cut off, and the servers or the other gateway end its session.
    Expired,
    /// The gateway stops relying on its session, although that still has its keys.
    GivenUp,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Fault {
    /// The index of its request among those that count.
    pub(super) nth: usize,
    pub(super) mishap: Mishap,
    /// What then happens to the session that has sent the request.
    pub(super) loss: Option<Loss>,
}

#[derive(Clone, Debug)]
pub(super) struct Request {
    /// The gateway that sends it. `None` for a request to the record store.
    pub(super) gateway: Option<usize>,
    pub(super) is_about_key: bool,
    pub(super) is_write: bool,
    /// What it does, without ids or versions.
    pub(super) text: String,
    /// What can happen to it.
    pub(super) mishaps: &'static [Mishap],
}

/// Each request about a key counts. So do the next few requests of its gateway if they come at once, like those that
/// repair a connection. Polls and other repetitions count once, until a key or a session changes.
#[derive(Debug, Default)]
pub(super) struct Saboteur {
    /// The faults that are still to come, in their order.
    pub(super) faults: VecDeque<Fault>,
    counted: usize,
    pub(super) is_active: bool,
    /// The requests that have counted since the last change.
    seen: BTreeSet<(Option<usize>, String)>,
    /// For each gateway, when a request about a key has last counted, and how many others have counted since.
    aftermath: BTreeMap<Option<usize>, (Instant, usize)>,
}

/// For how long after a request about a key the others count, and how many of them.
const AFTERMATH: (Duration, usize) = (Duration::from_millis(20), 3);

// === impl Saboteur ===

impl Saboteur {
    pub(super) fn new(faults: &[Fault]) -> Self {
        Self { faults: faults.iter().copied().collect(), ..Self::default() }
    }

    /// Returns whether the request counts.
    pub(super) fn count(&mut self, request: &Request) -> bool {
        let name = (request.gateway, request.text.clone());
        if !self.is_active || self.seen.contains(&name) {
            return false;
        }
        if request.is_about_key {
            self.aftermath.insert(request.gateway, (Instant::now(), 0));
        } else {
            match self.aftermath.get_mut(&request.gateway) {
                Some((since, others))
                    if since.elapsed() <= AFTERMATH.0 && *others < AFTERMATH.1 =>
                {
                    *others += 1;
                }
                Some(_) | None => return false,
            }
        }
        if request.is_about_key && request.is_write {
            self.forget_repetitions();
        }
        self.seen.insert(name);
        self.counted += 1;
        true
    }

    /// The fault of the request that has just counted.
    pub(super) fn strike(&mut self) -> Option<Fault> {
        self.faults.pop_front_if(|fault| fault.nth + 1 == self.counted)
    }

    /// Lets each request count again.
    pub(super) fn forget_repetitions(&mut self) {
        self.seen.clear();
    }
}
