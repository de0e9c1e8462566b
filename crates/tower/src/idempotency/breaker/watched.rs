//! Decides whether a call has failed or succeeded, and counts it.
//!
//! This runs in the task of the attempt, which outlives the client.

use std::{pin::Pin, task::Context, time::Duration};

use http::StatusCode;
use oncegate_ledger::Gate;
use tokio::time::{Instant, Sleep, sleep};

use super::{CircuitBreaker, circuits::Circuits};
use crate::{
    arbiter::{Attempt, Disposition, Execution, KeyedCall},
    call::{Delivery, shows_success},
};

/// A call without a response has failed after this time, although it goes on. With less, a slow API that pays
/// everybody would have its payments refused.
const MAX_SILENCE: Duration = Duration::from_mins(1);

/// A call whose end the breaker counts. If it is dropped, as after a lost lock, nothing is counted.
pub(in crate::idempotency) struct WatchedCall<'a> {
    breaker: &'a CircuitBreaker,
    call: &'a KeyedCall,
    is_first_attempt: bool,
    /// Knows the server that has got the call, if the route has had a recent failure.
    delivery: Option<&'a Delivery>,
    /// `None` once the call has failed by its silence.
    silence: Option<Pin<Box<Sleep>>>,
}

/// What the end of a call shows about the API.
enum Sign {
    Success,
    Failure,
    Nothing,
}

// === impl CircuitBreaker ===

impl CircuitBreaker {
    pub(in crate::idempotency) fn watch<'a>(
        &'a self,
        call: &'a KeyedCall,
        attempt: &Attempt,
        delivery: Option<&'a Delivery>,
    ) -> WatchedCall<'a> {
        WatchedCall {
            breaker: self,
            call,
            is_first_attempt: attempt.number == 1,
            delivery,
            silence: Some(Box::pin(sleep(MAX_SILENCE))),
        }
    }
}

// === impl WatchedCall ===

impl WatchedCall<'_> {
    /// Call this whenever the call is pending.
    pub(in crate::idempotency) fn poll_silence(&mut self, cx: &mut Context<'_>) {
        if self.silence.take_if(|timer| timer.as_mut().poll(cx).is_ready()).is_some() {
            self.fail();
        }
    }

    pub(in crate::idempotency) fn end<L>(self, execution: &Execution<L>, gate: &Gate) {
        let Self { breaker, call, .. } = self;
        match Sign::of(execution, gate) {
            // A call fails only once.
            Sign::Failure if self.silence.is_none() => {}
            Sign::Failure => self.fail(),
            Sign::Success | Sign::Nothing if !breaker.has_recent_failure() => {}
            Sign::Success => {
                breaker.with_circuits(call, Circuits::close);
            }
            Sign::Nothing => {
                breaker.with_circuits(call, |circuits, operation| {
                    circuits.free_place(operation, call);
                });
            }
        }
    }

    /// Only a key's first attempt counts toward opening. Otherwise the retries of one bad key could open the breaker.
    #[cold]
    fn fail(&self) {
        let Self { breaker, call, .. } = *self;
        if self.is_first_attempt {
            if let Some(failed) = breaker.count_failure(call)
                && let Some(server) = self.delivery.and_then(Delivery::server)
            {
                server.count_failure(&failed);
            }
        } else {
            breaker.with_circuits(call, |circuits, operation| {
                circuits.note_failed_resend(operation, call, Instant::now());
            });
        }
    }
}

// === impl Sign ===

impl Sign {
    fn of<L>(execution: &Execution<L>, gate: &Gate) -> Self {
        match execution {
            Execution::Answered { stored, disposition, .. } => {
                Self::of_response(stored.status, *disposition)
            }
            Execution::InUse { response, .. } => {
                Self::of_response(response.status, Disposition::Unknown)
            }
            // A lost lock or a stop shuts the gate, which breaks the call.
            Execution::Interrupted | Execution::TimedOut if gate.is_shut() => Self::Nothing,
            Execution::Interrupted | Execution::TimedOut => Self::Failure,
            Execution::NotSent | Execution::Lapsed => Self::Nothing,
        }
    }

    fn of_response(status: StatusCode, disposition: Disposition) -> Self {
        match disposition {
            // A healthy API can leave each key unknown, as with `"202": unknown`.
            Disposition::Store | Disposition::Unknown if shows_success(status) => Self::Success,
            Disposition::Store if status.is_server_error() => Self::Failure,
            Disposition::Unknown if status.as_u16() >= 400 => Self::Failure,
            Disposition::Store | Disposition::Unknown | Disposition::Release => Self::Nothing,
        }
    }
}
