//! The circuit breaker, which refuses new keys while the API fails, so that they stay free for their retries.
//!
//! It only ever refuses a request before its key is taken, so no mistake in it can run a key twice. Calls are
//! counted in the task of their attempt, which outlives the client.

mod rule;

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::Context,
    time::Duration,
};

use oncegate_core::{domain::Code, telemetry};
use oncegate_ledger::Gate;
use parking_lot::Mutex;
use tokio::time::{Instant, Sleep, sleep};

use self::rule::{Failures, OpenFor};
use crate::{
    arbiter::{Arbiter, Disposition, Execution, KeyedCall},
    message::problem::{KnownOutcome, Problem},
};

const TARGET: &str = "oncegate::gateway::idempotency::breaker";

/// A call without a response has failed after this time, although it goes on. With less, a slow API that pays
/// everybody would have its payments refused.
const MAX_SILENCE: Duration = Duration::from_mins(1);

const REFUSAL: &str =
    "Recent calls to the API have failed, so the circuit breaker did not send this request.";

/// The breaker of one route. Clones share their state, and a reload starts with a new one. Only the names
/// of the routes are compared.
#[derive(Clone, Debug)]
pub struct CircuitBreaker(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    route: Box<str>,
    /// Whether `state` has failures. While the API works, requests read this and take no lock.
    has_failures: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    failures: Option<Failures>,
    /// After a reload, the gauge belongs to the next breaker. Calls of this one can still end later.
    is_replaced: bool,
}

/// A call whose end the breaker counts. If it is dropped, as after a lost lock, nothing is counted.
pub(super) struct WatchedCall<'a> {
    breaker: &'a CircuitBreaker,
    call: &'a KeyedCall,
    /// `None` once the call has failed by its silence.
    silence: Option<Pin<Box<Sleep>>>,
}

// === impl CircuitBreaker ===

impl CircuitBreaker {
    pub(crate) fn new(route: &str) -> Self {
        let (has_failures, state) = Default::default();
        Self(Arc::new(Inner { route: route.into(), has_failures, state }))
    }

    pub(super) fn is_open_for_all(&self) -> bool {
        self.0.state.lock().open_for() == Some(OpenFor::AllCallers)
    }

    pub(super) fn show(&self) {
        let state = self.0.state.lock();
        telemetry::circuit_open(&self.0.route, state.open_for() == Some(OpenFor::AllCallers));
    }

    /// Closes it for good, because a reload replaces its route.
    pub fn end(&self) {
        self.0.state.lock().is_replaced = true;
        self.close("reload");
    }

    /// Whether `call` must ask [`admit`](Self::admit) before it takes its key.
    pub(super) fn is_open_for(&self, call: &KeyedCall) -> bool {
        self.has_failures()
            && self.0.state.lock().failures.as_ref().is_some_and(|it| it.open_since(call).is_some())
    }

    /// Refuses a new key, unless it gets a place as a trial. Cancel safe: it only reads the ledger.
    pub(super) async fn admit(&self, call: &KeyedCall, arbiter: &Arbiter) -> Result<(), Problem> {
        if arbiter.may_have(call).await? {
            return Ok(());
        }
        // The breaker may have closed during the look-up.
        let Some(failures) = &mut self.0.state.lock().failures else { return Ok(()) };
        failures.admit(call, Instant::now()).map_err(|seconds| {
            Problem::new(Code::UpstreamUnreachable, KnownOutcome::NotSent, REFUSAL)
                .with_retry_after(seconds)
        })
    }

    pub(super) fn watch<'a>(&'a self, call: &'a KeyedCall) -> WatchedCall<'a> {
        WatchedCall { breaker: self, call, silence: Some(Box::pin(sleep(MAX_SILENCE))) }
    }

    fn has_failures(&self) -> bool {
        self.0.has_failures.load(Ordering::Relaxed)
    }

    #[cold]
    fn count_failure(&self, call: &KeyedCall) {
        let (mut state, now, route) = (self.0.state.lock(), Instant::now(), &*self.0.route);
        if state.is_replaced {
            return;
        }
        let before = state.open_for();
        let failures = state.failures.get_or_insert_with(|| Failures::beginning_with(call, now));
        failures.add(call, now);
        self.0.has_failures.store(true, Ordering::Relaxed);
        if failures.open_for() != before {
            let is_for_all = failures.open_for() == Some(OpenFor::AllCallers);
            telemetry::circuit_open(route, is_for_all);
            tracing::warn!(
                target: TARGET,
                route,
                callers = if is_for_all { "all" } else { "one" },
                failures = failures.count(),
                request_id = &*call.origin.request_id,
                "circuit breaker opened, so new keys are refused until a call succeeds"
            );
        }
    }

    #[cold]
    fn close(&self, reason: &'static str) {
        let (mut state, route) = (self.0.state.lock(), &*self.0.route);
        self.0.has_failures.store(false, Ordering::Relaxed);
        if let Some(failures) = state.failures.take().filter(|it| it.open_for().is_some()) {
            telemetry::circuit_open(route, false);
            // At the level of the opening, so that no log has one without the other.
            let failures = failures.count();
            tracing::warn!(target: TARGET, route, reason, failures, "circuit breaker closed");
        }
    }
}

impl PartialEq for CircuitBreaker {
    fn eq(&self, other: &Self) -> bool {
        self.0.route == other.0.route
    }
}

impl Eq for CircuitBreaker {}

// === impl State ===

impl State {
    fn open_for(&self) -> Option<OpenFor> {
        self.failures.as_ref()?.open_for()
    }
}

// === impl WatchedCall ===

impl WatchedCall<'_> {
    /// Call this whenever the call is pending.
    pub(super) fn poll_silence(&mut self, cx: &mut Context<'_>) {
        if self.silence.take_if(|timer| timer.as_mut().poll(cx).is_ready()).is_some() {
            self.breaker.count_failure(self.call);
        }
    }

    pub(super) fn end<L>(self, execution: &Execution<L>, gate: &Gate) {
        let Self { breaker, call, silence } = self;
        let (has_succeeded, has_failed) = match execution {
            Execution::Answered { stored, disposition: Disposition::Store, .. } => {
                // A 307 or 308 only says where to send the payment.
                let is_success = matches!(stored.status.as_u16(), 200..=306 | 309..=399);
                (is_success, stored.status.is_server_error())
            }
            Execution::Answered { disposition: Disposition::Unknown, .. }
            | Execution::InUse { .. } => (false, true),
            // A lost lock or a stop shuts the gate, which breaks the call.
            Execution::Interrupted | Execution::TimedOut => (false, !gate.is_shut()),
            Execution::Answered { disposition: Disposition::Release, .. }
            | Execution::NotSent
            | Execution::Lapsed => (false, false),
        };
        if has_failed {
            if silence.is_some() {
                breaker.count_failure(call);
            }
        } else if breaker.has_failures() {
            if has_succeeded {
                breaker.close("success");
            } else if let Some(failures) = &mut breaker.0.state.lock().failures {
                failures.free_place(call);
            }
        }
    }
}
