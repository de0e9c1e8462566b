//! Follows the store's writes of each key. They show when a key may expire, and what a loss has taken.

use std::time::Duration;

use oncegate_core::domain::StoredBody;
use oncegate_ledger::codec::Stored;
use tokio::time::Instant;

use super::{Book, Call, Reply, Request, Rivalry, request_of};
use crate::engine::{
    plan::Keys,
    store::{Excuse, Written},
};

#[derive(Debug)]
pub(super) struct Write {
    /// Its index among the writes of the store.
    pub(super) number: usize,
    /// The request whose attempt it is about. `None` if it frees the key.
    pub(super) request: Option<usize>,
    pub(super) state: State,
    pub(super) at: Instant,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum State {
    Held { token: u64 },
    Unknown,
    Completed(String),
    Free,
}

/// Readers notice a late write only if it is over two seconds late.
const TOLERANCE: Duration = Duration::from_millis(2100);

// === impl Book ===

impl Book {
    /// Reads what the store has written since the last call.
    pub(super) fn follow_store(&mut self) {
        for written in self.store.writes(self.read) {
            self.add_write(written);
            self.read += 1;
        }
    }

    fn add_write(&mut self, Written { id, value, writer, at, is_guarded }: Written) {
        let (origin, state) = match &value {
            Some(Stored::Intent { intent, ended_at: None }) => {
                (Some(&intent.origin), State::Held { token: intent.token.get() })
            }
            Some(Stored::Intent { intent, .. }) => (Some(&intent.origin), State::Unknown),
            Some(Stored::Completed(record)) => {
                let StoredBody::Kept(body) = &record.response.body else {
                    return self.world.violation("a response is stored without its body");
                };
                (Some(&record.origin), State::Completed(String::from_utf8_lossy(body).into()))
            }
            None => (None, State::Free),
        };
        let request = origin.map(|origin| request_of(&origin.request_id));
        let named = request.map(|request| self.requests[request].key);
        let Some(key) = named.or(self.ids.get(&id).copied()) else { return };
        if *self.ids.entry(id).or_insert(key) != key {
            self.world.violation(format_args!("k{key} has the id of another key"));
        }
        if !is_guarded {
            self.world.violation(format_args!("g{writer} writes k{key} without its lock"));
        }
        self.world.trace(format_args!("  g{writer} has stored k{key}, {request:?}: {state:?}"));
        let is_first = matches!(&value, Some(Stored::Intent { intent, .. }) if intent.attempt == 1);
        if is_first && self.keys[key].writes.iter().all(|write| write.request != request) {
            // Without a key, the window counts as it was at the receipt, however long the request has waited.
            // A seed's sweeper leaves less time for that than a real one.
            let is_swept = self.keys[key].writes.last().is_some_and(|it| it.state == State::Free);
            let waiting = request.filter(|_| self.plan.keys == Keys::Keyless && !is_swept);
            self.expire(key, waiting.map_or(at, |request| self.requests[request].read_at));
        }
        let last = self.keys[key].writes.last();
        if state == State::Free && last.is_some_and(|it| matches!(it.state, State::Completed(_))) {
            self.world.event("responses that were swept");
        }
        self.keys[key].writes.push(Write { number: self.read, request, state, at });
    }

    /// A key has begun as a new one. Ends the earlier attempts that had expired by then.
    fn expire(&mut self, key: usize, at: Instant) {
        let expired = self.expired(key, at);
        if !expired.is_empty() {
            self.world.event("keys that expired and began again");
        }
        for request in expired {
            self.requests[request].has_expired = true;
        }
    }

    /// After a loss or a change of the key rules, ends the attempts whose responses have expired. That can
    /// uncover the unknown outcome of a run in another history, or under the key's other id.
    pub(super) fn expire_responses(&mut self, key: usize) {
        let has_loss = self.keys[key].writes.iter().any(|write| self.store.is_lost(write.number));
        if !has_loss && !self.has_two_ids(key) {
            return;
        }
        let expired = self.expired(key, Instant::now());
        let writes = self.keys[key].writes.iter();
        let responses = writes.filter(|write| matches!(write.state, State::Completed(_)));
        for request in responses.filter_map(|write| write.request) {
            self.requests[request].has_expired |= expired.contains(&request);
        }
    }

    /// The requests whose attempts a gateway may newly take as expired.
    pub(super) fn expired(&self, key: usize, at: Instant) -> Vec<usize> {
        let writes = &self.keys[key].writes;
        let is_live =
            |write: &&Write| write.request.is_some_and(|it| !self.requests[it].has_expired);
        let is_due =
            |write: &&Write| self.is_final(key, write) && at + TOLERANCE >= self.expiry(write);
        // An attempt that has expired takes the earlier ones with it, which it had replaced.
        let due = writes.iter().filter(is_live).filter(is_due);
        let last = due.filter_map(|due| writes.iter().rposition(|it| it.request == due.request));
        let ended = writes.iter().take(last.max().map_or(0, |last| last + 1));
        ended.filter(is_live).filter_map(|write| write.request).collect()
    }

    /// When the value of a write expires.
    fn expiry(&self, write: &Write) -> Instant {
        let at = write.at;
        match (&write.state, write.request) {
            (State::Completed(_), _) => at + self.plan.completed_for,
            (State::Held { .. }, Some(request)) => {
                let held_for = self.plan.session_timeout.max(self.plan.time_without_lock());
                self.requests[request].since + held_for + self.plan.unknown_for
            }
            (State::Held { .. } | State::Unknown | State::Free, _) => at + self.plan.unknown_for,
        }
    }

