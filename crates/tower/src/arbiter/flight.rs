//! Lets one request per key of this process go to the ledger. Equal requests wait for its result.
//!
//! A *flight* is the group of these requests. Its *leader* asks the ledger, and its *followers* wait. A
//! follower never calls the upstream: it shares the leader's result if their fingerprints match, or else it
//! is refused or starts over. So only the ledger ever grants a key, and flights merely spare it the
//! duplicates.
//!
//! A flight leaves the table before it publishes its result, and also when its leader is dropped. Otherwise,
//! a later request could join it and get an outdated result, or wait for a leader that no longer exists.

use std::{collections::hash_map::Entry, sync::Arc};

use foldhash::HashMap;
use oncegate_core::domain::{Fingerprint, KeyId, Record, StoredResponse, Subject};
use parking_lot::{Mutex, MutexGuard};
use tokio::{
    sync::{Notify, futures::Notified},
    time::Instant,
};

use super::{Judged, Refusal, Verdict};

/// The keys that this process asks the ledger about or executes.
#[derive(Default)]
pub(super) struct Flights {
    shards: [Mutex<HashMap<KeyId, Arc<Flight>>>; SHARDS],
}

const SHARDS: usize = 32;

/// One key, with one leader and any number of followers.
#[derive(Default)]
pub(super) struct Flight {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    phase: Phase,
    followers: usize,
    /// Since when the leader holds the key's lock.
    owned_since: Option<Instant>,
    /// The id under which the ledger stores the key. Only set if the request has two ids, because its key
    /// rules are changing.
    stored: Option<KeyId>,
}

/// What followers know about their leader. It only moves forward.
#[derive(Clone, Default)]
pub(super) enum Phase {
    /// The leader asks the ledger. The key may belong to a different request.
    #[default]
    Beginning,
    /// `Beginning -> Owned`: the leader holds the key's lock.
    Owned(Fingerprint),
    /// `Beginning | Owned -> Ended`: the leader has its result. Only requests with the leader's fingerprint share
    /// that result.
    Ended(Fingerprint, LeaderResult),
    /// The leader's task was dropped.
    Gone,
}

/// What the followers of a flight get.
#[derive(Clone)]
pub(super) enum LeaderResult {
    Completed(Arc<Record>),
    Shared(Arc<StoredResponse>),
    /// The API has refused the credentials of this request. A follower with other ones asks the ledger, because
    /// they may be valid.
    Denied(Arc<Subject>, Arc<StoredResponse>),
    Refused(Refusal),
    /// The leader's answer can't be shared. Each follower asks the ledger.
    AskLedger,
}

/// The part that a request takes in a flight.
pub(super) enum Role {
    Leader(Leader),
    Follower(Follower),
}

/// Leads a flight. If it is dropped before [`end`](Self::end), its followers ask the ledger.
pub(super) struct Leader {
    flights: Arc<Flights>,
    key: KeyId,
    flight: Arc<Flight>,
}

/// Follows a flight. It counts as a follower until it is dropped.
pub(super) struct Follower {
    flight: Arc<Flight>,
    /// How many followers there were before this one.
    pub(super) ahead: usize,
}

// === impl LeaderResult ===

impl LeaderResult {
    pub(super) fn of<L, E>(judged: &Judged<L, E>, request: &Arc<Subject>) -> Self {
        match &judged.verdict {
            Verdict::Executed { record, .. } | Verdict::Replay { record, .. } => {
                Self::Completed(Arc::clone(record))
            }
            // The body was not kept, so only the leader's client has received it.
            Verdict::NotStored { response, .. } if response.is_tombstone() => Self::AskLedger,
            Verdict::NotStored { response, .. }
                if matches!(response.status.as_u16(), 401 | 403) =>
            {
                Self::Denied(Arc::clone(request), Arc::clone(response))
            }
            Verdict::NotStored { response, .. } | Verdict::Shared { response } => {
                Self::Shared(Arc::clone(response))
            }
            // A shared refusal would lose the advice to retry.
            Verdict::Refused(_) if judged.may_heal => Self::AskLedger,
            Verdict::Refused(refusal) => Self::Refused(*refusal),
        }
    }
}

