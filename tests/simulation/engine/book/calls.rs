//! Checks each call: that its key is held, that it may run, and that it ends with its lock.

use oncegate_tower::idempotency::Mode;
use tokio::time::Instant;

use super::{
    Book, Call, Reply, Request, Rivalry,
    journal::{State, Write},
};
use crate::engine::{
    plan::{Change, Keys, Recovery},
    store::{Cause, Excuse},
    violation::Harm,
};

// === impl Book ===

impl Book {
    /// Returns the number of the call.
    pub(crate) fn called(&mut self, call: Call) -> usize {
        self.follow_store();
        let key = self.requests[call.request].key;
        self.check_receipt(&call);
        if let Some(token) = call.token {
            self.check_intent(call.request, token);
            self.expire_responses(key);
            self.check_order(&call);
            self.note_rivals(&call);
            self.check_rerun(&call);
            self.keys[key].calls.push(self.calls.len());
            self.keys[key].was_unknown = false;
        } else {
            self.check_forwarded(call.request);
            self.requests[call.request].is_forwarded = true;
        }
        self.calls.push(call);
        self.calls.len() - 1
    }

    pub(crate) fn call_ended(&mut self, call: usize, is_aborted: bool) {
        let call = &mut self.calls[call];
        call.is_aborted = Some(is_aborted);
        let (request, started) = (call.request, call.started);
        if is_aborted && call.token.is_some() {
            let Request { key, process, .. } = self.requests[request];
            self.world.event("aborted calls");
            let cause = self.explain_lost_lock(request, started);
            self.world.explain(cause, format_args!("g{process} aborts the call of k{key}"));
        }
    }

    /// Unless its route says otherwise, a gateway must abort a call before the store ends its session.
    pub(crate) fn check_open_calls(&mut self) {
        if !self.plan.time_without_lock().is_zero() {
            return;
        }
        self.follow_store();
        for call in self.calls.iter().filter(|call| call.token.is_some() && self.is_open(call)) {
            let Request { key, process, .. } = self.requests[call.request];
            if self.intent_of(call.request).is_some_and(|it| self.store.has_ended(it.number))
                && !self.world.life(process).is_frozen()
            {
                self.world.violation(format_args!("g{process} calls for k{key} without a session"));
            }
        }
    }

    /// Whether the API has paid, or is about to, since the key was last released or has expired.
    pub(crate) fn has_run(&self, key: usize) -> bool {
        self.runs(key).next().is_some()
    }

    fn runs(&self, key: usize) -> impl Iterator<Item = &Call> {
        self.calls_of(key).filter(|call| call.reply != Reply::Declined && !self.is_void(call))
    }

    /// The protected calls that no excused loss has taken.
    pub(super) fn calls_of(&self, key: usize) -> impl Iterator<Item = &Call> {
        let calls = self.keys[key].calls.iter().map(|call| &self.calls[*call]);
        calls.filter(|call| !self.requests[call.request].is_forgotten)
    }

    /// Whether the key has expired or was released since this call.
    fn is_void(&self, call: &Call) -> bool {
        let request = &self.requests[call.request];
        let mut releases = self.keys[request.key].decisions.iter().filter(|it| it.is_release);
        request.has_expired
            || releases.any(|it| Some(it.token) >= call.token && it.at >= call.started)
    }

    /// Whether its gateway still waits for the API.
    fn is_open(&self, call: &Call) -> bool {
        call.is_aborted.is_none()
            && call.started.elapsed() < call.takes
            && self.world.life(self.requests[call.request].process).ended_at.is_none()
    }

    /// Nothing excuses a send without a durable intent and a live session.
    fn check_intent(&self, request: usize, token: u64) {
        let key = self.requests[request].key;
        let intent = self.intent_of(request).filter(|it| it.state == State::Held { token });
        match intent {
            None => {
                self.world.violation(format_args!("k{key} is sent before its intent is durable"));
            }
            Some(intent) if self.store.has_ended(intent.number) => {
                self.world.violation(format_args!("k{key} is sent after its session has ended"));
            }
            Some(_) => {}
        }
    }

