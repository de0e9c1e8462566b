//! Calls the wrapped service once and captures its answer.

use std::{error::Error, future::poll_fn, pin::Pin, sync::Arc, task::Poll};

use bytes::Bytes;
use http::{
    Extensions, HeaderMap, HeaderValue, Request, Response, StatusCode, header::WWW_AUTHENTICATE,
    response::Parts,
};
use http_body::Body;
use http_body_util::BodyExt;
use hyper::ext::ReasonPhrase;
use oncegate_core::{
    BoxError,
    domain::{KeyId, NextHop, Receipt, Recipe, StoredBody, StoredResponse, Subject},
};
use oncegate_ledger::{Replacement, codec};
use tower::Service;

use super::{
    OpensGate,
    keyed_route::KeyedRoute,
    outcome::{self, Fate, HeadFacts, KeyDecision, ResponseSource, SendResult},
    redirect,
    response_rules::{Meaning, ResponseHead},
};
use crate::{
    arbiter::{Attempt, Disposition, Execution, Refusal, Share, Unanswered},
    call::{NotSentByBalancer, Sending, UpstreamError},
    message::{BodyBuffer, Overflow, ResponseBody, counted, headers},
};

/// The most bytes of a response that `outwait_request` buffers while the request is still being sent.
const MAX_BEFORE_SENT: u64 = 16 << 20;

/// The response for the client whose request was executed. If it has a [`Refusal`] as an extension, the
/// client gets that error instead.
///
/// In a box, because it passes through many futures, and each of them copies it.
pub(super) type Live<B> = Box<Response<ResponseBody<B>>>;

/// A body that was read up to a bound.
pub(super) enum Captured<B> {
    Whole(Bytes),
    /// The body exceeds the bound, or there is no memory for it. The fields are the reason, the bytes that were
    /// read so far, and the unread rest of the body.
    Cut(Overflow, [Bytes; 2], B),
}

/// The context of one send: its key, its attempt and its share of memory.
#[derive(Clone, Copy)]
pub(super) struct Sent<'a> {
    pub(super) key: &'a KeyId,
    pub(super) subject: &'a Subject,
    /// That of the key's stored fingerprint.
    pub(super) recipe: &'a Arc<Recipe>,
    pub(super) attempt: &'a Attempt,
    /// Whether the connection broke during an earlier send of this attempt.
    pub(super) is_resend: bool,
    pub(super) receipt: Option<&'a HeaderValue>,
    pub(super) replacement: Option<&'a Replacement>,
    /// The memory that is reserved for the answer.
    pub(super) room: &'a Arc<Share>,
    pub(super) in_flight: &'a Arc<Share>,
}

/// Calls `service`, which must be ready, and captures its answer. A body over `max_stored_body` is not stored.
pub(super) async fn execute<S, ReqBody, ResBody>(
    service: &mut S,
    request: Request<ReqBody>,
    sent @ Sent { key, subject, attempt, .. }: Sent<'_>,
    route @ KeyedRoute { settings, recovery, .. }: &KeyedRoute,
) -> Execution<Live<ResBody>>
where
    S: Service<Request<ReqBody>, Response = Response<ResBody>, Error: Into<BoxError>>,
    ResBody: Body<Data = Bytes, Error: Into<BoxError>> + Unpin,
{
    match settings.opens_gate {
        OpensGate::Layer if attempt.gate.open().is_err() => return Execution::Lapsed,
        OpensGate::Layer | OpensGate::Service => {}
    }
    let (mut parts, body) = match service.call(request).await {
        Ok(response) => response.into_parts(),
        Err(error) => return failed(&error.into()),
    };
    let head = take_head(&mut parts, sent, route);
    let has_key = !key.is_keyless();
    let rules = settings.response_head(parts.status, &parts.headers, attempt.number, has_key);
    let bound = settings.max_stored_body.max(rules.bytes_to_read());
    let mut captured = capture(body, bound, sent.room).await;
    if matches!(captured, Ok(Captured::Cut(..))) {
        // This case is rare, so its future is boxed to keep the future of `execute` small.
        captured = Box::pin(outwait_request(captured, &mut parts.extensions, sent.room)).await;
    }
    let result = captured
        .as_ref()
        .map_or(SendResult::Broken(head), |body| send_result(head, &rules, body, sent));
    let mut execution =
        apply(outcome::decide(result, recovery.terms()), parts, captured, sent, route);
    // A redirect is stored with a note that identifies the request that will follow it, so that this request
    // may use the same key. On a `keyless` route, a request without a key needs no note, because the request
    // that follows gets an id of its own. The note would only make the ledger keep the redirect for longer.
    if let Execution::Answered { stored, live, .. } | Execution::InUse { response: stored, live } =
        &mut execution
        && let Some(location) = NextHop::location(&subject.method, live.status(), live.headers())
        && has_key
    {
        let next =
            redirect::next_hop(subject, sent.recipe, location, sent.in_flight.scope(), route);
        Box::pin(next).await.write(stored);
    }
    execution
}

