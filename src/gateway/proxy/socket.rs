//! The socket of a connection: opens the gate before the first byte of a request, and records
//! whether that byte was sent.

use std::{
    fmt, io,
    os::fd::AsFd,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Waker},
};

use rustix::{
    io::Errno,
    net::{RecvFlags, recv},
};
use socket2::SockRef;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

use crate::ledger::{Gate, Lapsed};

/// How many bytes of a request's body may wait in memory until the upstream accepts them.
const MAX_UNSENT: u64 = 32 * 1024;

/// The lowest layer of a connection, below TLS.
///
/// TLS can report an error after a part of the request has left, so only the socket knows whether
/// something was sent.
pub(super) struct Socket {
    stream: TcpStream,
    exchange: Arc<Exchange>,
    /// What TLS writes for itself belongs to no request.
    is_below_tls: bool,
    /// Whether closing the socket discards the bytes that the kernel has not sent.
    has_zero_linger: bool,
}

/// The request on the wire, shared by all layers of a connection.
#[derive(Default)]
pub(super) struct Exchange(Mutex<Inner>);

#[derive(Default)]
struct Inner {
    stage: Stage,
    gate: Option<Gate>,
    /// Whether TLS has bytes of the request. Always false without TLS.
    is_in_tls: bool,
    /// Whether a part of the answer has arrived.
    is_answered: bool,
    /// Whether the answer began before the request was complete, or a write has failed.
    is_last: bool,
    /// All bytes written on this connection.
    written: u64,
    /// The value of `written` when the request began.
    written_before: u64,
    /// How often a read of data succeeded.
    reads: u64,
    /// Woken after each write, for which the request's body waits.
    waiting: Option<Waker>,
}

/// What has been sent of the current request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Stage {
    /// There is no request.
    #[default]
    Idle,
    /// Nothing yet.
    Unsent,
    /// Nothing yet. The upstream had neither closed the connection nor sent anything a moment ago.
    Checked,
    /// Nothing, and nothing will be: the lease has expired.
    Lapsed,
    /// At least one byte.
    Sent,
    /// The upstream has refused the gateway's certificate, so it has not read the request.
    Refused,
}

// === impl Socket ===

impl Socket {
    pub(super) fn new(stream: TcpStream, exchange: Arc<Exchange>, is_below_tls: bool) -> Self {
        Self { stream, exchange, is_below_tls, has_zero_linger: false }
    }

    pub(super) fn stream(&self) -> &TcpStream {
        &self.stream
    }

    /// Lets this thread's runtime watch the socket.
    pub(super) async fn move_here(&mut self) -> io::Result<()> {
        let copy = self.stream.as_fd().try_clone_to_owned()?;
        self.stream = TcpStream::from_std(copy.into())?;
        // Otherwise the first write would have to wait, after hyper has taken the request.
        self.stream.writable().await
    }

    /// Reads what has arrived, or fails with `WouldBlock`.
    ///
    /// The runtime learns of arrivals only between polls, so this asks the kernel.
    pub(super) fn read_now(&self, buffer: &mut [u8], flags: RecvFlags) -> io::Result<usize> {
        loop {
            match recv(&self.stream, &mut *buffer, flags | RecvFlags::DONTWAIT) {
                Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
                Ok((_, length)) => return Ok(length),
            }
        }
    }

    /// Fails if the upstream has closed the connection or sent anything. Reads nothing.
    pub(super) fn ensure_quiet(&self) -> io::Result<()> {
        match self.read_now(&mut [0], RecvFlags::PEEK) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
            Err(error) => Err(error),
            Ok(0) => Err(closed()),
            Ok(_) => Err(surplus()),
        }
    }

    /// Runs `write` if the request may be sent, and records what it wrote.
    fn guarded(
        &mut self,
        write: impl FnOnce(Pin<&mut TcpStream>) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let mut inner = self.exchange.lock();
        let is_first = matches!(inner.stage, Stage::Unsent | Stage::Checked)
            && (inner.is_in_tls || !self.is_below_tls);
        if is_first {
            if inner.gate.is_some() && !self.has_zero_linger {
                // Otherwise the kernel would still deliver a request after its call was aborted.
                // This can't wait for `drop`, which a killed process never runs.
                self.stream.set_zero_linger()?;
                self.has_zero_linger = true;
            }
            if !self.is_below_tls && inner.stage == Stage::Unsent {
                self.ensure_quiet()?;
            }
            if let Some(gate) = &inner.gate
                && let Err(lapsed) = gate.open()
            {
                inner.stage = Stage::Lapsed;
                return Poll::Ready(Err(io::Error::other(lapsed)));
            }
        } else if inner.stage == Stage::Lapsed {
            return Poll::Ready(Err(io::Error::other(Lapsed)));
        }
        // A write that fails or is pending has sent nothing, so the stage stays the same.
        let written = write(Pin::new(&mut self.stream));
        if inner.stage == Stage::Checked {
            // If nothing was written, the next try may come much later.
            inner.stage = Stage::Unsent;
        }
        if let Poll::Ready(Ok(count @ 1..)) = written {
            inner.written = inner.written.saturating_add(u64::try_from(count).unwrap_or(u64::MAX));
            inner.is_last |= inner.is_answered;
            if is_first {
                inner.stage = Stage::Sent;
            }
            if let Some(waiting) = inner.waiting.take() {
                waiting.wake();
            }
        }
        written
    }
}

