//! Finds out what protection would have made of a response, while it streams to the client.

use std::{net::IpAddr, sync::Arc};

use http::{HeaderMap, Method, Request, Response, StatusCode, Uri};
use http_body::Body;
use oncegate_core::domain::NextHop;
use oncegate_ledger::CallerTag;
use oncegate_tower::{
    arbiter::Disposition,
    call::{NotSentByBalancer, UpstreamError},
    counts::{Objection, Place, Summary},
    idempotency::{Meaning, identify::Reason},
    message::{Overflow, Passed, RequestId, Tap},
};
use tokio::time::Instant;

use super::{
    Caller, Logged, Watched,
    copy::BodyCopy,
    log::Finding,
    obstacles::{example_of, is_accepted, objection},
    run::{Run, WatchedResult},
};

/// Compares a forwarded request with earlier ones when dropped, also if its client has left.
pub(in crate::gateway) struct Comparison {
    lacking: Option<Box<Lacking>>,
    /// A request that is counted, and whose line waits for the verifier to name its caller.
    unlogged: Option<Box<(Lacking, Finding<'static>)>>,
    run: Option<Run>,
}

/// A request whose head lacks its key or its caller. It is counted unless the API responds with 401.
pub(super) struct Lacking {
    watched: Arc<Watched>,
    reason: Reason,
    method: Method,
    uri: Uri,
    request_id: RequestId,
    client: Option<IpAddr>,
    caller: Caller,
}

/// A request whose path or method protection would refuse. Any route can have taken it.
pub(in crate::gateway) struct Misread {
    watched: Arc<Watched>,
    objection: Objection,
    place: Option<Place>,
}

/// Ends the comparison when dropped. If the client has not read the whole body, rules can't read it.
struct PendingResponse {
    comparison: Comparison,
    status: StatusCode,
    headers: HeaderMap,
    body: BodyCopy,
}

// === impl Comparison ===

impl Comparison {
    /// `None` if there is nothing to count.
    pub(super) fn of(lacking: Option<Lacking>, run: Option<Run>) -> Option<Self> {
        let lacking = lacking.map(Box::new);
        (lacking.is_some() || run.is_some()).then(|| Self { lacking, unlogged: None, run })
    }

    /// `None` if the request names no caller, or if only a verifier can name it.
    pub(in crate::gateway) fn caller(&self) -> Option<CallerTag> {
        match &self.run.as_ref()?.caller {
            Caller::Known(Ok(payer)) => Some(payer.scope.into()),
            Caller::Known(Err(_)) | Caller::Unverified(_) => None,
        }
    }

    /// Returns a tap that must see the body of the response, unless the head decides.
    pub(in crate::gateway) fn answered<B: Body>(
        mut self,
        answer: &Result<Response<B>, UpstreamError>,
    ) -> Option<Box<dyn Tap>> {
        let head = answer.as_ref().ok();
        let is_unauthorized = head.is_some_and(|it| it.status() == StatusCode::UNAUTHORIZED);
        let is_accepted = head.is_some_and(|it| is_accepted(it.status()));
        if let Some(lacking) = self.lacking.take().filter(|_| !is_unauthorized) {
            self.unlogged = lacking.count(is_accepted);
        }
        let run = self.run.as_mut()?;
        run.response.summary = head.map(|it| Summary::of(it.status(), it.headers()));
        run.response.is_unauthorized = is_unauthorized;
        run.response.is_accepted = is_accepted;
        let is_redirect = |answer: &Response<B>| {
            NextHop::location(&run.subject.method, answer.status(), answer.headers()).is_some()
        };
        run.ending = match answer {
            Ok(_) if run.is_late(Instant::now()) => run.lose_response(),
            // The request that follows the redirect stands for the operation.
            Ok(answer) if is_redirect(answer) => WatchedResult::Released,
            Ok(answer) if answer.extensions().get::<NotSentByBalancer>().is_some() => {
                WatchedResult::Released
            }
            Ok(answer) => {
                let Watched { settings, shared, .. } = &*run.watched;
                let (status, headers) = (answer.status(), answer.headers().clone());
                let max = settings.response_head(status, &headers, 1, true).bytes_to_read();
                let body = BodyCopy::empty(answer.body(), max, &shared.buffered);
                return Some(Box::new(PendingResponse { comparison: self, status, headers, body }));
            }
            Err(UpstreamError::Interrupted(_) | UpstreamError::TimedOut) => WatchedResult::Unknown,
            // Protection sends nothing before it has the client's whole body.
            Err(
                UpstreamError::NotSent(_) | UpstreamError::Lapsed | UpstreamError::RequestBody(_),
            ) => WatchedResult::Released,
        };
        None
    }
}

impl Drop for Comparison {
    fn drop(&mut self) {
        let unlogged = self.unlogged.take().or_else(|| self.lacking.take()?.count(false));
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        match (self.run.take(), unlogged) {
            (None, None) => {}
            (Some(mut run), None) => drop(runtime.spawn(async move { run.count().await })),
            (run, Some(unlogged)) => drop(runtime.spawn(async move {
                let (mut lacking, finding) = *unlogged;
                // The comparison usually asks the verifier, and once is enough.
                if let Some(mut run) = run {
                    run.count().await;
                    lacking.caller = run.caller;
                }
                drop(lacking.caller.payer(&lacking.watched.settings).await);
                lacking.log(finding);
            })),
        }
    }
}

// === impl Lacking ===

impl Lacking {
    pub(super) fn of<B>(
        watched: &Arc<Watched>,
        reason: Reason,
        request: &Request<B>,
        request_id: &RequestId,
        client: Option<IpAddr>,
    ) -> Self {
        let (method, uri) = (request.method().clone(), request.uri().clone());
        let (watched, request_id) = (Arc::clone(watched), request_id.clone());
        let caller = watched.caller_of(request);
        Self { watched, reason, method, uri, request_id, client, caller }
    }

