//! Asks the ledger for a key, and the upstream about an unknown outcome.

use std::sync::{Arc, atomic::Ordering};

use oncegate_core::{
    domain::{Annex, ClientRequest, Fingerprint, StoredKey},
    telemetry::{Phase, Transition, trace::Step},
};
use oncegate_ledger::{Begin, Begun, Candidates, LedgerError, Side, lifecycle::expiry::GRACE};
use tokio::time::{Instant, timeout_at};

use super::{Arbiter, Inquired, KeyedCall, queue::QueueWait};

/// The ledger's result, and the call that it applies to. While key rules change, a request has one call for
/// each of its two ids.
pub(super) type Answered = (Arc<KeyedCall>, Result<Begun, LedgerError>);

// === impl Arbiter ===

impl Arbiter {
    /// Begins an attempt. If the outcome of an earlier attempt is unknown, this asks the upstream about it, and
    /// begins again if that settles the key. It waits for the upstream's answer until the call's `wait_until`.
    ///
    /// Also returns whether the probe can ask the upstream about the key. If the key is still unknown, the refusal
    /// then tells the client that the upstream will be asked again.
    pub(super) async fn begin_or_inquire(&self, current: &Arc<KeyedCall>) -> (Answered, bool) {
        let ((call, begun), behind_alias) = self.begin_past_alias(current).await;
        let unknown = match &begun {
            Ok(Begun::Unknown(it)) if it.request.is_some() || it.annex.is_some() => Some(call.key),
            Ok(Begun::Unknown(_)) => behind_alias,
            _ => None,
        };
        let (Some(key), Some(inquiry)) = (unknown, &call.inquiry) else {
            return ((call, begun), false);
        };
        let until = call.wait_until.unwrap_or_else(Instant::now);
        let inquiring = timeout_at(until, inquiry.inquire(key, &call.subject.headers));
        let inquired = tokio::select! {
            inquired = inquiring => inquired.unwrap_or(Inquired::Open),
            () = self.0.stopping.cancelled() => Inquired::Open,
        };
        match inquired {
            Inquired::Settled => (self.begin(current).await, true),
            Inquired::Open => ((call, begun), true),
            Inquired::Never => ((call, begun), false),
        }
    }

    pub(super) async fn begin(&self, call: &Arc<KeyedCall>) -> Answered {
        if self.0.finishing.load(Ordering::SeqCst) || self.0.stopping.is_cancelled() {
            return (Arc::clone(call), Err(shutting_down()));
        }
        // An alias can be new although its key exists, so only the key is refused. That frees the alias again.
        let is_over_limit = !call.is_alias() && self.0.caller_limit.is_exceeded_by(call);
        let queue = QueueWait::new(call);
        let previous = call.previous().map(|previous| (previous, QueueWait::new(previous)));
        let candidates = Candidates {
            current: request(call, call, &queue, is_over_limit),
            previous: previous
                .as_ref()
                .map(|(own, queue)| request(own, call, queue, is_over_limit)),
            rule_names: call.rule_names.clone(),
        };
        let started = Instant::now();
        let span = call.trace.begin(Step::Begin);
        let begun = tokio::select! {
            biased;
            begun = self.0.ledger.begin_either(candidates) => begun,
            // Another gateway may hold the key for long. If the ledger still gets the key after this, it
            // releases the key before it closes.
            () = self.0.stopping.cancelled() => match &previous {
                _ if queue.has_queued() => Ok((Side::Current, Begun::InProgress)),
                Some((_, queue)) if queue.has_queued() => Ok((Side::Previous, Begun::InProgress)),
                // The client gets `session-lost`, as for each attempt that a stop aborts.
                Some(_) | None => Err(LedgerError::SessionLostBeginning),
            },
        };
        let current = call;
        let (call, queue) = match (&begun, previous) {
            (Ok((Side::Previous, _)), Some(previous)) => previous,
            _ => (call, queue),
        };
        current.select(call.key);
        let begun = match begun {
            Ok((_, Begun::Completed(record))) => {
                self.0.sealing.open(&call.key, record).map(Begun::Completed)
            }
            // Only a request without a key has an arrival. An equal request may have completed while it
            // waited, and the sweep may delete that response `GRACE` after its expiry. So after such a long wait, a
            // free key doesn't prove that the request is new, and the request must not run. Dropping the hold frees
            // the key.
            Ok((_, Begun::Owner(_)))
                if current.arrival().is_some_and(|at| at.elapsed() > GRACE) =>
            {
                Ok(Begun::InProgress)
            }
            begun => begun.map(|(_, begun)| begun),
        };
        let mut took = started.elapsed();
        if let Ok(Begun::Owner(hold)) = &begun {
            call.trace.attempt(hold.attempt(), hold.token());
        }
        drop(span);
        if let Some((waited, place)) = queue.finish() {
            took = took.saturating_sub(waited);
            call.metrics.ledger_phase(Phase::Wait, waited);
            match &begun {
                Ok(Begun::Owner(_)) => {}
                Err(LedgerError::SessionLost | LedgerError::SessionLostBeginning) => {
                    call.log(Transition::SessionExpired, Some(&place), None);
                }
                Ok(_) | Err(_) => call.log(Transition::Released, Some(&place), None),
            }
        }
        call.metrics.ledger_phase(Phase::Begin, took);
        (Arc::clone(call), begun)
    }
}

fn shutting_down() -> LedgerError {
    LedgerError::Unavailable { reason: "the gateway is shutting down".to_owned(), source: None }
}

/// Builds the request to the ledger. `call` is `current`, or the same request under its id by the previous
/// key rules.
fn request(
    call: &KeyedCall,
    current: &KeyedCall,
    queue: &Arc<QueueWait>,
    is_caller_over_limit: bool,
) -> Begin {
    // An alias is never probed or resent, so its intent needs no copy of the request.
    let keyed = (!current.is_alias()).then_some(call);
    Begin {
        key: call.key,
        subject: Arc::clone(&call.subject),
        fingerprint: Fingerprint {
            outline: Some(call.subject.outline(&call.fingerprint.recipe)),
            ..call.fingerprint.clone()
        },
        origin: current.origin.clone(),
        client_request: keyed.and_then(client_request),
        annex: keyed.and_then(annex),
        retention: call.policy.retention,
        settles_within: call.policy.settles_within.or(current.pauses_within),
        takeover: call.policy.takeover,
        wait_until: call.wait_until,
        arrived_at: call.arrived_at,
        is_caller_over_limit,
        observer: Some(queue.clone()),
    }
}

fn client_request(call: &KeyedCall) -> Option<Arc<ClientRequest>> {
    Some(Arc::new(ClientRequest::of(&call.subject, call.stored_key.as_ref()?, &call.key)))
}

/// Completes the annex of a call for its id.
fn annex(call: &KeyedCall) -> Option<Arc<Annex>> {
    let KeyedCall { key: id, subject, .. } = call;
    let mut annex = Arc::clone(call.annex.as_ref()?);
    if let (Some(StoredKey::Plain(bytes)), Some(secret)) = (&annex.references, &subject.secret) {
        let sealed = StoredKey::new(bytes, id, Some(secret));
        Arc::make_mut(&mut annex).references = Some(sealed);
    }
    if annex.keeps_name && call.stored_key.is_none() {
        let target = (subject.method.as_str().into(), subject.path.clone());
        Arc::make_mut(&mut annex).target = Some(target);
    }
    Some(annex)
}