    /// Whether some server can have this write as the last state of its attempt.
    fn is_final(&self, key: usize, write: &Write) -> bool {
        let replaces = |later: &Write| {
            later.number > write.number
                && later.request == write.request
                && later.state.stage() > write.state.stage()
                && !self.store.is_lost(later.number)
        };
        !self.keys[key].writes.iter().any(replaces)
    }

    /// The last intent that the request has written with a holder.
    pub(super) fn intent_of(&self, request: usize) -> Option<&Write> {
        let mut writes = self.keys[self.requests[request].key].writes.iter();
        writes.rfind(|it| it.request == Some(request) && matches!(it.state, State::Held { .. }))
    }

    /// Why the ledger may have lacked the attempt of a request at some time from `since` on.
    pub(super) fn excuse_lost_attempt(&self, request: usize, since: Instant) -> Option<Excuse> {
        self.excuse(self.requests[request].key, since, |write| write.request == Some(request))
    }

    /// The same for a response.
    pub(super) fn excuse_lost_response(
        &self,
        key: usize,
        body: &str,
        since: Instant,
    ) -> Option<Excuse> {
        let is_live =
            |write: &Write| write.request.is_some_and(|it| !self.requests[it].has_expired);
        self.excuse(key, since, |write| write.has_body(body) && is_live(write))
    }

    /// A write-back keeps one of two rival attempts. The other holds no lock, and can't store its response.
    /// If the store has kept the rival of this request, returns that rival's call, and why both have run.
    pub(super) fn lost_merge(&self, loser: usize) -> Option<(&Call, Excuse)> {
        let own = &self.keys[self.requests[loser].key];
        let has_response = |request: usize| {
            let mut writes = own.writes.iter().filter(|write| write.request == Some(request));
            writes.any(|write| matches!(write.state, State::Completed(_)))
        };
        own.rivalries.iter().find_map(|&Rivalry { requests, excuse }| {
            let mut writes = own.writes.iter().filter(|write| !self.store.is_lost(write.number));
            let kept = writes.rfind(|write| write.request.is_some_and(|it| requests.contains(&it)));
            let kept = kept?;
            let winner = kept.request.filter(|it| *it != loser && requests.contains(&loser))?;
            let mut calls = own.calls.iter().map(|call| &self.calls[*call]);
            let call = calls.find(|call| call.request == winner)?;
            // No merge prefers a release or an intent to a response.
            let frees = |write: &Write| write.number > kept.number && write.state == State::Free;
            let is_released = call.reply == Reply::Declined && own.writes.iter().any(frees);
            let may_win = !is_released && (has_response(winner) || !has_response(loser));
            may_win.then_some((call, excuse))
        })
    }

    fn has_two_ids(&self, key: usize) -> bool {
        self.ids.values().filter(|it| **it == key).count() >= 2
    }

    /// Why a request may have asked a server that lacks the writes of other gateways.
    pub(super) fn excuse_stray(&self, request: usize) -> Option<Excuse> {
        let Request { process, since, .. } = self.requests[request];
        self.store.excuse_stray_read(process, since)
    }

    /// Why `other` may have run between the intent of `request` and its send: it began after the loss of that intent.
    pub(super) fn excuse_overtaking(&self, request: usize, other: usize) -> Option<Excuse> {
        let Request { key, since, .. } = self.requests[other];
        let intent = self.intent_of(request)?.number;
        let begun = self.keys[key].writes.iter().find(|it| it.request == Some(other))?.number;
        let is_after_loss = begun > intent && !self.store.is_lost(begun);
        self.store.excuse_late_send(intent, since).filter(|_| is_after_loss)
    }

    /// A loss excuses nothing once the store has the same fact again. Only another server can lack it then.
    fn excuse(&self, key: usize, since: Instant, shows: impl Fn(&Write) -> bool) -> Option<Excuse> {
        let writes = || self.keys[key].writes.iter().filter(|write| shows(write));
        let mut recent = self.keys[key].writes.iter().filter(|write| write.at >= since);
        let missing: Vec<_> = writes().map(|write| write.number).collect();
        let elsewhere = recent
            .find_map(|write| self.store.excuse_stray(write.number, &missing))
            .filter(|_| !missing.is_empty());
        if writes().any(|write| write.at < since && !self.store.is_lost(write.number)) {
            return elsewhere;
        }
        let lost = writes().find_map(|write| self.store.excuse_loss(write.number, since));
        let releases = self.keys[key].writes.iter().filter(|write| write.state == State::Free);
        let beaten = |restored: &Write| {
            let mut earlier = releases.clone().filter(|release| release.number < restored.number);
            earlier.find_map(|release| self.store.excuse_release(release.number, restored.number))
        };
        lost.or(elsewhere).or_else(|| writes().find_map(beaten))
    }
}

// === impl State ===

impl State {
    /// How far an attempt has come. Gateways can write back its states in any order.
    fn stage(&self) -> u8 {
        match self {
            Self::Held { .. } => 0,
            Self::Unknown => 1,
            Self::Completed(_) | Self::Free => 2,
        }
    }
}

// === impl Write ===

impl Write {
    pub(super) fn has_body(&self, body: &str) -> bool {
        matches!(&self.state, State::Completed(own) if own == body)
    }
}