    /// Returns the request with its line for the log, if that must wait for the verifier.
    fn count(self: Box<Self>, is_accepted: bool) -> Option<Box<(Self, Finding<'static>)>> {
        let obstacles = &self.watched.obstacles;
        if self.reason != Reason::KeyMissing {
            obstacles.note_key(self.uri.path());
        }
        if is_accepted {
            let place = obstacles.place(&self.method, self.uri.path());
            obstacles.count(objection(self.reason), place, 0);
        }
        let finding = self.watched.count_lack(self.reason)?;
        if matches!(self.caller, Caller::Unverified(_)) {
            return Some(Box::new((*self, finding)));
        }
        self.log(finding);
        None
    }

    fn log(&self, finding: Finding<'_>) {
        let Self { watched, method, uri, request_id, client, caller, .. } = self;
        let (path, client, caller) = (uri.path(), *client, caller.scope());
        Logged { method, path, request_id, client, caller }.log(watched, finding);
    }
}

// === impl Misread ===

impl Misread {
    /// `is_refused` tells whether protection would refuse the request if it had this path and no query.
    pub(in crate::gateway) fn of<B>(
        watched: &Arc<Watched>,
        request: &Request<B>,
        is_refused: impl FnOnce(&str) -> bool,
    ) -> Self {
        let place = watched.obstacles.place(request.method(), request.uri().path());
        // Otherwise no file could show that it has the cure.
        let shows_cause = place.as_ref().is_some_and(|it| is_refused(&example_of(&it.path)));
        let objection = if shows_cause { Objection::Spelling } else { Objection::Ambiguous };
        Self { watched: Arc::clone(watched), objection, place }
    }

    pub(in crate::gateway) fn answered(self, status: StatusCode) {
        if is_accepted(status) {
            self.watched.obstacles.count(self.objection, self.place, 0);
        }
    }
}

// === impl PendingResponse ===

impl Tap for PendingResponse {
    fn note(&self, passed: Passed<'_>) {
        self.body.note(passed);
    }
}

impl Drop for PendingResponse {
    fn drop(&mut self) {
        let Some(run) = &mut self.comparison.run else { return };
        let (settings, body) = (&run.watched.settings, &self.body);
        let head = |has_key| settings.response_head(self.status, &self.headers, 1, has_key);
        let (max, bytes) = (settings.max_stored_body, body.take());
        let meaning = |has_key| head(has_key).meaning(bytes.as_deref().ok_or(Overflow::TooLarge));
        run.ending = match meaning(true) {
            _ if run.is_late(body.read_at()) => run.lose_response(),
            _ if body.broke_within(max.max(head(true).bytes_to_read())) => run.lose_response(),
            Meaning::InUse | Meaning::Answered(Disposition::Unknown) => WatchedResult::Unknown,
            Meaning::Answered(Disposition::Release) => WatchedResult::Released,
            Meaning::Answered(Disposition::Store) => {
                run.stored_status = Some(self.status);
                run.is_released_without_key = self.status == StatusCode::FORBIDDEN
                    && meaning(false) == Meaning::Answered(Disposition::Release);
                if body.length() > max { WatchedResult::TooLarge } else { WatchedResult::Stored }
            }
        };
    }
}
