//! Finds a request's verdict: in the cache, from another request of this process, or by the ledger.

use std::{
    future::Future,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use oncegate_core::{
    boxed,
    domain::{KeyId, Record, StoredBody},
    in_process,
    telemetry::{self, Happened, RouteMetrics, trace::Step},
};
use oncegate_ledger::{Entry, KeyState, LedgerError, Takeover};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};

use super::{
    Arbiter, Execution, Granted, Judged, KeyedCall, Refusal, Unanswered, Verdict,
    flight::{Follower, LeaderResult, Phase, Role},
};

/// The result of waiting for another request.
enum WaitResult<L> {
    Verdict(Verdict<L>),
    /// The other request's result doesn't apply to this one.
    StartOver,
}

// === impl Arbiter ===

impl Arbiter {
    /// Decides about `call`, and runs `execute` if this call may run. That happens at most once, in a task of its
    /// own, after the ledger has stored the intent. Waits for other requests until the call's `wait_until`.
    ///
    /// Hands `execute` back unused if the key belongs to a different request. A client that follows a redirect sends
    /// a different request with the same key. The caller checks for that case, and then still needs `execute` to run
    /// the request.
    ///
    /// Cancel safe: if this is dropped, an attempt that has begun goes on, and its answer is stored for the retry.
    pub(crate) async fn judge_or_return<L, E, F>(
        &self,
        call: &Arc<KeyedCall>,
        execute: E,
    ) -> Judged<L, E>
    where
        L: Send + 'static,
        E: FnOnce(Granted) -> F + Send + 'static,
        F: Future<Output = Execution<L>> + Send + 'static,
    {
        // Waits for the ledger to open here, and not in the attempt's task, so that a request whose client
        // leaves meanwhile never begins.
        if let Some(opening) = self.0.ledger.opening(call.wait_until)
            && let Err(error) = opening.await
        {
            return Verdict::Refused(call.begin_failed(&error)).into();
        }
        let mut may_be_stale = true;
        loop {
            let first = call.first_id();
            if let Some(hit) = self.0.cache.get(&first, self.generation()) {
                let verdict = replay_or_refuse(call.select(first), hit.record(), false);
                if matches!(verdict, Verdict::Replay { .. }) {
                    hit.replayed();
                }
                return Judged::unexecuted(verdict, execute);
            }
            match self.0.flights.enter(call.flight()) {
                Role::Leader(leader) => {
                    let (reply, response) = oneshot::channel();
                    let can_settle = call.inquiry.is_some();
                    let (arbiter, call) = (self.clone(), Arc::clone(call));
                    let attempt = boxed(|| arbiter.lead(call, leader, execute, reply));
                    self.0.attempts.spawn(in_process(attempt));
                    // If the task panicked, the request may have been sent or not. The answer must
                    // assume that it was.
                    let reason = Unanswered::Interrupted;
                    let refusal = Refusal::Unanswered { reason, can_settle };
                    return response.await.unwrap_or_else(|_| Verdict::Refused(refusal).into());
                }
                Role::Follower(follower) => match self.follow(call, follower).await {
                    // The leader may have read the key before this request arrived, and an operator may have
                    // settled or freed the key since. So this request starts over once. The leader of its next
                    // flight reads the key after this request has arrived, so that result is recent enough.
                    WaitResult::Verdict(Verdict::Refused(Refusal::OutcomeUnknown))
                        if may_be_stale =>
                    {
                        may_be_stale = false;
                    }
                    WaitResult::Verdict(verdict) => {
                        return Judged::unexecuted(verdict, execute);
                    }
                    WaitResult::StartOver => {}
                },
            }
        }
    }

    /// Reads the record of `key` on behalf of `call`, with the time until it expires. Cancel safe.
    pub(crate) async fn completed(
        &self,
        key: KeyId,
        call: &KeyedCall,
    ) -> Result<Option<(Arc<Record>, Duration)>, Refusal> {
        let (ledger, cache) = (&self.0.ledger, &self.0.cache);
        let generation = self.generation();
        if let Some(record) = cache.get(&key, generation).map(|hit| hit.record()) {
            let remaining = ledger.remaining(&record);
            return Ok(Some((record, remaining)));
        }
        let read = ledger.completed(key).await.map_err(|error| call.begin_failed(&error))?;
        let Some(record) = read else { return Ok(None) };
        let record =
            self.0.sealing.open(&key, record).map_err(|error| call.begin_failed(&error))?;
        let remaining = ledger.remaining(&record);
        if matches!(record.response.body, StoredBody::Kept(_)) {
            cache.insert(key, &record, remaining, generation);
        }
        Ok(Some((record, remaining)))
    }

    /// Whether the ledger may have the key of `call` or its alias, in any state: completed, in progress or unknown.
    /// `false` means that it certainly has neither. Cancel safe: it only reads.
    pub(crate) async fn may_have(&self, call: &KeyedCall) -> Result<bool, Refusal> {
        let (ledger, failed) = (&self.0.ledger, |error| call.begin_failed(&error));
        if let Some(opening) = ledger.opening(call.wait_until) {
            opening.await.map_err(failed)?;
        }
        let is_stored = self.is_stored(call).await.map_err(failed)?;
        match &call.alias {
            Some(alias) if !is_stored => self.is_stored(&alias.call).await.map_err(failed),
            _ => Ok(is_stored),
        }
    }

