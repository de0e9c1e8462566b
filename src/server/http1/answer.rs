//! The body of an answer, which reports how it ends.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};

use http_body::{Body, Frame, SizeHint};
use oncegate_core::BoxError;
use pin_project_lite::pin_project;

use super::progress::{Phase, Progress};

pin_project! {
    /// A response body that marks the end of the answer when it is dropped.
    ///
    /// It never fails. After an error, hyper would drop what it has not written yet, which can be the whole
    /// response. A client takes that for a stale connection, and repeats its request. So the body stays
    /// pending instead, and the connection ends when hyper has written all that came.
    #[derive(Debug)]
    pub(super) struct Answer<B> {
        // `None` after an error.
        #[pin]
        body: Option<B>,
        // Whether only the end of the connection shows the end of the body.
        ends_by_close: bool,
        end: End,
    }
}

/// Marks the end of the answer when dropped.
#[derive(Debug)]
struct End(Progress);

// === impl Answer ===

impl<B> Answer<B> {
    pub(super) fn new(body: B, ends_by_close: bool, progress: Progress) -> Self {
        Self { body: Some(body), ends_by_close, end: End(progress) }
    }
}

impl<B: Body<Error: Into<BoxError>>> Body for Answer<B> {
    type Data = B::Data;
    type Error = std::convert::Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        let mut me = self.project();
        let Some(body) = me.body.as_mut().as_pin_mut() else { return Poll::Pending };
        let error: BoxError = match ready!(body.poll_frame(cx)).transpose() {
            Ok(frame) => return Poll::Ready(frame.map(Ok)),
            Err(error) => error.into(),
        };
        tracing::debug!(error, "response broke off");
        me.body.set(None);
        me.end.0.answer_ended(if *me.ends_by_close { Phase::Cut } else { Phase::Closing });
        // hyper flushes in each poll, but may have done so already in this one.
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_some_and(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map_or_default(Body::size_hint)
    }
}

// === impl End ===

impl Drop for End {
    fn drop(&mut self) {
        self.0.answer_ended(Phase::Idle);
    }
}
