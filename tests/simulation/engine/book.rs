//! The oracle: notes what the API, the clients and the operator have seen, and checks the promises.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::KeyId;
use tokio::time::Instant;

use super::{
    plan::{MAX_ATTEMPTS, Plan},
    store::{Excuse, Store},
    world::{Exit, World},
};

pub(super) struct Book {
    world: Arc<World>,
    store: Arc<dyn Store>,
    plan: Arc<Plan>,
    keys: Vec<Key>,
}

struct Key {
    id: KeyId,
    calls: Vec<Call>,
    /// The requests that have not ended, or whose ends say nothing about the key.
    open: Vec<(usize, Instant)>,
    /// The first response, and when somebody got it.
    answer: Option<(String, Instant)>,
    /// The decisions that may have been stored: each with its token, and whether it is a release.
    decisions: Vec<(u64, bool)>,
    /// Whether it has been unknown.
    was_unknown: bool,
    /// Whether a documented loss has hit it. Nothing is promised after that.
    is_lost: bool,
}

/// A request that has reached the API.
pub(super) struct Call {
    pub(super) process: usize,
    pub(super) token: u64,
    pub(super) started: Instant,
    pub(super) takes: Duration,
    pub(super) reply: Reply,
    /// `None` while the gateway waits for the reply.
    pub(super) is_aborted: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    Paid,
    /// The API pays, and then the connection breaks.
    Broken,
    /// The API does nothing, and says so with 429.
    Declined,
}

/// The body of the response to a call.
pub(super) fn receipt(key: usize, call: usize) -> String {
    format!("receipt {call} of k{key}")
}

// === impl Book ===

