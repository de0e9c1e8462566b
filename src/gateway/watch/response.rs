//! Finds out what protection would have made of a response, while it streams to the client.

use std::{net::IpAddr, sync::Arc};

use http::{HeaderMap, Method, Request, Response, StatusCode, Uri};
use http_body::Body;
use oncegate_core::domain::{NextHop, Scope};
use oncegate_ledger::CallerTag;
use oncegate_tower::{
    arbiter::Disposition,
    call::{NotSentByBalancer, UpstreamError},
    idempotency::Meaning,
    message::{Overflow, Passed, RequestId, Tap},
    watch::Summary,
};
use tokio::time::Instant;

use super::{
    Logged, Missing, Watched,
    copy::BodyCopy,
    run::{Caller, Run, WatchedResult},
};

/// Compares a forwarded request with earlier ones when dropped, also if its client has left.
pub(in crate::gateway) struct Comparison {
    lacking: Option<Box<Lacking>>,
    run: Option<Run>,
}

/// A request whose head lacks its key or its caller. It is counted unless the API responds with 401.
pub(super) struct Lacking {
    watched: Arc<Watched>,
    missing: Missing,
    method: Method,
    uri: Uri,
    request_id: RequestId,
    client: Option<IpAddr>,
    caller: Option<Scope>,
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
        (lacking.is_some() || run.is_some()).then(|| Self { lacking: lacking.map(Box::new), run })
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
        if let Some(lacking) = self.lacking.take().filter(|_| !is_unauthorized) {
            lacking.count();
        }
        let run = self.run.as_mut()?;
        run.response.summary = head.map(|it| Summary::of(it.status(), it.headers()));
        run.response.is_unauthorized = is_unauthorized;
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
        if let Some(lacking) = self.lacking.take() {
            lacking.count();
        }
        if let (Some(run), Ok(runtime)) = (self.run.take(), tokio::runtime::Handle::try_current()) {
            runtime.spawn(run.count());
        }
    }
}

// === impl Lacking ===

impl Lacking {
    pub(super) fn of<B>(
        watched: &Arc<Watched>,
        missing: Missing,
        request: &Request<B>,
        request_id: &RequestId,
        client: Option<IpAddr>,
    ) -> Self {
        let (method, uri) = (request.method().clone(), request.uri().clone());
        let (watched, request_id) = (Arc::clone(watched), request_id.clone());
        let caller = watched.caller_of(request);
        Self { watched, missing, method, uri, request_id, client, caller }
    }

    fn count(&self) {
        let Self { watched, missing, method, uri, request_id, client, caller } = self;
        let (path, client, caller) = (uri.path(), *client, *caller);
        watched.lacks(*missing, &Logged { method, path, request_id, client, caller });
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
