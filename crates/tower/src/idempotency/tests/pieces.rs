//! The body of a response that arrives piece by piece, and can pause or break.

use std::{
    collections::VecDeque,
    pin::Pin,
    task::{Context, Poll},
};

use bytes::Bytes;
use http_body::{Body, Frame};

use crate::call::{StillSends, UpstreamError};

pub(super) struct Pieces(VecDeque<Piece>);

/// What happens next on the connection.
pub(super) enum Piece {
    Data(Bytes),
    /// No bytes have arrived yet.
    Pause,
    /// The last byte of the request leaves.
    EndOfRequest(StillSends),
    Error(UpstreamError),
}

// === impl Pieces ===

impl Pieces {
    pub(super) fn new(pieces: impl IntoIterator<Item = Piece>) -> Self {
        Self(pieces.into_iter().collect())
    }
}

impl Body for Pieces {
    type Data = Bytes;
    type Error = UpstreamError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, UpstreamError>>> {
        while let Some(piece) = self.0.pop_front() {
            match piece {
                Piece::Data(data) => return Poll::Ready(Some(Ok(Frame::data(data)))),
                Piece::Pause => {
                    cx.waker().wake_by_ref();
                    return Poll::Pending;
                }
                Piece::EndOfRequest(still_sends) => drop(still_sends),
                Piece::Error(error) => return Poll::Ready(Some(Err(error))),
            }
        }
        Poll::Ready(None)
    }
}