/// Removes from the head of a response what is only meant for the gateway. Suspends the route's trust in
/// receipts if a successful response lacks the echo, because its server then has no receipt middleware.
///
/// Call this before the body is read. Otherwise a broken body would cause a resend, and that server would run
/// the request again.
fn take_head(response: &mut Parts, sent: Sent<'_>, route: &KeyedRoute) -> HeadFacts {
    let (status, is_retry, is_resend) = (response.status, sent.attempt.number > 1, sent.is_resend);
    let is_unsent = response.extensions.remove::<NotSentByBalancer>().is_some();
    let mut is_echoed = false;
    if let Some((receipt, guarantee)) = sent.receipt.zip(route.recovery.receipts()) {
        is_echoed = response.headers.remove(Receipt::HEADER).is_some_and(|echo| echo == receipt);
        if status.is_success() && !is_echoed {
            guarantee.suspend(
                "a successful response does not repeat Idempotency-Receipt, so a server lacks the \
                 middleware, and a retry there can run twice; add it to all servers, and decide \
                 about the route's unknown keys before you reload or restart any gateway, or they can \
                 run again; see OncegateReceiptsSuspended in the runbook",
            );
        }
    }
    HeadFacts { status, source: ResponseSource { is_unsent, is_echoed }, is_retry, is_resend }
}

/// Applies the route's rules to a response.
fn send_result<B>(
    head: HeadFacts,
    rules: &ResponseHead<'_>,
    body: &Captured<B>,
    sent: Sent<'_>,
) -> SendResult {
    let body = match body {
        Captured::Whole(bytes) => Ok(&**bytes),
        Captured::Cut(overflow, ..) => Err(*overflow),
    };
    let by_route = rules.meaning(body);
    let is_decline = by_route == Meaning::Answered(Disposition::Release)
        && sent.replacement.is_some_and(Replacement::covers_all_attempts)
        && body.is_ok_and(|body| rules.is_decline(body));
    SendResult::Response { head, by_route, is_decline }
}