// === impl Flights ===

impl Flights {
    /// Joins the flight of `key`, or starts one.
    pub(super) fn enter(self: &Arc<Self>, key: KeyId) -> Role {
        match self.shard(&key).entry(key) {
            Entry::Occupied(entry) => {
                let flight = Arc::clone(entry.get());
                let mut state = flight.state();
                let ahead = state.followers;
                state.followers += 1;
                drop(state);
                Role::Follower(Follower { flight, ahead })
            }
            Entry::Vacant(entry) => {
                let flight = Arc::clone(entry.insert(Arc::default()));
                Role::Leader(Leader { flights: Arc::clone(self), key, flight })
            }
        }
    }

    pub(super) fn followers(&self, key: &KeyId) -> usize {
        self.shard(key).get(key).map_or(0, |flight| flight.state().followers)
    }

    pub(super) fn has_followers(&self) -> bool {
        let is_followed = |flight: &Arc<Flight>| flight.state().followers > 0;
        self.shards.iter().any(|shard| shard.lock().values().any(is_followed))
    }

    /// The keys whose lock this process holds, and since when.
    pub(super) fn owned(&self) -> Vec<(KeyId, Instant)> {
        let shards = self.shards.iter().map(|it| it.lock());
        let owned = |(key, flight): (&KeyId, &Arc<Flight>)| {
            let state = flight.state();
            Some((state.stored.unwrap_or(*key), state.owned_since?))
        };
        shards.flat_map(|shard| shard.iter().filter_map(owned).collect::<Vec<_>>()).collect()
    }

    fn shard(&self, key: &KeyId) -> MutexGuard<'_, HashMap<KeyId, Arc<Flight>>> {
        let shard = usize::from(key.as_bytes()[0]) % SHARDS;
        self.shards[shard].lock()
    }
}

// === impl Flight ===

impl Flight {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn enter(&self, phase: Phase) {
        self.state().phase = phase;
        self.changed.notify_waiters();
    }
}

// === impl Leader ===

impl Leader {
    pub(super) fn stored_under(&self, id: KeyId) {
        self.flight.state().stored = Some(id);
    }

    pub(super) fn owned(&self, fingerprint: &Fingerprint) {
        self.flight.state().owned_since = Some(Instant::now());
        self.flight.enter(Phase::Owned(fingerprint.clone()));
    }

    /// Ends the flight, and gives `result` to the followers. A response may only be passed here after the ledger
    /// has stored the end of its attempt.
    pub(super) fn end(self, fingerprint: Fingerprint, result: LeaderResult) {
        // The flight leaves the table first, so that a later request asks the ledger and can't get an outdated
        // result from this flight.
        self.leave();
        self.flight.enter(Phase::Ended(fingerprint, result));
    }

    /// Takes the flight out of the table, so that no further request joins.
    fn leave(&self) {
        if let Entry::Occupied(entry) = self.flights.shard(&self.key).entry(self.key)
            && Arc::ptr_eq(entry.get(), &self.flight)
        {
            entry.remove();
        }
    }
}

impl Drop for Leader {
    fn drop(&mut self) {
        // `end` has already taken the flight out of the table.
        if matches!(self.flight.state().phase, Phase::Ended(..)) {
            return;
        }
        self.leave();
        self.flight.enter(Phase::Gone);
    }
}

// === impl Follower ===

impl Follower {
    pub(super) fn stored(&self) -> Option<KeyId> {
        self.flight.state().stored
    }

    /// Returns the current phase, and a future that resolves when it changes.
    pub(super) fn phase(&self) -> (Phase, Notified<'_>) {
        // Registered before the phase is read, so that no change is missed.
        let changed = self.flight.changed.notified();
        (self.flight.state().phase.clone(), changed)
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.flight.state().followers -= 1;
    }
}