    /// Tokens rise, and attempts don't overlap.
    fn check_order(&self, call: &Call) {
        let Request { key, since, .. } = self.requests[call.request];
        for earlier in self.calls_of(key) {
            let lost = || {
                let lost = self.excuse_lost_attempt(earlier.request, since);
                lost.or_else(|| self.excuse_overtaking(call.request, earlier.request))
            };
            if earlier.token >= call.token {
                self.world.judge(
                    Harm::BrokenRule,
                    lost(),
                    format_args!("k{key} runs with a token that has not risen"),
                );
            }
            let is_frozen = || self.world.life(self.requests[earlier.request].process).is_frozen();
            if self.is_open(earlier) && !(is_frozen() && self.is_void(earlier)) {
                let frozen = self.plan.resends() && is_frozen();
                let excuse = frozen.then_some("overlap: a frozen gateway can't abort its call");
                // An old primary can have the intent, but lacks the heartbeats of its holder.
                let excuse = excuse.or_else(|| self.excuse_stray(call.request)).or_else(lost);
                let excuse =
                    excuse.or_else(|| self.lost_merge(earlier.request).map(|(_, why)| why));
                self.world.judge(
                    Harm::BrokenRule,
                    excuse,
                    format_args!("two attempts of k{key} overlap"),
                );
            }
        }
    }

    fn note_rivals(&mut self, call: &Call) {
        let Request { key, since, .. } = self.requests[call.request];
        let rivalry = |earlier: &Call| {
            let excuse = self.excuse_lost_attempt(earlier.request, since)?;
            Some(Rivalry { requests: [earlier.request, call.request], excuse })
        };
        let rivalries: Vec<_> = self.calls_of(key).filter_map(rivalry).collect();
        self.keys[key].rivalries.extend(rivalries);
    }

    /// Each earlier run and each response that forbids this call needs an excuse of its own.
    fn check_rerun(&mut self, call: &Call) {
        let Request { key, amount, since, .. } = self.requests[call.request];
        let allows = |runs: &[&Call]| {
            let is_resend = |earlier: &&Call| {
                self.requests[earlier.request].amount == amount && earlier.mark == call.mark
            };
            runs.len() < self.plan.max_attempts() && runs.iter().all(is_resend)
        };
        let excuse = |earlier: &Call| self.excuse_lost_attempt(earlier.request, since);
        let overtaking = |other| self.excuse_overtaking(call.request, other);
        let either = |earlier: &Call| {
            let lost = excuse(earlier).or_else(|| overtaking(earlier.request));
            // The attempt that has lost a merge ends together with the one that has won it.
            let ended = || self.lost_merge(earlier.request).filter(|(won, _)| self.is_void(won));
            lost.or_else(|| ended().map(|(_, why)| why))
        };
        let runs: Vec<_> = self.runs(key).collect();
        let (lost, kept): (Vec<_>, Vec<_>) = runs.iter().partition(|run| either(run).is_some());
        let mut answers = self.live_answers(key);
        // A response also counts if its client has hung up.
        answers.extend(self.stored_answers(key, since));
        let mut excuses: Vec<Option<Excuse>> = Vec::new();
        // The response of a request that has overtaken this one is not lost, so it goes on counting.
        answers.retain(|(body, _)| {
            let stored = self.keys[key].writes.iter().find(|write| write.has_body(body));
            let newer = stored.and_then(|write| overtaking(write.request?));
            // A gateway can store the response of a lost attempt between another's intent and its send.
            let intent = self.intent_of(call.request).map(|write| write.number);
            let is_late = |write: &&Write| intent.is_some_and(|number| write.number > number);
            let late = || self.excuse_lost_attempt(stored.filter(is_late)?.request?, since);
            let lost = || self.excuse_lost_response(key, body, since);
            excuses.push(newer.or_else(lost).or_else(late));
            newer.is_none()
        });
        if !allows(&runs) {
            let excuse = lost.first().filter(|_| allows(&kept)).and_then(|run| either(run));
            excuses.push(excuse.or_else(|| self.excuse_resend(call)));
        }
        let worst = excuses.into_iter().min();
        if let Some(worst) = worst {
            self.world.event("second runs that need an excuse");
            self.world.judge(Harm::SecondRun, worst, format_args!("k{key} runs again"));
        } else if !runs.is_empty() {
            self.world.event("resends");
        }
        // From now on, this run counts in place of the lost ones.
        if call.reply != Reply::Declined {
            let lost = self.calls_of(key).filter(|earlier| excuse(earlier).is_some());
            for request in lost.map(|earlier| earlier.request).collect::<Vec<_>>() {
                self.requests[request].is_forgotten = true;
            }
            self.keys[key].forgotten.extend(answers.into_iter().map(|(body, _)| body));
        }
        self.keys[key].excuse = self.keys[key].excuse.or(worst.flatten());
    }

