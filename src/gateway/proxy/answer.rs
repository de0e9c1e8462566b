//! The body of an answer; it drives its connection until the answer is complete.

use std::{
    fmt,
    pin::Pin,
    task::{Context, Poll, Waker, ready},
    time::Duration,
};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use oncegate_tower::call::UpstreamError;
use tokio::time::Instant;

use super::{endpoints::InFlight, link::Link};

/// The body of an upstream's answer.
///
/// Dropping it before its end closes the connection. Nothing follows an error.
pub struct UpstreamBody {
    incoming: Incoming,
    /// `None` after the answer is complete or has failed.
    arriving: Option<Arriving>,
}

/// The connection of an answer that is still arriving.
pub(super) struct Arriving {
    pub(super) link: Box<Link>,
    pub(super) in_flight: InFlight,
    /// The longest pause between two pieces; `None` keeps the deadline of the call.
    pub(super) max_pause: Option<Duration>,
}

// === impl UpstreamBody ===

impl UpstreamBody {
    /// A body that hyper has read to its end.
    pub(super) fn complete(incoming: Incoming) -> Self {
        Self { incoming, arriving: None }
    }

    pub(super) fn arriving(incoming: Incoming, mut arriving: Arriving) -> Self {
        arriving.restart_pause();
        Self { incoming, arriving: Some(arriving) }
    }

    fn poll_next(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, UpstreamError>>> {
        let incoming = Pin::new(&mut self.incoming);
        let Some(arriving) = &mut self.arriving else {
            return incoming.poll_frame(cx).map_err(interrupted);
        };
        // Only the connection can make the body ready, and this function drives the connection.
        let mut unwoken = Context::from_waker(Waker::noop());
        let mut frame = incoming.poll_frame(&mut unwoken);
        if frame.is_pending() {
            arriving.link.drive(cx);
            frame = Pin::new(&mut self.incoming).poll_frame(&mut unwoken);
        }
        match frame {
            Poll::Ready(Some(Ok(frame))) => {
                if frame.is_trailers() || self.incoming.is_end_stream() {
                    self.finish(cx)?;
                } else {
                    arriving.restart_pause();
                }
                Poll::Ready(Some(Ok(frame)))
            }
            Poll::Ready(Some(Err(error))) => Poll::Ready(Some(Err(interrupted(error)))),
            Poll::Ready(None) => {
                self.finish(cx)?;
                Poll::Ready(None)
            }
            Poll::Pending if arriving.link.has_ended() => {
                let error = "the connection ended before the answer was complete".into();
                Poll::Ready(Some(Err(UpstreamError::Interrupted(error))))
            }
            Poll::Pending => {
                ready!(arriving.link.poll_deadline(cx));
                Poll::Ready(Some(Err(UpstreamError::TimedOut)))
            }
        }
    }

    /// Handles the end of the answer: returns the connection to the pool, or closes it if the
    /// request is not complete.
    fn finish(&mut self, cx: &mut Context<'_>) -> Result<(), UpstreamError> {
        let Some(Arriving { mut link, in_flight, .. }) = self.arriving.take() else {
            return Ok(());
        };
        if !link.is_reusable() {
            link.drive(cx);
        }
        if let Some(surplus) = link.surplus() {
            return Err(surplus);
        }
        link.finish();
        if link.is_reusable() {
            in_flight.pool().put(link);
        }
        Ok(())
    }
}

impl Body for UpstreamBody {
    type Data = Bytes;
    type Error = UpstreamError;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, UpstreamError>>> {
        let this = self.get_mut();
        let frame = this.poll_next(cx);
        if matches!(frame, Poll::Ready(Some(Err(_)))) {
            this.arriving = None;
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.arriving.is_none() && self.incoming.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.incoming.size_hint()
    }
}

impl fmt::Debug for UpstreamBody {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UpstreamBody")
            .field("is_complete", &self.arriving.is_none())
            .finish_non_exhaustive()
    }
}

fn interrupted(error: hyper::Error) -> UpstreamError {
    UpstreamError::Interrupted(error.into())
}

// === impl Arriving ===

impl Arriving {
    fn restart_pause(&mut self) {
        if let Some(max_pause) = self.max_pause {
            self.link.set_deadline(Instant::now() + max_pause);
        }
    }
}
