//! Step 3 of a request's [path](super::path): asks the [arbiter](crate::arbiter) for the key.

use std::{future::Future, sync::Arc};

use http::request::Parts;
use oncegate_core::telemetry::KeyedAccess;

use super::{control::Candidate, duplicates, keyed_route::KeyedRoute, redirect};
use crate::{
    arbiter::{Execution, Granted, Judged, KeyedCall, Refusal, Verdict},
    message::problem::Problem,
};

/// The parts that are notified of the verdict. `access` is the request's entry in the access log. `candidate`
/// offers the request to the probe as a control, if the request succeeds.
pub(super) struct VerdictReaders {
    access: Option<KeyedAccess>,
    candidate: Option<Box<Candidate>>,
}

// === impl VerdictReaders ===

impl VerdictReaders {
    pub(super) fn new(parts: &Parts, call: &KeyedCall, route: &KeyedRoute) -> Self {
        let candidate = Candidate::of(call, &route.recovery.probe, route.shared.arbiter.clock());
        Self { access: parts.extensions.get().cloned(), candidate }
    }
}

/// Starts `send` at most once, and only after this request has got its key. If the lock is lost later, the route's
/// `on_session_loss` decides whether the call goes on. An open [circuit breaker](super::breaker) can refuse the request first.
///
/// Cancel safe: an attempt that has begun goes on, and its response is stored for the retry.
pub(super) async fn key<L, E, F>(
    call: &Arc<KeyedCall>,
    send: E,
    VerdictReaders { access, candidate }: VerdictReaders,
    route: &KeyedRoute,
) -> Result<Verdict<L>, Problem>
where
    L: Send + 'static,
    E: FnOnce(Granted) -> F + Send + 'static,
    F: Future<Output = Execution<L>> + Send + 'static,
{
    if let Some(breaker) = route.settings.breaker().filter(|it| it.is_open_for(call)) {
        Box::pin(breaker.admit(call, route)).await?;
    }
    let waiting = call.client.wait();
    let Judged { mut verdict, returned, mut may_heal } =
        route.shared.arbiter.judge_or_return(call, send).await;
    if let (Some(used), Some(access)) = (call.used_other(), &access) {
        access.set_previous_key(used.key, used.key_naming.name(&used.idempotency_key, &used.key));
    }
    let mut hop = 0;
    if let Some(send) = returned {
        // Boxed, so that the futures of all other requests stay small.
        (verdict, may_heal) =
            Box::pin(redirect::follow(verdict, call, *send, &mut hop, route)).await?;
    }
    waiting.end();
    if let (Verdict::Refused(Refusal::KeyReused(_, Some(part))), Some(access)) = (&verdict, &access)
    {
        access.set_difference(*part);
    }
    if let Some(candidate) = candidate {
        candidate.offer(&verdict, &route.recovery.probe);
    }
    duplicates::count_if_stopped(&verdict, route);
    route.held_back.count_request(&verdict, call, hop);
    if may_heal { Err(Problem::may_heal()) } else { Ok(verdict) }
}
