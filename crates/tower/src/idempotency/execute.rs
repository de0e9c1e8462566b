//! Calls the wrapped service once and captures its answer.

use std::{error::Error, sync::Arc};

use bytes::Bytes;
use http::{HeaderMap, Request, Response, StatusCode};
use http_body::Body;
use http_body_util::BodyExt;
use hyper::ext::ReasonPhrase;
use oncegate_core::{
    BoxError,
    domain::{KeyId, NextHop, Receipt, StoredBody, StoredResponse, Subject},
};
use oncegate_ledger::Replacement;
use tower::Service;

use super::{
    OpensGate, keyed_route::KeyedRoute, receipts::Receipted, redirect, response_rules::Meaning,
};
use crate::{
    arbiter::{Attempt, Disposition, Execution, Share, Unanswered},
    call::{NotSentByBalancer, UpstreamError},
    message::{BodyBuffer, Overflow, ResponseBody, counted, headers},
};

/// The answer for the client whose request was executed. With [`Unanswered`] as an extension, it gets an error.
pub(super) type Live<B> = Response<ResponseBody<B>>;

/// A body that was read up to a bound.
pub(super) enum Captured<B> {
    Whole(Bytes),
    /// It is larger, or there is no memory for it. What was read so far, and the rest.
    Cut(Overflow, [Bytes; 2], B),
}

/// What a request holds while its answer is read.
pub(super) struct Reserved {
    /// For the answer, up to `max_stored_body`.
    pub(super) room: Arc<Share>,
    pub(super) in_flight: Arc<Share>,
}

/// What a request that is sent belongs to.
pub(super) struct Sent<'a> {
    pub(super) key: &'a KeyId,
    pub(super) subject: &'a Subject,
    pub(super) attempt: &'a Attempt,
    pub(super) receipted: Option<Receipted<'a>>,
    pub(super) replacement: Option<&'a Replacement>,
}

/// Calls `service`, which must be ready, and captures its answer up to `max_stored_body`.
pub(super) async fn execute<S, ReqBody, ResBody>(
    service: &mut S,
    request: Request<ReqBody>,
    Sent { key, subject, attempt, receipted, replacement }: Sent<'_>,
    route: &KeyedRoute,
    Reserved { room, in_flight }: &Reserved,
) -> Execution<Live<ResBody>>
where
    S: Service<Request<ReqBody>, Response = Response<ResBody>, Error: Into<BoxError>>,
    ResBody: Body<Data = Bytes, Error: Into<BoxError>> + Unpin,
{
    let (settings, scope) = (&route.settings, in_flight.scope());
    match settings.opens_gate {
        OpensGate::Layer if attempt.gate.open().is_err() => return Execution::Lapsed,
        OpensGate::Layer | OpensGate::Service => {}
    }
    let response = match service.call(request).await {
        Ok(response) => response,
        Err(error) => return failed(&error.into()),
    };
    let (mut parts, body) = response.into_parts();
    let is_unsent = parts.extensions.remove::<NotSentByBalancer>().is_some();
    let is_echoed = receipted.is_some_and(|it| it.take_echo(&mut parts));
    let head = settings.response_head(parts.status, &parts.headers, attempt.number);
    let bound = settings.max_stored_body.max(head.bytes_to_read());
    let captured = match capture(body, bound, room).await {
        Ok(captured) => captured,
        Err(_) if is_unsent => return Execution::NotSent,
        Err(error) if receipted.is_some() && !is_echoed && parts.status.is_success() => {
            return lost_success(parts.status, &error);
        }
        Err(error) => return failed(&error),
    };
    let mut meaning = match &captured {
        // The ledger frees the key only if no earlier attempt may have run.
        _ if is_unsent => Meaning::Answered(Disposition::Release),
        Captured::Whole(body) => head.meaning(Ok(body)),
        Captured::Cut(overflow, ..) => head.meaning(Err(*overflow)),
    };
    // Under `retry.within`, the upstream repeats what it has decided about the first attempt.
    let is_declined = replacement.is_some_and(|replacement| {
        settings.resend_limits.is_some()
            && receipted.is_none()
            && !is_unsent
            && meaning == Meaning::Answered(Disposition::Release)
            && matches!(&captured, Captured::Whole(body) if head.is_decline(body))
            && replacement.decline()
    });
    if let Some(receipted) = receipted {
        meaning = receipted.judge(&mut parts, is_echoed, meaning);
        // The API replays for the gateway. Its client has sent the request only once.
        if receipted.is_resend && !receipted.is_retry {
            parts.headers.remove(Receipt::REPLAYED);
        }
    }
    // A release counts for no limit. A handler that fails may have called its provider before.
    let may_have_run = attempt.number > 1 || (is_echoed && parts.status.is_server_error());
    let is_counted = may_have_run && settings.resend_limits.is_some() && !is_unsent;
    if is_counted && !is_declined && meaning == Meaning::Answered(Disposition::Release) {
        meaning = Meaning::Answered(Disposition::Unknown);
    }
    headers::strip_response(&mut parts.headers, parts.status);
    let (body, live) = match captured {
        Captured::Whole(bytes) => {
            let is_storable = bytes.len() as u64 <= settings.max_stored_body;
            let body =
                if is_storable { StoredBody::Kept(bytes.clone()) } else { StoredBody::Dropped };
            (body, ResponseBody::whole(counted(bytes, Arc::clone(room))))
        }
        Captured::Cut(_, [first, next], rest) => {
            let read = [counted(first, Arc::clone(room)), next];
            (StoredBody::Dropped, ResponseBody::resumed(read, rest, Arc::clone(in_flight)))
        }
    };
    let mut stored = StoredResponse {
        status: parts.status,
        reason: reason(&parts),
        headers: headers::storable(
            parts.headers.clone(),
            &settings.replay_header,
            &settings.drop_headers,
        ),
        body,
    }
    .compact();
    // Without a key, the next request has an id of its own. The note would only extend the window.
    if let Some(location) = NextHop::location(&subject.method, parts.status, &parts.headers)
        && !key.is_keyless()
    {
        let next = Box::pin(redirect::next_hop(subject, location, scope, route)).await;
        next.write(&mut stored.headers);
    }
    let live = Response::from_parts(parts, live);
    match meaning {
        Meaning::InUse => Execution::InUse { response: stored, live },
        Meaning::Answered(disposition) => Execution::Answered { stored, disposition, live },
    }
}

