//! Decides which requests an open breaker holds back, and words their refusals.
//!
//! It holds back new keys. If `receipts` limits the attempts of a key, it also holds back resends. Otherwise a
//! patient client would use up its attempts during an outage, and its key would then need a person.

use std::time::Duration;

use oncegate_core::domain::Code;
use tokio::time::Instant;

use super::{CircuitBreaker, rule::Applicant};
use crate::{
    arbiter::KeyedCall,
    idempotency::keyed_route::KeyedRoute,
    message::problem::{KnownOutcome, Problem},
};

const REFUSAL: &str =
    "Recent calls to the API have failed, so the circuit breaker did not send this request.";

// === impl CircuitBreaker ===

impl CircuitBreaker {
    /// Refuses a new key or a held resend, unless it gets a place as a trial. Cancel safe: it only reads the ledger.
    pub(in crate::idempotency) async fn admit(
        &self,
        call: &KeyedCall,
        route: &KeyedRoute,
    ) -> Result<(), Problem> {
        let applicant = if !route.shared.arbiter.may_have(call).await? {
            Applicant::NewKey
        } else if let Some(resend) = limited_resend(call, route).await {
            resend
        } else {
            return Ok(());
        };
        // The breaker may have closed during the look-up.
        let admitted = self.with_circuits(call, |circuits, operation| {
            circuits.admit(operation, call, applicant, Instant::now())
        });
        admitted.unwrap_or(Ok(())).map_err(|pause| refusal(applicant, pause))
    }
}

/// Describes a request that would use up one of a receipt's limited attempts. `None` for each other request, such
/// as one that gets a replay, a 409 or a 422.
async fn limited_resend(call: &KeyedCall, route: &KeyedRoute) -> Option<Applicant> {
    if !route.recovery.limits_attempts_of_receipts() || !call.has_resend_mark() {
        return None;
    }
    let arbiter = &route.shared.arbiter;
    let entry = arbiter.uncached_entry(call).await?;
    if entry.origin.is_alias() {
        return None;
    }
    let end = route.settings.resent_until(&entry, arbiter.clock())?.ok()?;
    let mark = entry.annex().resend.as_ref()?;
    Some(Applicant::Resend {
        time_left: end.since(arbiter.clock().wall()),
        is_last_attempt: !mark.has_attempts_after(entry.attempt.saturating_add(1)),
    })
}

/// It has the 503 of an overloaded gateway, because many clients follow `Retry-After` only with that status. A gateway
/// in front of this one would also take the code's own 502 for an unknown outcome.
fn refusal(applicant: Applicant, pause: Duration) -> Problem {
    let seconds = u16::try_from(pause.as_secs()).unwrap_or(u16::MAX);
    let code = Code::UpstreamUnreachable;
    let problem = match applicant {
        Applicant::NewKey => Problem::new(code, KnownOutcome::NotSent, REFUSAL),
        Applicant::Resend { .. } => {
            let detail = format!("{REFUSAL} An earlier attempt may have been executed.");
            Problem::new(code, KnownOutcome::Unknown, detail).settling(true)
        }
    };
    problem.with_status(Some(Code::Overloaded.status())).with_retry_after(seconds)
}
