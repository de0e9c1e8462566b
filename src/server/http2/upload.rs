//! The body of a request, which can outlast its response.
//!
//! If the body were dropped before its end, `h2` would reset the stream with `NO_ERROR`. RFC 9113 allows
//! that, but some clients then hang or drop the response.

use std::{
    convert::Infallible,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use oncegate_core::BoxError;
use tokio::{runtime::Handle, sync::oneshot};

use super::activity::{Activity, Outlasting};
use crate::server::rest::Rest;

/// The most bodies of one connection that are discarded at once. The streams of others are reset.
const MAX_DISCARDED: usize = 10;

/// Dropping it signals to an [`Upload`] that its response has ended.
pub(super) type Responding = oneshot::Sender<Infallible>;

/// The body of a request. Dropping it before its end discards the rest.
#[derive(Debug)]
pub(in crate::server) struct Upload(Option<Box<Open>>);

/// A body that has neither ended nor failed.
#[derive(Debug)]
struct Open {
    incoming: Incoming,
    activity: Activity,
    linger: Duration,
    responding: oneshot::Receiver<Infallible>,
    /// `Some` once the body outlasts its response or its reader.
    rest: Option<(Rest<'static>, Outlasting)>,
    has_failed: bool,
}

// === impl Upload ===

impl Upload {
    pub(super) fn new(
        incoming: Incoming,
        activity: &Activity,
        linger: Duration,
    ) -> (Self, Option<Responding>) {
        if incoming.is_end_stream() {
            return (Self(None), None);
        }
        let (sender, responding) = oneshot::channel();
        let activity = activity.clone();
        let open = Open { incoming, activity, linger, responding, rest: None, has_failed: false };
        (Self(Some(Box::new(open))), Some(sender))
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        self.0.as_mut().map_or(Poll::Ready(None), |open| Pin::new(open).poll_frame(cx))
    }

    fn is_end_stream(&self) -> bool {
        self.0.as_ref().is_none_or(|open| !open.has_failed && open.incoming.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        self.0.as_ref().map_or(SizeHint::with_exact(0), |open| open.incoming.size_hint())
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        let unread =
            self.0.take().filter(|open| !open.has_failed && !open.incoming.is_end_stream());
        let Some(mut open) = unread else { return };
        open.outlast();
        if open.activity.outlasting() <= MAX_DISCARDED
            && let Ok(runtime) = Handle::try_current()
        {
            // The task also ends with the connection, because the body then fails.
            runtime.spawn(async move { while let Some(Ok(_)) = open.frame().await {} });
        }
    }
}

// === impl Open ===

impl Open {
    fn outlast(&mut self) {
        self.rest.get_or_insert_with(|| {
            (Rest::new(self.activity.until_ending(), self.linger), self.activity.outlast())
        });
    }

    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let polled = Pin::new(&mut self.incoming).poll_frame(cx).map_err(BoxError::from);
        let is_complete = self.incoming.is_end_stream();
        match &polled {
            // Part of a payment must not run, so this doesn't rely on hyper to fail a reset stream.
            Poll::Ready(None) if !is_complete => return failed("the client reset the stream"),
            Poll::Ready(None | Some(Err(_))) => return polled,
            Poll::Ready(Some(Ok(_))) if is_complete => return polled,
            Poll::Ready(Some(Ok(_))) | Poll::Pending => {}
        }
        if self.rest.is_none() && Pin::new(&mut self.responding).poll(cx).is_ready() {
            self.outlast();
        }
        match self.rest.as_mut().map(|(rest, _)| rest.poll_over(polled.is_ready(), cx)) {
            Some(Poll::Ready(())) => failed("the body did not end in time after its response"),
            Some(Poll::Pending) | None => polled,
        }
    }
}

impl Body for Open {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        if self.has_failed {
            return failed("the body has failed");
        }
        let polled = self.poll_next(cx);
        self.has_failed = matches!(polled, Poll::Ready(Some(Err(_))));
        polled
    }
}

fn failed(reason: &'static str) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
    Poll::Ready(Some(Err(reason.into())))
}
