//! Finds out what protection would have made of a response, while it streams to the client.

use http::{HeaderMap, Response, StatusCode};
use http_body::Body;
use oncegate_core::domain::NextHop;
use oncegate_ledger::CallerTag;
use oncegate_tower::{
    arbiter::Disposition,
    call::{NotSentByBalancer, UpstreamError},
    idempotency::Meaning,
    message::{Overflow, Passed, Tap},
    watch::Summary,
};
use tokio::time::Instant;

use super::{
    Watched,
    copy::BodyCopy,
    run::{Caller, Run, WatchedResult},
};

/// Compares a forwarded request with earlier ones when dropped, also if its client has left.
pub(in crate::gateway) struct Comparison(Option<Run>);

/// Ends the comparison when dropped. If the client has not read the whole body, rules can't read it.
struct PendingResponse {
    comparison: Comparison,
    status: StatusCode,
    headers: HeaderMap,
    body: BodyCopy,
}

// === impl Comparison ===

impl Comparison {
    pub(super) fn of(run: Run) -> Self {
        Self(Some(run))
    }

    /// `None` if the request names no caller, or if only a verifier can name it.
    pub(in crate::gateway) fn caller(&self) -> Option<CallerTag> {
        match &self.0.as_ref()?.caller {
            Caller::Known(Ok(payer)) => Some(payer.scope.into()),
            Caller::Known(Err(_)) | Caller::Unverified(_) => None,
        }
    }

    /// Returns a tap that must see the body of the response, unless the head decides.
    pub(in crate::gateway) fn answered<B: Body>(
        mut self,
        answer: &Result<Response<B>, UpstreamError>,
    ) -> Option<Box<dyn Tap>> {
        let run = self.0.as_mut()?;
        run.response = answer.as_ref().ok().map(|it| Summary::of(it.status(), it.headers()));
        let is_redirect = |answer: &Response<B>| {
            NextHop::location(&run.subject.method, answer.status(), answer.headers()).is_some()
        };
        run.ending = match answer {
            Ok(_) if run.is_late(Instant::now()) => WatchedResult::Unknown,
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
        if let (Some(run), Ok(runtime)) = (self.0.take(), tokio::runtime::Handle::try_current()) {
            runtime.spawn(run.count());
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
        let Some(run) = &mut self.comparison.0 else { return };
        let (settings, body) = (&run.watched.settings, &self.body);
        let head = |has_key| settings.response_head(self.status, &self.headers, 1, has_key);
        let (max, bytes) = (settings.max_stored_body, body.take());
        let meaning = |has_key| head(has_key).meaning(bytes.as_deref().ok_or(Overflow::TooLarge));
        run.ending = match meaning(true) {
            _ if run.is_late(body.read_at()) => WatchedResult::Unknown,
            _ if body.broke_within(max.max(head(true).bytes_to_read())) => WatchedResult::Unknown,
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
