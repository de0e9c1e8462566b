//! The socket of a connection: opens the gate before the first byte of a request, and records
//! whether that byte and the last one were sent.

use std::{
    io,
    os::fd::AsFd,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use oncegate_ledger::{Gate, Lapsed};
use rustix::{
    io::Errno,
    net::{RecvFlags, recv},
};
use socket2::SockRef;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

use super::{
    exchange::{Closing, Exchange, Stage, Upload, closed, surplus},
    send_queue,
};

/// A request of this many bytes fits into TCP's first window, so the kernel sends it at once.
const FIRST_WINDOW: u64 = 8 * 1024;

/// The lowest layer of a connection, below TLS.
///
/// TLS can report an error after a part of the request has left, so only the socket knows whether
/// something was sent.
pub(super) struct Socket {
    stream: TcpStream,
    exchange: Arc<Exchange>,
    /// Whether TLS runs over this socket. TLS also writes bytes of its own, such as the handshake, and those
    /// must not count as the first byte of a request.
    is_below_tls: bool,
    /// Whether closing the socket discards the bytes that the kernel has not sent.
    has_zero_linger: bool,
    /// Whether it has the options for more than one small write.
    is_tuned: bool,
}

// === impl Socket ===

impl Socket {
    pub(super) fn new(stream: TcpStream, exchange: Arc<Exchange>, is_below_tls: bool) -> Self {
        Self { stream, exchange, is_below_tls, has_zero_linger: false, is_tuned: false }
    }

    pub(super) fn stream(&self) -> &TcpStream {
        &self.stream
    }

    /// Registers the socket with this thread's runtime, in place of the runtime that has polled it so far. It
    /// registers a copy of the file descriptor, so that the old registration still works if that fails.
    pub(super) async fn move_here(&mut self) -> io::Result<()> {
        let copy = self.stream.as_fd().try_clone_to_owned()?;
        self.stream = TcpStream::from_std(copy.into())?;
        // The runtime doesn't know yet that the newly registered socket is writable. Without this wait, the first
        // write would be pending after hyper has already taken the request. If the upstream then closed the
        // connection, hyper would not hand the request back, so it could not be sent on another connection.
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

    /// Waits until the last byte of the request has left the kernel, and records that. Call this only after
    /// hyper and TLS have written all their bytes to this socket.
    pub(super) fn poll_sent(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut inner = self.exchange.lock();
        if inner.stage == Stage::Sent && matches!(inner.upload, Upload::Buffered | Upload::Queued) {
            if inner.sent() > FIRST_WINDOW {
                inner.upload = Upload::Queued;
                ready!(send_queue::poll_empty(&self.stream, cx))?;
            }
            (inner.upload, inner.still_sends) = (Upload::Sent, None);
        }
        Poll::Ready(Ok(()))
    }

    /// Runs `write`, which has `length` bytes, if the request may be sent, and records what it wrote.
    fn guarded(
        &mut self,
        length: usize,
        write: impl FnOnce(Pin<&mut TcpStream>) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let mut inner = self.exchange.lock();
        if !self.is_tuned && !leaves_at_once(inner.written, length) {
            // Both only fail if the connection has ended, which the write reports.
            self.stream.set_nodelay(true).ok();
            send_queue::limit(&self.stream);
            self.is_tuned = true;
        }
        if inner.gate.as_ref().is_some_and(|gate| !gate.may_write()) {
            return Poll::Ready(Err(io::Error::other(Lapsed)));
        }
        if inner.upload == Upload::Cut {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let is_first = matches!(inner.stage, Stage::Unsent | Stage::Checked)
            && (inner.is_in_tls || !self.is_below_tls);
        if is_first {
            if inner.gate.is_some() && !self.has_zero_linger {
                // With a linger time of zero, closing the socket discards the unsent bytes. Otherwise the
                // kernel would still deliver a request after its call was aborted. The option is set now and
                // not in `drop`, because a killed process never runs `drop`.
                self.stream.set_zero_linger()?;
                self.has_zero_linger = true;
            }
            if !self.is_below_tls && inner.stage == Stage::Unsent {
                self.ensure_quiet()?;
            }
        } else if inner.stage == Stage::Lapsed {
            return Poll::Ready(Err(io::Error::other(Lapsed)));
        }
        if is_first
            && let Some(gate) = &inner.gate
            && let Err(lapsed) = gate.open()
        {
            inner.stage = Stage::Lapsed;
            return Poll::Ready(Err(io::Error::other(lapsed)));
        }
        // A write that fails or is pending has sent nothing, so only a write of at least one byte moves the stage
        // on to `Held` or `Sent`.
        let written = write(Pin::new(&mut self.stream));
        if inner.stage == Stage::Checked {
            // `Checked` means that the connection was open and quiet a moment ago. If this write sent nothing,
            // the next one may come much later, so the check no longer counts.
            inner.stage = Stage::Unsent;
        }
        if let Poll::Ready(Ok(count @ 1..)) = written {
            debug_assert!(
                !is_first || inner.gate.as_ref().is_none_or(Gate::is_passed),
                "a request has left, but its gate says that nothing was sent"
            );
            inner.written = inner.written.saturating_add(u64::try_from(count).unwrap_or(u64::MAX));
            inner.is_last |= inner.is_answered;
            if is_first {
                inner.stage = if inner.holds_body { Stage::Held } else { Stage::Sent };
            }
            if let Some(waiting) = inner.waiting.take() {
                waiting.wake();
            }
        }
        written
    }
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
        self.guarded(bytes.len(), |stream| stream.poll_write(cx, bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let length = slices.iter().map(|slice| slice.len()).sum();
        self.guarded(length, |stream| stream.poll_write_vectored(cx, slices))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The proxy sets `FreeingPort` on each connection that it opens to forward requests, and clears it only if
        // the connection switches protocols. With it, `drop` resets the connection, and no FIN may come first.
        if self.exchange.lock().closing == Closing::FreeingPort {
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        let mut inner = self.exchange.lock();
        inner.still_sends = None;
        // An aborted request ends with a TCP reset. A reset discards the unsent bytes, and unlike a normal
        // close, no server mistakes it for the end of the body.
        let is_aborted = inner.upload == Upload::Cut
            || inner.stage.has_begun() && (inner.gate.is_some() || inner.upload != Upload::Sent);
        let resets = is_aborted || inner.closing == Closing::FreeingPort;
        if resets != self.has_zero_linger {
            // This only fails if the connection has ended already.
            drop(SockRef::from(&self.stream).set_linger(resets.then_some(Duration::ZERO)));
        }
        let Some(gate) = &inner.gate else { return };
        match inner.stage {
            Stage::Idle | Stage::Held | Stage::Sent => {}
            Stage::Unsent | Stage::Checked | Stage::Declined | Stage::Lapsed | Stage::Refused => {
                gate.nothing_written();
            }
        }
    }
}

/// Whether the kernel sends `length` bytes after `written` ones at once, without any option. Most payments need
/// no other write on their connection.
///
/// Linux delays a small packet only while an earlier small one is unacknowledged. Other systems also delay
/// it after a full one.
fn leaves_at_once(written: u64, length: usize) -> bool {
    cfg!(target_os = "linux") && written == 0 && length as u64 <= FIRST_WINDOW
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    use super::*;

    #[tokio::test]
    async fn a_shut_gate_stops_the_rest_of_a_request_and_of_its_resend_but_not_the_response() {
        let first = Gate::new(None);
        for (attempt, gate) in [(first.clone(), first.another()), {
            let it = Gate::new(None);
            (it.clone(), it)
        }] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let (mut server, _) = listener.accept().await.unwrap();
            let exchange = Arc::new(Exchange::default());
            let mut socket = Socket::new(stream, Arc::clone(&exchange), false);
            exchange.begin(Some(gate), false);
            socket.write_all(b"head").await.unwrap();

            assert!(attempt.shut());

            socket.write_all(b"body").await.unwrap_err();
            server.write_all(b"r").await.unwrap();
            assert_eq!((socket.read_u8().await.unwrap(), exchange.sent()), (b'r', 4));
        }
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn only_one_small_write_goes_without_the_options_that_prevent_delays() {
        for (lengths, is_tuned) in [(&[8192][..], false), (&[8193], true), (&[1, 1], true)] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let exchange = Arc::new(Exchange::default());
            let mut socket = Socket::new(stream, Arc::clone(&exchange), false);
            exchange.begin(None, false);

            for length in lengths {
                socket.write_all(&vec![0; *length]).await.unwrap();
            }

            let has_limit = SockRef::from(&socket.stream).tcp_notsent_lowat().unwrap() > 0;
            let options = (socket.stream.nodelay().unwrap(), has_limit);
            assert_eq!(options, (is_tuned, is_tuned), "{lengths:?}");
        }
    }

    #[tokio::test]
    async fn a_call_without_a_key_is_not_reset_after_a_keyed_one() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        let exchange = Arc::new(Exchange::default());
        let mut socket = Socket::new(stream, Arc::clone(&exchange), false);
        for gate in [Some(Gate::new(None)), None] {
            exchange.begin(gate, false);
            socket.write_all(b"x").await.unwrap();
            std::future::poll_fn(|cx| socket.poll_sent(cx)).await.unwrap();
        }

        drop(socket);

        assert_eq!(server.read_to_end(&mut Vec::new()).await.unwrap(), 2);
    }
}