    /// Like `may_have`, but ignores the alias of `call`. The ledger must have opened.
    pub(super) async fn is_stored(&self, call: &KeyedCall) -> Result<bool, LedgerError> {
        let (ledger, first) = (&self.0.ledger, call.first_id());
        let may_have = |&KeyedCall { key, arrived_at, .. }| match arrived_at {
            Some(arrival) => ledger.may_have_since(key, arrival),
            None => ledger.may_have(key),
        };
        Ok(self.0.cache.get(&first, self.generation()).is_some()
            || may_have(call.previous().map_or(call, Arc::as_ref)).await?
            || first != call.key && may_have(call).await?)
    }

    /// Reads what the ledger has for an equal request under the key of `call`. `None` if it has nothing, if the
    /// read fails, or if the cache has the key's response. The ledger must have opened. Cancel safe: it only reads.
    pub(crate) async fn uncached_entry(&self, call: &KeyedCall) -> Option<Entry> {
        let operator = self.0.operator.as_ref()?;
        if self.0.cache.get(&call.first_id(), self.generation()).is_some() {
            return None;
        }
        for call in call.previous().map(Arc::as_ref).into_iter().chain([call]) {
            if let Some(entry) = operator.show(call.key).await.ok()? {
                // An alias shows its key, whose fingerprint can be the same.
                let is_own = entry.key == call.key && call.matches(&entry.fingerprint);
                return is_own.then_some(entry);
            }
        }
        None
    }

    async fn follow<L>(&self, call: &KeyedCall, follower: Follower) -> WaitResult<L> {
        let max_waiters = self.0.max_waiters_per_key.load(Ordering::Relaxed);
        let _waiter = call.metrics.waiter();
        let _timer = WaitTimer { metrics: &call.metrics, started: Instant::now() };
        let _span = call.trace.begin(Step::Wait);
        loop {
            let (phase, changed) = follower.phase();
            let call = follower.stored().map_or(call, |id| call.select(id));
            let must_wait_for_verdict = match phase {
                Phase::Beginning => true,
                Phase::Owned(fingerprint) if !call.matches(&fingerprint) => {
                    let refusal = call.reused(KeyState::InProgress, &fingerprint);
                    return WaitResult::Verdict(Verdict::Refused(refusal));
                }
                Phase::Owned(_) => false,
                Phase::Ended(fingerprint, result) if call.matches(&fingerprint) => {
                    return ended(call, result);
                }
                // The result of a different request doesn't apply to this one.
                Phase::Ended(..) | Phase::Gone => return WaitResult::StartOver,
            };
            // This comes after the fingerprints are compared, so that a different request is refused as a
            // reused key, and not as one waiter too many.
            if follower.ahead >= max_waiters {
                return WaitResult::Verdict(Verdict::Refused(Refusal::TooManyWaiters));
            }
            match call.wait_until {
                Some(deadline) => {
                    if !must_wait_for_verdict {
                        call.remember(Happened::Waited, None);
                    }
                    if timeout_at(deadline, changed).await.is_err() {
                        return WaitResult::Verdict(Verdict::Refused(Refusal::InProgress));
                    }
                }
                // Even a request that may not wait has to wait until the ledger has answered the leader. Only that
                // answer shows whether the key is in progress, is completed or belongs to a different request. The
                // ledger's own timeout limits this wait.
                None if must_wait_for_verdict => changed.await,
                None => return WaitResult::Verdict(Verdict::Refused(Refusal::InProgress)),
            }
        }
    }
}

/// Records how long a request waited, also if its client leaves.
struct WaitTimer<'a> {
    metrics: &'a RouteMetrics,
    started: Instant,
}

impl Drop for WaitTimer<'_> {
    fn drop(&mut self) {
        self.metrics.ledger_phase(telemetry::Phase::Wait, self.started.elapsed());
    }
}

/// Applies the result of an equal request to `call`.
fn ended<L>(call: &KeyedCall, result: LeaderResult) -> WaitResult<L> {
    match result {
        LeaderResult::Completed(record) => {
            WaitResult::Verdict(replay_or_refuse(call, record, true))
        }
        // On a route that always runs retries, this request gets its own attempt instead of the leader's result. It
        // may be a new event that only has the same content, such as a second webhook that says "this payment has
        // changed".
        LeaderResult::Shared(_)
        | LeaderResult::Denied(..)
        | LeaderResult::Refused(Refusal::Unanswered { .. })
            if call.policy.takeover == Takeover::ALWAYS =>
        {
            WaitResult::StartOver
        }
        LeaderResult::Denied(request, _) if !call.has_credentials_of(&request) => {
            WaitResult::StartOver
        }
        LeaderResult::Shared(response) | LeaderResult::Denied(_, response) => {
            WaitResult::Verdict(Verdict::Shared { response })
        }
        // The leader has given up waiting for the key's lock. This request has a later deadline, so it starts over
        // and waits for the rest of its own time.
        LeaderResult::Refused(Refusal::InProgress)
            if call.wait_until.is_some_and(|at| at > Instant::now()) =>
        {
            WaitResult::StartOver
        }
        LeaderResult::Refused(refusal) => WaitResult::Verdict(Verdict::Refused(refusal)),
        LeaderResult::AskLedger => WaitResult::StartOver,
    }
}

pub(super) fn replay_or_refuse<L>(
    call: &KeyedCall,
    record: Arc<Record>,
    joined: bool,
) -> Verdict<L> {
    if call.matches(&record.fingerprint) {
        call.trace.link(record.origin.trace);
        Verdict::Replay { record, joined }
    } else {
        Verdict::Refused(call.reused(KeyState::Completed, &record.fingerprint))
    }
}