/// A server without the middleware has run the request, and its response broke. The ledger stores the
/// status as the cause, so that no gateway sends a retry.
fn lost_success<B>(status: StatusCode, error: &BoxError) -> Execution<Live<B>> {
    let is_late = matches!(failed::<()>(error), Execution::TimedOut);
    let mut live = Response::new(ResponseBody::whole(Bytes::new()));
    let reason = if is_late { Unanswered::TimedOut } else { Unanswered::Interrupted };
    live.extensions_mut().insert(reason);
    let headers = HeaderMap::new();
    let stored = StoredResponse { status, reason: None, headers, body: StoredBody::Dropped };
    Execution::Answered { stored, disposition: Disposition::Unknown, live }
}

/// The upstream's phrase for a status that has no standard one.
fn reason(answer: &http::response::Parts) -> Option<ReasonPhrase> {
    let given = answer.extensions.get().cloned();
    given.filter(|_| answer.status.canonical_reason().is_none())
}

/// Reads a body up to `bound` bytes; a body of exactly `bound` bytes is whole.
pub(super) async fn capture<B>(
    body: B,
    bound: u64,
    room: &Arc<Share>,
) -> Result<Captured<B>, BoxError>
where
    B: Body<Data = Bytes, Error: Into<BoxError>> + Unpin,
{
    let mut body = body;
    let mut buffer = BodyBuffer::new(bound, Arc::clone(room));
    while let Some(frame) = body.frame().await {
        // Trailers describe this transfer, so they are neither stored nor passed on.
        let Ok(data) = frame.map_err(Into::into)?.into_data() else { continue };
        if let Err(overflow) = buffer.push(&data) {
            return Ok(Captured::Cut(overflow, [buffer.into_bytes(), data], body));
        }
    }
    Ok(Captured::Whole(buffer.into_bytes()))
}

/// Derives from an error of the wrapped service whether the attempt may have run.
fn failed<L>(error: &BoxError) -> Execution<L> {
    let mut cause: Option<&(dyn Error + 'static)> = Some(&**error);
    while let Some(error) = cause {
        match error.downcast_ref::<UpstreamError>() {
            Some(UpstreamError::NotSent(_)) => return Execution::NotSent,
            Some(UpstreamError::Lapsed) => return Execution::Lapsed,
            Some(UpstreamError::TimedOut) => return Execution::TimedOut,
            Some(UpstreamError::Interrupted(_) | UpstreamError::RequestBody(_)) => {
                return Execution::Interrupted;
            }
            None => cause = error.source(),
        }
    }
    // An unknown error doesn't show whether the service acted.
    Execution::Interrupted
}