/// The error of a connection that ended before the request.
pub(super) fn closed() -> io::Error {
    let text = "the upstream closed the connection before the request";
    io::Error::new(io::ErrorKind::UnexpectedEof, text)
}

/// The error of a connection on which something came before the request.
pub(super) fn surplus() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the upstream sent bytes before the request")
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.guarded(|stream| stream.poll_write(cx, bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.guarded(|stream| stream.poll_write_vectored(cx, slices))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        let inner = self.exchange.lock();
        if self.has_zero_linger && (inner.stage != Stage::Sent || inner.gate.is_none()) {
            // There is no keyed call to abort, and servers log a reset as an error. This only fails if
            // the socket is closed already.
            drop(SockRef::from(&self.stream).set_linger(None));
        }
        let Some(gate) = &inner.gate else { return };
        match inner.stage {
            Stage::Idle | Stage::Sent => {}
            Stage::Unsent | Stage::Checked | Stage::Lapsed | Stage::Refused => {
                gate.nothing_written();
            }
        }
    }
}

// === impl Exchange ===

impl Exchange {
    /// Starts a request; `gate` must open right before its first byte.
    pub(super) fn begin(&self, gate: Option<Gate>) {
        let mut inner = self.lock();
        inner.stage = Stage::Unsent;
        inner.gate = gate;
        inner.is_in_tls = false;
        inner.is_answered = false;
        inner.written_before = inner.written;
    }

    /// Ends the exchange: request and answer are complete.
    pub(super) fn finish(&self) {
        let mut inner = self.lock();
        inner.stage = Stage::Idle;
        inner.gate = None;
        inner.waiting = None;
    }

    pub(super) fn stage(&self) -> Stage {
        self.lock().stage
    }

    /// Records that nothing keeps the upstream from getting the request.
    pub(super) fn checked(&self) {
        self.lock().stage = Stage::Checked;
    }

    /// Records that TLS has bytes of the request, and will write them soon.
    pub(super) fn entered_tls(&self) {
        self.lock().is_in_tls = true;
    }

    /// Records a read. Without bytes, the upstream has closed its side.
    ///
    /// Fails if nothing of the current request was sent yet.
    pub(super) fn read(&self, has_bytes: bool) -> io::Result<()> {
        let mut inner = self.lock();
        inner.reads = inner.reads.wrapping_add(1);
        inner.is_answered |= has_bytes && inner.stage == Stage::Sent;
        match inner.stage {
            Stage::Unsent | Stage::Checked if has_bytes => Err(surplus()),
            Stage::Unsent | Stage::Checked => Err(closed()),
            Stage::Idle | Stage::Lapsed | Stage::Sent | Stage::Refused => Ok(()),
        }
    }

    /// Records that a write has failed. Returns whether a part of the request was sent before.
    pub(super) fn write_failed(&self) -> bool {
        let mut inner = self.lock();
        inner.is_last |= inner.stage == Stage::Sent;
        inner.stage == Stage::Sent
    }

    /// Records that the upstream has refused the gateway's certificate. Ignored if it has ever
    /// sent anything else.
    pub(super) fn refused(&self) {
        let mut inner = self.lock();
        if matches!(inner.stage, Stage::Unsent | Stage::Checked | Stage::Sent) && inner.reads == 0 {
            inner.stage = Stage::Refused;
        }
    }

    /// Whether a part of the current request's answer has arrived.
    pub(super) fn is_answered(&self) -> bool {
        self.lock().is_answered
    }

    /// Lets no other request follow on this connection.
    pub(super) fn set_last(&self) {
        self.lock().is_last = true;
    }

    /// How many bytes of the current request were sent.
    pub(super) fn sent(&self) -> u64 {
        let inner = self.lock();
        inner.written.saturating_sub(inner.written_before)
    }

    /// Whether no other request may follow on this connection.
    pub(super) fn is_last(&self) -> bool {
        self.lock().is_last
    }

    pub(super) fn written(&self) -> u64 {
        self.lock().written
    }

    /// A value that changes whenever bytes are read or written.
    pub(super) fn progress(&self) -> (u64, u64) {
        let inner = self.lock();
        (inner.reads, inner.written)
    }

    /// Ready when the connection may read more of the request's body, of which it has `taken` that
    /// many bytes already. It must have sent the first byte of the request and most of the body.
    pub(super) fn poll_room(&self, taken: u64, cx: &mut Context<'_>) -> Poll<()> {
        let mut inner = self.lock();
        let sent = inner.written.saturating_sub(inner.written_before);
        if inner.stage == Stage::Sent && taken.saturating_sub(sent) <= MAX_UNSENT {
            return Poll::Ready(());
        }
        inner.waiting = Some(cx.waker().clone());
        Poll::Pending
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Exchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Exchange").field("stage", &self.stage()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    use super::*;

    #[tokio::test]
    async fn a_call_without_a_key_is_not_reset_after_a_keyed_one() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        let exchange = Arc::new(Exchange::default());
        let mut socket = Socket::new(stream, Arc::clone(&exchange), false);
        for gate in [Some(Gate::new(None)), None] {
            exchange.begin(gate);
            socket.write_all(b"x").await.unwrap();
        }

        drop(socket);

        assert_eq!(server.read_to_end(&mut Vec::new()).await.unwrap(), 2);
    }
}
