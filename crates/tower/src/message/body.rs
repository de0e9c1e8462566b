//! The body of a response, which comes from memory, from the wrapped service, or from both.

use std::{
    fmt,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};

use crate::arbiter::Share;

/// A response body from memory or from the wrapped service.
pub struct ResponseBody<B>(Kind<B>);

enum Kind<B> {
    /// Empty once it was read.
    Whole(Bytes),
    Live {
        /// Read before the body turned out to be too large to store.
        read: [Bytes; 2],
        rest: Pin<Box<B>>,
        /// Given back at the end.
        _in_flight: Option<Arc<Share>>,
        tap: Option<Box<dyn Tap>>,
    },
}

/// Sees a body as it passes, and never holds it up.
pub trait Tap: Send + Sync {
    fn note(&self, passed: Passed<'_>);
}

/// What one read of a body gave.
#[derive(Clone, Copy)]
pub enum Passed<'a> {
    Piece { data: &'a [u8], is_last: bool },
    Error,
}

// === impl Passed ===

impl<'a> Passed<'a> {
    /// Readers may stop after the last piece without asking for the end, so this also asks `body`.
    pub fn of<B: Body>(frame: Option<&'a Result<Frame<Bytes>, B::Error>>, body: &B) -> Self {
        match frame {
            Some(Ok(frame)) => Self::Piece {
                data: frame.data_ref().map_or_default(|data| &data[..]),
                is_last: frame.is_trailers() || body.is_end_stream(),
            },
            Some(Err(_)) => Self::Error,
            None => Self::Piece { data: &[], is_last: true },
        }
    }
}

// === impl ResponseBody ===

impl<B> ResponseBody<B> {
    pub(crate) const fn whole(bytes: Bytes) -> Self {
        Self(Kind::Whole(bytes))
    }

    /// Streams `body` as it comes.
    pub(crate) fn live(body: B) -> Self {
        Self::tapped(body, None)
    }

    /// Streams `body`, and shows it to `tap`.
    pub fn tapped(body: B, tap: Option<Box<dyn Tap>>) -> Self {
        Self(Kind::Live { read: Default::default(), rest: Box::pin(body), _in_flight: None, tap })
    }

    /// Returns what was read already, and then streams the rest. Until its end, the request counts as
    /// in flight, because it uses a connection to the upstream.
    pub(crate) fn resumed(read: [Bytes; 2], rest: B, in_flight: Arc<Share>) -> Self {
        Self(Kind::Live { read, rest: Box::pin(rest), _in_flight: Some(in_flight), tap: None })
    }
}

impl<B: Body<Data = Bytes>> Body for ResponseBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        match &mut self.0 {
            Kind::Whole(bytes) if bytes.is_empty() => Poll::Ready(None),
            Kind::Whole(bytes) => Poll::Ready(Some(Ok(Frame::data(std::mem::take(bytes))))),
            Kind::Live { rest, tap: Some(tap), .. } => {
                let frame = ready!(rest.as_mut().poll_frame(cx));
                tap.note(Passed::of(frame.as_ref(), &**rest));
                Poll::Ready(frame)
            }
            Kind::Live { read, rest, .. } => {
                match read.iter_mut().find(|bytes| !bytes.is_empty()) {
                    Some(bytes) => Poll::Ready(Some(Ok(Frame::data(std::mem::take(bytes))))),
                    None => rest.as_mut().poll_frame(cx),
                }
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        match &self.0 {
            Kind::Whole(bytes) => bytes.is_empty(),
            Kind::Live { read, rest, .. } => {
                read.iter().all(Bytes::is_empty) && rest.is_end_stream()
            }
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.0 {
            Kind::Whole(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Kind::Live { read, rest, .. } => {
                let read: u64 = read.iter().map(|bytes| bytes.len() as u64).sum();
                let mut hint = rest.size_hint();
                // The upper bound first: `set_lower` panics if it ends up above the upper bound.
                if let Some(upper) = hint.upper() {
                    hint.set_upper(upper.saturating_add(read));
                }
                hint.set_lower(hint.lower().saturating_add(read));
                hint
            }
        }
    }
}

impl<B> fmt::Debug for ResponseBody<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Kind::Whole(bytes) => write!(f, "ResponseBody(<{} bytes>)", bytes.len()),
            Kind::Live { .. } => f.write_str("ResponseBody(<stream>)"),
        }
    }
}
