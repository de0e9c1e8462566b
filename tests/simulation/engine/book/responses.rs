//! Checks what clients get: their own response, always the same, and an unknown outcome only with a cause.

use tokio::time::Instant;

use super::{Book, Reply, Request, journal::State};
use crate::engine::{store::Cause, violation::Harm};

// === impl Book ===

impl Book {
    /// A client has got this response, or an operator has stored it for the attempt of `request`.
    pub(crate) fn answered(&mut self, request: usize, body: &str) {
        self.follow_store();
        let Request { key, amount, is_forwarded, .. } = self.requests[request];
        let own = &self.keys[key];
        // No loss excuses these.
        if !own.made.iter().any(|made| made.0 == body && made.1 == amount) {
            let what = format_args!("k{key} gets another's response: {body}");
            return self.world.harm(Harm::WrongResponse, what);
        }
        if is_forwarded {
            return;
        }
        let stored = own.writes.iter().rfind(|write| write.has_body(body));
        let Some(origin) = stored.and_then(|write| write.request) else {
            let what = format_args!("k{key} gets `{body}`, which is not stored");
            return self.world.harm(Harm::WrongResponse, what);
        };
        if own.answers.iter().any(|(known, _)| known == body) {
            return;
        }
        let Request { since, .. } = self.requests[origin];
        self.keys[key].answers.push((body.to_owned(), Instant::now()));
        let answers = self.live_answers(key);
        if answers.iter().all(|(live, _)| live != body) {
            return;
        }
        for (other, _) in answers.into_iter().filter(|(other, _)| other != body) {
            let lost = |body| Some((self.excuse_lost_response(key, body, since)?, body));
            let (excuse, lost) = lost(other.as_str()).or_else(|| lost(body)).unzip();
            let what = format!("k{key} has changed its response from `{other}` to `{body}`");
            self.world.judge(Harm::WrongResponse, excuse, what);
            self.keys[key].forgotten.extend(lost.map(str::to_owned));
        }
    }

    /// The responses that must still be replayed, each with the time when somebody first got it.
    pub(super) fn live_answers(&self, key: usize) -> Vec<(String, Instant)> {
        let own = &self.keys[key];
        let is_live = |(body, _): &&(String, Instant)| {
            let origin = own.writes.iter().find(|it| it.has_body(body)).and_then(|it| it.request);
            let origin = origin.map(|request| self.requests[request]);
            origin.is_some_and(|it| !it.has_expired && !it.is_forgotten)
                && !own.forgotten.contains(body)
        };
        own.answers.iter().filter(is_live).cloned().collect()
    }

    /// The responses that the store had before `until`, has not lost, and must still replay.
    pub(super) fn stored_answers(&self, key: usize, until: Instant) -> Vec<(String, Instant)> {
        let own = &self.keys[key];
        let answers = own.writes.iter().filter_map(|write| {
            let State::Completed(body) = &write.state else { return None };
            let origin = self.requests[write.request?];
            let is_live =
                !origin.has_expired && !origin.is_forgotten && !own.forgotten.contains(body);
            let is_stored = write.at < until && !self.store.is_lost(write.number);
            (is_live && is_stored).then(|| (body.clone(), write.at))
        });
        answers.collect()
    }

    /// A request has got 422.
    pub(crate) fn refused(&mut self, request: usize) {
        self.follow_store();
        self.world.event("refusals of another body");
        let Request { key, amount, .. } = self.requests[request];
        let mut stored = self.keys[key].writes.iter().filter_map(|write| write.request);
        if stored.all(|stored| self.requests[stored].amount == amount) {
            self.world.violation(format_args!("k{key} is refused although it has no other body"));
        }
    }

    /// A request has found its key unknown.
    pub(crate) fn unknown(&mut self, request: usize) {
        self.follow_store();
        let Request { key, since, .. } = self.requests[request];
        self.expire_responses(key);
        for (body, _) in self.live_answers(key).iter().filter(|(_, at)| *at < since) {
            let excuse = self.excuse_lost_response(key, body, since);
            let excuse = excuse.or_else(|| self.excuse_stray(request));
            let what = format_args!("k{key} is unknown although it had a response");
            self.world.judge(Harm::WrongResponse, excuse, what);
        }
        self.was_unknown(key, self.requests[request].process, since);
    }

    /// The process has found the key unknown at some time from `since` on, which needs a cause.
    pub(crate) fn was_unknown(&mut self, key: usize, process: usize, since: Instant) {
        self.follow_store();
        if std::mem::replace(&mut self.keys[key].was_unknown, true) {
            return;
        }
        self.world.event("unknown keys");
        let (cause, what) = (self.explain_unknown(key, since), format_args!("k{key} is unknown"));
        let mut writes = self.keys[key].writes.iter();
        let lost = writes.find_map(|write| self.store.excuse_loss(write.number, since));
        match lost.or_else(|| self.store.excuse_stray_read(process, since)) {
            excuse @ Some(_) if cause.is_none() => self.world.judge(Harm::BrokenRule, excuse, what),
            Some(_) | None => self.world.explain(cause, what),
        }
    }

    fn explain_unknown(&self, key: usize, asked_at: Instant) -> Option<Cause> {
        let own = &self.keys[key];
        if own.calls.iter().any(|call| self.calls[*call].reply == Reply::Broken) {
            return Some("unknown: the call broke");
        }
        // The write-back keeps a key from becoming free if it may have run in two histories.
        if own.calls.iter().any(|call| self.requests[self.calls[*call].request].is_forgotten) {
            return Some("unknown: it has run twice after a loss");
        }
        let intents = own.writes.iter().filter(|write| matches!(write.state, State::Held { .. }));
        let requests = intents.filter_map(|write| write.request);
        let was_open = |it: &usize| self.requests[*it].finished_at.is_none_or(|at| at >= asked_at);
        requests.filter(was_open).find_map(|request| {
            let Request { process, since, .. } = self.requests[request];
            let death = self.world.life(process).has_died.then_some("unknown: its gateway died");
            death.or_else(|| self.explain_lost_lock(request, since))
        })
    }

    /// Whether the last call of a key has brought a response to a gateway that can still store it.
    pub(crate) fn lacks_response(&self, key: usize) -> bool {
        let Some(last) = self.calls_of(key).last() else { return false };
        let request = self.requests[last.request];
        let life = self.world.life(request.process);
        let span = last.started..life.ended_at.unwrap_or_else(Instant::now);
        let is_cut_short = life.has_stopped_for(self.plan.drain_timeout)
            && (self.world.was_disturbed(request.process, span)
                || self.world.has_accepted_loss(last.started));
        // A decision, a resend or an expiry takes the key from an attempt that is late.
        (last.reply, last.is_aborted) == (Reply::Paid, Some(false))
            && !life.has_died
            && !is_cut_short
            && self.keys[key].decisions.is_empty()
            && !self.plan.resends()
            && !request.has_expired
    }

    /// A request that began at `since`, long after the last fault, has found its key unknown.
    pub(crate) fn stays_unknown(&mut self, key: usize, since: Instant) {
        if self.lacks_response(key) {
            let mut writes = self.keys[key].writes.iter();
            let excuse = writes.find_map(|write| self.store.excuse_loss(write.number, since));
            let last = self.calls_of(key).last();
            let excuse = excuse.or_else(|| self.lost_merge(last?.request).map(|(_, why)| why));
            let what =
                format_args!("k{key} stays unknown although its gateway has got the response");
            self.world.judge(Harm::WrongResponse, excuse, what);
        }
    }
}