impl Book {
    pub(super) fn new(world: Arc<World>, store: Arc<dyn Store>, plan: Arc<Plan>) -> Self {
        Self { world, store, plan, keys: Vec::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn add(&mut self, id: KeyId) {
        self.world.event("keys");
        let (calls, open, answer, decisions, was_unknown, is_lost) = Default::default();
        self.keys.push(Key { id, calls, open, answer, decisions, was_unknown, is_lost });
    }

    pub(super) fn find(&self, id: &str) -> Option<usize> {
        self.keys.iter().position(|key| key.id.to_string() == id)
    }

    pub(super) fn has_run(&self, key: usize) -> bool {
        self.keys[key].runs() > 0
    }

    pub(super) fn requested(&mut self, key: usize, process: usize) {
        self.keys[key].open.push((process, Instant::now()));
    }

    /// The request that began at `since` has left no lock behind.
    pub(super) fn finished(&mut self, key: usize, process: usize, since: Instant) {
        let open = &mut self.keys[key].open;
        open.iter().position(|it| *it == (process, since)).map(|at| open.remove(at));
    }

    /// Returns the number of the call.
    pub(super) fn called(&mut self, key: usize, call: Call) -> usize {
        let own = &self.keys[key];
        let running = own.calls.iter().find(|it| {
            it.is_aborted.is_none()
                && it.started.elapsed() < it.takes
                && self.world.life(it.process).exit.is_none()
        });
        let may_run = if self.plan.retries { MAX_ATTEMPTS } else { 1 };
        if own.answer.is_some() {
            self.broken(key, "runs again although it has a response");
        } else if own.runs() >= may_run {
            self.broken(key, "runs again");
        } else if own.calls.iter().any(|earlier| earlier.token >= call.token) {
            self.broken(key, "runs with a token that is not higher than an earlier one");
        } else if let Some(running) = running {
            if self.world.life(running.process).process.is_paused() {
                let excuse = Some("overlap: a paused gateway can't abort its call");
                self.world.judge(excuse, format_args!("two attempts of k{key} overlap"));
            } else {
                self.broken(key, "has two attempts that overlap");
            }
        }
        self.keys[key].calls.push(call);
        self.keys[key].calls.len() - 1
    }

    pub(super) fn call_ended(&mut self, key: usize, call: usize, is_aborted: bool) {
        let call = &mut self.keys[key].calls[call];
        call.is_aborted = Some(is_aborted);
        let (process, started) = (call.process, call.started);
        if is_aborted {
            self.world.event("aborted calls");
            let excuse = self.excuse_lost_lock(key, process, started);
            self.world.judge(excuse, format_args!("g{process} aborts the call of k{key}"));
        }
    }

    /// A client has got this response, or an operator has stored it.
    pub(super) fn answered(&mut self, key: usize, body: &str) {
        let (first, _) =
            self.keys[key].answer.get_or_insert_with(|| (body.to_owned(), Instant::now()));
        if first != body || !body.ends_with(&format!(" of k{key}")) {
            let text = format!("has changed its response from `{first}` to `{body}`");
            self.broken(key, &text);
        }
    }

    /// A request that began at `since` has found the key unknown.
    pub(super) fn unknown(&mut self, key: usize, since: Instant) {
        if self.keys[key].answer.as_ref().is_some_and(|(_, at)| *at < since) {
            return self.broken(key, "is unknown although it had a response");
        }
        self.was_unknown(key);
    }

    /// The key has been unknown at some time, which needs a cause.
    pub(super) fn was_unknown(&mut self, key: usize) {
        let own = &mut self.keys[key];
        if own.is_lost || std::mem::replace(&mut own.was_unknown, true) {
            return;
        }
        self.world.event("unknown keys");
        let own = &self.keys[key];
        let is_broken = own.calls.iter().any(|call| call.reply == Reply::Broken);
        let of_request = |(process, since): &(usize, Instant)| {
            let has_died = self.world.life(*process).has_died();
            let death = has_died.then_some("unknown: its gateway died");
            death.or_else(|| self.excuse_lost_lock(key, *process, *since))
        };
        let excuse = is_broken.then_some("unknown: the call broke");
        let excuse = excuse.or_else(|| own.open.iter().find_map(of_request));
        let excuse = excuse.or_else(|| self.store.excuse_lost_key(own.id));
        self.world.judge(excuse, format_args!("k{key} is unknown"));
    }

    /// The key is still unknown long after the last fault.
    pub(super) fn stays_unknown(&mut self, key: usize) {
        let own = &self.keys[key];
        let Some(last) = own.calls.last() else { return };
        // A decision or a retry takes the key from an attempt that is late.
        if (last.reply, last.is_aborted) == (Reply::Paid, Some(false))
            && !self.world.life(last.process).has_died()
            && own.decisions.is_empty()
            && !self.plan.retries
        {
            self.broken(key, "stays unknown although its gateway has got the response");
        }
    }

    pub(super) fn deciding(&mut self, key: usize, decision: (u64, bool)) {
        self.keys[key].decisions.push(decision);
    }

    /// The last decision was certainly not stored.
    pub(super) fn not_decided(&mut self, key: usize) {
        self.keys[key].decisions.pop();
    }

    fn excuse_lost_lock(&self, key: usize, process: usize, since: Instant) -> Option<Excuse> {
        let life = self.world.life(process);
        let stopping = life.stopping_since.filter(|_| life.exit != Some(Exit::Clean));
        let is_overdue = stopping.is_some_and(|at| at.elapsed() >= self.plan.drain_timeout);
        let drain = is_overdue.then_some("lost lock: drain_timeout has passed");
        drain.or_else(|| {
            let Plan { pauses, drain_timeout, session_timeout, .. } = *self.plan;
            // A layer pauses a call only for as long as it would drain it.
            let limit = drain_timeout + session_timeout / 2;
            let mut requests = self.keys[key].open.iter().filter(|(other, _)| *other == process);
            if pauses && requests.all(|(_, at)| at.elapsed() < limit) {
                return self.store.excuse_ended_pause(process, since);
            }
            self.store.excuse_lost_lock(process, since)
        })
    }

    /// Only a loss of the key's writes excuses this.
    fn broken(&mut self, key: usize, what: &str) {
        if !std::mem::replace(&mut self.keys[key].is_lost, true) {
            let excuse = self.store.excuse_lost_key(self.keys[key].id);
            self.world.judge(excuse, format_args!("k{key} {what}"));
        }
    }
}

// === impl Key ===

impl Key {
    /// How often the API has paid since the last release.
    fn runs(&self) -> usize {
        let released = self.decisions.iter().filter(|it| it.1).map(|it| it.0).max();
        let counts = |call: &&Call| call.reply != Reply::Declined && Some(call.token) > released;
        self.calls.iter().filter(counts).count()
    }
}
