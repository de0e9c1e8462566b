//! Sends an attempt to the wrapped service. With a receipt, sends it again if its connection breaks.

use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response, request::Parts};
use http_body::Body;
use oncegate_core::{
    BoxError,
    domain::{Receipt, Subject},
};
use tower::{Service, ServiceExt};

use super::{
    OpensGate, Protection,
    execute::{Live, Reserved, Sent, execute},
    keyed_route::KeyedRoute,
    receipts::Receipted,
};
use crate::{
    arbiter::{Attempt, Execution, Granted},
    call::Delivery,
    message::headers,
    routing::Delay,
};

const TARGET: &str = "oncegate::gateway::idempotency::send";

/// How often an attempt is sent again.
const MAX_RESENDS: usize = 2;

/// What the proxy must know about a request of this route, if anything.
pub(super) fn delivery(settings: &Protection) -> Option<Arc<Delivery>> {
    let is_needed = settings.guarantees().next().is_some();
    is_needed.then(|| Arc::new(Delivery::new(settings.expect_continue.clone())))
}

/// `service` must be ready. If this is dropped after a resend, the attempt's gate is still passed.
pub(super) async fn send<S, ReqBody, ResBody>(
    mut service: S,
    (parts, subject): (Parts, &Subject),
    Granted { mut attempt, key, fingerprint, deadline, replacement }: Granted,
    route: &KeyedRoute,
    reserved: Reserved,
) -> Execution<Live<ResBody>>
where
    S: Service<Request<ReqBody>, Response = Response<ResBody>, Error: Into<BoxError>>,
    ReqBody: From<Bytes>,
    ResBody: Body<Data = Bytes, Error: Into<BoxError>> + Unpin,
{
    let settings = &route.settings;
    let receipt =
        settings.receipts.as_ref().map(|it| (it, Receipt::new(&key, &fingerprint).to_header()));
    // The setting was suspended while this retry waited for its key.
    if attempt.number > 1 && settings.receipts.as_ref().is_some_and(|it| !it.holds()) {
        return Execution::NotSent;
    }
    // The ledger has stored a new rule while this request waited for it.
    if parts.extensions.get::<Delay>().is_some_and(|delay| !delay.is_over()) {
        return Execution::Lapsed;
    }
    let delivery = parts.extensions.get::<Arc<Delivery>>().cloned();
    // Only the proxy knows that a connection broke, and how much time is left.
    let resends = if receipt.is_some() && settings.opens_gate == OpensGate::Service {
        MAX_RESENDS
    } else {
        0
    };
    let mut next = Some(parts);
    let mut sends = 0;
    while let Some(parts) = next.take() {
        next = (sends < resends).then(|| parts.clone());
        if let Some(deadline) = deadline.as_ref().filter(|_| attempt.number > 1 || sends > 0) {
            attempt.gate = deadline.guard(&attempt.gate);
        }
        let mut request = request::<ReqBody>(parts, subject, &attempt, settings);
        let replacement = replacement.as_deref();
        if let Some(replacement) = replacement {
            let uuid = replacement.uuid.to_string().try_into().expect("a UUID is a valid value");
            request.headers_mut().insert(&settings.header, uuid);
        }
        let receipted = receipt.as_ref().map(|(guarantee, receipt)| {
            request.headers_mut().insert(Receipt::HEADER, receipt.clone());
            Receipted { receipt, guarantee, is_retry: attempt.number > 1, is_resend: sends > 0 }
        });
        let sent = Sent { key: &key, subject, attempt: &attempt, receipted, replacement };
        match execute(&mut service, request, sent, route, &reserved).await {
            Execution::Interrupted => {}
            // The first send may have run.
            Execution::NotSent | Execution::Lapsed if sends > 0 => break,
            execution @ (Execution::Answered { .. }
            | Execution::InUse { .. }
            | Execution::NotSent
            | Execution::Lapsed
            | Execution::TimedOut) => return execution,
        }
        let may_resend = next.is_some()
            && !attempt.gate.is_shut()
            && settings.receipt_retention().is_some()
            && deadline.as_ref().is_none_or(|it| !it.has_passed())
            && delivery.as_ref().is_some_and(|it| it.has_time());
        if !may_resend || service.ready().await.is_err() {
            break;
        }
        route.metrics.resent(1);
        tracing::info!(
            target: TARGET,
            route = &*settings.route,
            key_id = %key,
            attempt = attempt.number,
            "the connection broke, so the request is sent again with its receipt"
        );
        // A send that fails closes its gate again, which must not free the key.
        attempt.gate.pass();
        attempt.gate = attempt.gate.another();
        sends += 1;
    }
    Execution::Interrupted
}

/// Builds the request for the wrapped service.
fn request<B: From<Bytes>>(
    mut parts: Parts,
    subject: &Subject,
    attempt: &Attempt,
    settings: &Protection,
) -> Request<B> {
    parts.headers.clone_from(&subject.headers);
    if !settings.forward_key {
        for name in settings.key_headers() {
            parts.headers.remove(name);
        }
    }
    headers::add_attempt(&mut parts.headers, attempt.number, attempt.token);
    parts.extensions.insert(attempt.gate.clone());
    Request::from_parts(parts, B::from(subject.body.clone()))
}