/// Makes the response for the client, and the one for the ledger.
fn apply<B>(
    KeyDecision { fate, should_retry }: KeyDecision,
    mut parts: Parts,
    captured: Result<Captured<B>, BoxError>,
    sent @ Sent { room, in_flight, .. }: Sent<'_>,
    KeyedRoute { settings, .. }: &KeyedRoute,
) -> Execution<Live<B>> {
    let meaning = match fate {
        Fate::Answered(meaning) => meaning,
        Fate::Declined => {
            if let Some(replacement) = sent.replacement {
                replacement.decline();
            }
            Meaning::Answered(Disposition::Release)
        }
        Fate::NotSent => return Execution::NotSent,
        Fate::Lost => return captured.err().map_or(Execution::Interrupted, |error| failed(&error)),
    };
    let (body, live) = match captured {
        Ok(Captured::Whole(bytes)) => {
            let is_storable = bytes.len() as u64 <= settings.max_stored_body;
            let body =
                if is_storable { StoredBody::Kept(bytes.clone()) } else { StoredBody::Dropped };
            (body, ResponseBody::whole(counted(bytes, Arc::clone(room))))
        }
        Ok(Captured::Cut(_, [first, next], rest)) => {
            let read = [counted(first, Arc::clone(room)), next];
            (StoredBody::Dropped, ResponseBody::resumed(read, rest, Arc::clone(in_flight)))
        }
        Err(error) => return only_status(parts.status, &error, should_retry == Some(true)),
    };
    if let Some(should_retry) = should_retry {
        headers::set_should_retry(&mut parts.headers, should_retry);
    }
    // The API may have marked its response as a replay because the gateway resent the request. The client sent
    // the request only once, so it must not see that header.
    if sent.is_resend && sent.attempt.number == 1 {
        parts.headers.remove(Receipt::REPLAYED);
    }
    headers::strip_response(&mut parts.headers, parts.status);
    let mut kept =
        headers::storable_copy(&parts.headers, &settings.replay_header, &settings.drop_headers);
    // Only the requests that wait get this copy. Their clients need the challenge of a 401 to log in.
    if meaning != Meaning::Answered(Disposition::Store)
        && !settings.drop_headers.contains(&WWW_AUTHENTICATE)
    {
        for challenge in parts.headers.get_all(WWW_AUTHENTICATE) {
            kept.append(WWW_AUTHENTICATE, challenge.clone());
        }
    }
    let stored =
        StoredResponse { reason: reason(&parts), ..StoredResponse::new(parts.status, kept, body) };
    let stored = codec::as_stored(stored).compact();
    let live = Box::new(Response::from_parts(parts, live));
    match meaning {
        Meaning::InUse => Execution::InUse { response: stored, live },
        Meaning::Answered(disposition) => Execution::Answered { stored, disposition, live },
    }
}

/// Handles a response whose head has arrived, but whose body has failed. The key becomes unknown with the
/// status as its cause, and the client gets an error. `can_settle` says whether a retry can get a response.
fn only_status<B>(status: StatusCode, error: &BoxError, can_settle: bool) -> Execution<Live<B>> {
    let is_late = matches!(failed::<()>(error), Execution::TimedOut);
    let mut live = Box::new(Response::new(ResponseBody::whole(Bytes::new())));
    let reason = if is_late { Unanswered::TimedOut } else { Unanswered::Interrupted };
    live.extensions_mut().insert(Refusal::Unanswered { reason, can_settle });
    let headers = HeaderMap::new();
    let stored = StoredResponse::new(status, headers, StoredBody::Dropped);
    Execution::Answered { stored, disposition: Disposition::Unknown, live }
}

/// The upstream's phrase for a status that has no standard one.
fn reason(answer: &Parts) -> Option<ReasonPhrase> {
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

/// Keeps reading a response body that is too large to store, until no more bytes of its request can be sent.
///
/// An upstream can respond before it has received the whole request. The rest of a large body is streamed to
/// the client after the attempt has ended, and by then no byte of the request may be sent, because it could
/// overlap the next attempt. If the body fails or doesn't fit into memory during the wait, this function drops
/// it, which resets the connection.
async fn outwait_request<B>(
    captured: Result<Captured<B>, BoxError>,
    extensions: &mut Extensions,
    room: &Arc<Share>,
) -> Result<Captured<B>, BoxError>
where
    B: Body<Data = Bytes, Error: Into<BoxError>> + Unpin,
{
    let (sending, overflow, read, mut body) = match (extensions.remove::<Sending>(), captured) {
        (Some(sending), Ok(Captured::Cut(overflow, read, body))) if !sending.is_over() => {
            (sending, overflow, read, body)
        }
        (_, captured) => return captured,
    };
    let mut buffer = BodyBuffer::new(MAX_BEFORE_SENT, Arc::clone(room));
    let mut keep = |piece: &[u8]| {
        buffer.push(piece).map_err(|_| "the response is too large to wait for its request")
    };
    read.into_iter().try_for_each(|piece| keep(&piece))?;
    while !sending.is_over() {
        let next = poll_fn(|cx| match Pin::new(&mut body).poll_frame(cx) {
            Poll::Pending if sending.is_over() => Poll::Ready(None),
            polled @ (Poll::Pending | Poll::Ready(_)) => polled,
        });
        let Some(frame) = next.await else { break };
        keep(&frame.map_err(Into::into)?.into_data().unwrap_or_default())?;
    }
    Ok(Captured::Cut(overflow, [buffer.into_bytes(), Bytes::new()], body))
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
