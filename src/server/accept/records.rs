//! Notices when only a part of a TLS record has arrived. rustls keeps such a part to itself.

use std::{
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll, ready},
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

/// A record begins with its type, a version of two bytes, and a length of two (RFC 8446 section 5.1).
const HEADER: u8 = 5;

/// The socket below TLS.
#[derive(Debug)]
pub(in crate::server) struct Records {
    pub(super) socket: TcpStream,
    position: Position,
}

/// How much of the current record has been read.
#[derive(Debug, Default)]
struct Position {
    /// Bytes of the header. Zero between two records.
    header: u8,
    /// The last two bytes of the header so far. After the header, the bytes that are still missing.
    length: u16,
}

// === impl Records ===

impl Records {
    pub(super) fn new(socket: TcpStream) -> Self {
        Self { socket, position: Position::default() }
    }

    pub(super) fn is_inside(&self) -> bool {
        self.position.header > 0
    }
}

impl AsyncRead for Records {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.socket).poll_read(cx, buffer))?;
        self.position.advance(&buffer.filled()[before..]);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Records {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}

// === impl Position ===

impl Position {
    fn advance(&mut self, mut bytes: &[u8]) {
        while let Some((&byte, rest)) = bytes.split_first() {
            if self.header < HEADER {
                self.header += 1;
                self.length = (self.length << 8) | u16::from(byte);
                bytes = rest;
            } else {
                let skipped = self.length.min(u16::try_from(bytes.len()).unwrap_or(u16::MAX));
                self.length -= skipped;
                bytes = &bytes[usize::from(skipped)..];
            }
            if self.header == HEADER && self.length == 0 {
                self.header = 0;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ends_of_records_are_found_however_the_bytes_are_split() {
        let bytes =
            [&[23, 3, 3, 1, 2][..], &[9; 258], &[23, 3, 3, 0, 0, 23, 3, 3, 0, 1, 9]].concat();
        for end in 0..=bytes.len() {
            for size in [1, 3, 1000] {
                let mut position = Position::default();
                bytes[..end].chunks(size).for_each(|part| position.advance(part));
                assert_eq!(position.header == 0, [0, 263, 268, 274].contains(&end), "{end}");
            }
        }
    }
}