    /// After an excused second run, a write-back keeps one of the key's two attempts. The route may resend that
    /// one as often as any other, with the mark by which the API recognises it.
    fn excuse_resend(&self, call: &Call) -> Option<Excuse> {
        let own = &self.keys[self.requests[call.request].key];
        let earlier = own.calls.iter().map(|earlier| &self.calls[*earlier]);
        let sends = earlier.filter(|earlier| earlier.mark == call.mark).count();
        own.excuse.filter(|_| (1..self.plan.max_attempts()).contains(&sends))
    }

    /// `bypass` forwards each request, and `retire` those whose key the ledger doesn't have.
    fn check_forwarded(&self, request: usize) {
        let Request { key, mode, since, .. } = self.requests[request];
        match mode {
            Mode::Protect => self.world.violation(format_args!("k{key} runs without protection")),
            Mode::Bypass => self.world.event("calls that `bypass` forwards"),
            Mode::Retire => {
                self.world.event("calls that `retire` forwards");
                let expired = self.expired(key, Instant::now());
                let earlier = self.runs(key).filter(|run| run.started < since);
                for run in earlier.filter(|run| !expired.contains(&run.request)) {
                    let excuse = self.excuse_lost_attempt(run.request, since);
                    let excuse = excuse.or_else(|| self.excuse_stray(request));
                    self.world.judge(
                        Harm::SecondRun,
                        excuse,
                        format_args!("`retire` forwards the stored k{key}"),
                    );
                }
            }
        }
    }

    /// Equal requests have one receipt, even after a loss. So the API pays once.
    fn check_receipt(&self, call: &Call) {
        let Request { key, amount, .. } = self.requests[call.request];
        let needs_mark =
            self.plan.recovery == Recovery::Receipts || self.plan.keys != Keys::Keyless;
        if needs_mark && call.mark.is_none() {
            self.world.violation(format_args!("k{key} runs without its receipt or key"));
        }
        if self.plan.recovery == Recovery::Receipts && self.plan.change != Some(Change::Scope) {
            let calls = self.keys[key].calls.iter().map(|earlier| &self.calls[*earlier]);
            let mut equal = calls.filter(|earlier| self.requests[earlier.request].amount == amount);
            if equal.any(|earlier| earlier.mark != call.mark) {
                self.world.harm(Harm::SecondRun, format_args!("k{key} runs with another receipt"));
            }
        }
    }

    /// Why the attempt of a request may have lost its lock between `since` and now.
    pub(super) fn explain_lost_lock(&self, request: usize, since: Instant) -> Option<Cause> {
        let Request { process, since: arrived, .. } = self.requests[request];
        if self.world.life(process).has_stopped_for(self.plan.drain_timeout) {
            return Some("lost lock: drain_timeout has passed");
        }
        // A layer pauses a call only for as long as it would drain it.
        let limit = self.plan.drain_timeout + self.plan.session_timeout / 2;
        if self.plan.recovery == Recovery::Pause && arrived.elapsed() < limit {
            return self.store.explain_ended_pause(process, since);
        }
        self.store.explain_lost_lock(process, since)
    }
}
