//! Step 7 of a request's [path](super::path): turns a verdict into the response that the client gets.

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header::SET_COOKIE};
use oncegate_core::{
    domain::{NoteKind, Record, StoredBody, StoredResponse},
    telemetry::Outcome,
};

use super::{
    cookies,
    execute::Live,
    identify::KeyKind,
    keyed_route::KeyedRoute,
    outcome::{self, SendResult},
};
use crate::{
    arbiter::{Disposition, KeyedCall, Refusal, Share, Verdict},
    message::{
        RequestId, ResponseBody, counted,
        headers::{IDEMPOTENCY_EXPIRES, set_should_retry},
        problem::{self, Problem},
    },
};

const TRUE: HeaderValue = HeaderValue::from_static("true");

/// `room` counts a stored response until the client has read it, because the cache may drop it earlier.
pub(super) fn respond<B>(
    verdict: Verdict<Live<B>>,
    call: &KeyedCall,
    kind: KeyKind,
    request_id: &RequestId,
    room: Arc<Share>,
    route @ KeyedRoute { settings, recovery, .. }: &KeyedRoute,
) -> (Live<B>, Outcome) {
    let refused = |problem| refuse(problem, kind, request_id, route);
    match verdict {
        Verdict::Executed { mut live, record } => {
            request_id.set_if_missing(live.headers_mut());
            let status = live.status();
            mark_stored(live.headers_mut(), status, &record);
            (live, Outcome::Executed)
        }
        Verdict::NotStored { mut live, disposition, .. } => {
            if let Some(&refusal) = live.extensions().get::<Refusal>() {
                return refused(refusal.into());
            }
            request_id.set_if_missing(live.headers_mut());
            let outcome = match disposition {
                Disposition::Release => Outcome::Released,
                Disposition::Unknown | Disposition::Store => Outcome::UpstreamUnknown,
            };
            (live, outcome)
        }
        Verdict::Shared { response } => match &response.body {
            StoredBody::Kept(body) => {
                let mut response = stored(&response, counted(body.clone(), room), call, route);
                request_id.set(response.headers_mut());
                (response, Outcome::Joined)
            }
            StoredBody::Dropped | StoredBody::Apart(_) => refused(Refusal::OutcomeUnknown.into()),
        },
        Verdict::Replay { record, joined } => {
            let mut response = if let StoredBody::Kept(body) = &record.response.body {
                stored(&record.response, counted(body.clone(), room), call, route)
            } else if kind == KeyKind::Event && record.response.status.is_success() {
                // A sender reads only the status, and would redeliver after a refusal.
                stored(&record.response.clone().into_tombstone(), Bytes::new(), call, route)
            } else {
                return refused(Problem::not_replayable(&record));
            };
            let headers = response.headers_mut();
            mark_stored(headers, record.response.status, &record);
            headers.insert(settings.replay_header.clone(), TRUE);
            request_id.set(headers);
            (response, if joined { Outcome::Joined } else { Outcome::Replayed })
        }
        Verdict::Refused(refusal @ Refusal::KeyReused(..)) => {
            refused(Problem::from(refusal).with_status(settings.reused_status))
        }
        Verdict::Refused(
            refusal @ (Refusal::NotSent { may_have_run: true, can_settle, .. }
            | Refusal::Unanswered { can_settle, .. }),
        ) => {
            let result = SendResult::Refused { is_marked: call.has_resend_mark(), can_settle };
            let should_retry = outcome::decide(result, recovery.terms()).should_retry;
            refused(Problem::from(refusal).settling(should_retry == Some(true)))
        }
        Verdict::Refused(refusal) => refused(refusal.into()),
    }
}

/// An error of the gateway, worded for a key of this `kind`.
pub(super) fn refuse<B>(
    problem: Problem,
    kind: KeyKind,
    request_id: &RequestId,
    route: &KeyedRoute,
) -> (Live<B>, Outcome) {
    let problem = kind.word(problem);
    let response = problem::refuse(&problem, route.settings.errors, request_id);
    (Box::new(response), Outcome::Refused(problem.code))
}

/// A stored response as this request gets it, with the request's own `echo_headers`.
fn stored<B>(
    response: &StoredResponse,
    body: Bytes,
    call: &KeyedCall,
    route: &KeyedRoute,
) -> Live<B> {
    let mut answer = Box::new(Response::new(ResponseBody::whole(body)));
    *answer.status_mut() = response.status;
    if let Some(reason) = &response.reason {
        answer.extensions_mut().insert(reason.clone());
    }
    let headers = answer.headers_mut();
    headers.clone_from(&response.headers);
    if !route.settings.echo_headers.is_empty() {
        let echoed = route.settings.echo_headers.iter().flat_map(|name| {
            call.subject.headers.get_all(name).iter().map(move |line| (name.clone(), line.clone()))
        });
        headers.extend(echoed.collect::<HeaderMap>());
    }
    if response.notes.has(NoteKind::CookiesAt) && !cookies::may_replay(&response.notes, call, route)
    {
        headers.remove(SET_COOKIE);
    }
    answer
}

/// Adds the headers that a stored answer carries, both the first time and on each replay.
fn mark_stored(headers: &mut HeaderMap, status: StatusCode, record: &Record) {
    let expires = record.expires_at.to_string();
    if let Ok(expires) = HeaderValue::from_maybe_shared(Bytes::from(expires)) {
        headers.insert(IDEMPOTENCY_EXPIRES, expires);
    }
    // SDKs retry these by default, or because the upstream asked for it, but this answer never
    // changes.
    if matches!(status.as_u16(), 408 | 409 | 429 | 500..) {
        set_should_retry(headers, false);
    }
}
