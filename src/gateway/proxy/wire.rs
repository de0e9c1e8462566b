//! The connection to an upstream as hyper sees it, with or without TLS.

use std::{
    fmt, io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::rt::TokioIo;
use oncegate_core::tls::rustls_error;
use rustix::net::RecvFlags;
use rustls::{
    AlertDescription, ClientConfig, ProtocolVersion,
    pki_types::{CertificateDer, ServerName},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf},
    net::TcpStream,
    sync::watch,
};
use tokio_rustls::{TlsConnector, client::TlsStream};

use super::{
    exchange::{Closing, Exchange, Stage, Upload, closed, surplus},
    sessions::Sessions,
    socket::Socket,
};

/// The most bytes of an answer that are read at once.
///
/// hyper doubles its buffer whenever a read fills it, until it has room for the largest head. This
/// is one byte less than a size at which it would do so.
const MAX_READ: u64 = 32 * 1024 - 1;

/// One connection.
///
/// Before it accepts the first byte of a request, it checks that the upstream has neither closed
/// the connection nor sent anything. Then the [`Socket`] opens the request's gate. The check belongs
/// to the read that hyper tries before it takes a request. So after a failure, the request can be
/// sent on another connection.
///
/// A write that fails later is no verdict, because the upstream may have answered before it closed
/// the connection. So the rest of the request is discarded, and the next read decides.
pub(super) struct Wire {
    stream: Stream,
    exchange: Arc<Exchange>,
    certificates: Option<Certificates>,
}

/// Changes when the certificates of the configuration do.
pub(super) type Certificates = watch::Receiver<Arc<ClientConfig>>;

enum Stream {
    Plain(Socket),
    Tls(Box<TlsStream<Socket>>),
}

/// Reads and writes past the runtime, which learns of arrivals only between polls.
struct Now<'a>(&'a Socket);

// === impl Wire ===

impl Wire {
    pub(super) fn new(stream: TcpStream) -> Self {
        let exchange = Arc::<Exchange>::default();
        let socket = Socket::new(stream, Arc::clone(&exchange), false);
        Self { stream: Stream::Plain(socket), exchange, certificates: None }
    }

    /// Makes a TLS handshake with a server that must have a certificate for `name`.
    pub(super) async fn secure(
        stream: TcpStream,
        name: ServerName<'static>,
        mut certificates: Certificates,
        sessions: Option<&Arc<Sessions>>,
    ) -> io::Result<Self> {
        let config = match sessions {
            Some(sessions) => sessions.attach(&certificates.borrow_and_update()),
            None => Arc::clone(&certificates.borrow_and_update()),
        };
        let exchange = Arc::<Exchange>::default();
        let socket = Socket::new(stream, Arc::clone(&exchange), true);
        // With a bad certificate, the handshake fails for each request. That must not use up the ports.
        exchange.set_closing(Closing::FreeingPort);
        let stream = TlsConnector::from(config).connect(name, socket).await?;
        exchange.set_closing(Closing::Normal);
        let stream = Stream::Tls(Box::new(stream));
        Ok(Self { stream, exchange, certificates: Some(certificates) })
    }

    pub(super) fn exchange(&self) -> &Arc<Exchange> {
        &self.exchange
    }

    /// The version of TLS and the server's certificate chain.
    pub(super) fn server(&self) -> Option<(&'static str, &[CertificateDer<'static>])> {
        let Stream::Tls(stream) = &self.stream else { return None };
        let (_, session) = stream.get_ref();
        let is_latest = session.protocol_version() == Some(ProtocolVersion::TLSv1_3);
        let version = if is_latest { "TLS 1.3" } else { "TLS 1.2" };
        Some((version, session.peer_certificates().unwrap_or_default()))
    }

    /// The certificates that the connection was opened with, if it uses TLS.
    pub(super) fn certificates(&self) -> Option<Certificates> {
        self.certificates.clone()
    }

    /// Lets this thread's runtime watch the socket.
    pub(super) async fn move_here(&mut self) -> io::Result<()> {
        match &mut self.stream {
            Stream::Plain(socket) => socket.move_here().await,
            Stream::Tls(stream) => stream.get_mut().0.move_here().await,
        }
    }

    /// Fails if the upstream has closed the connection or sent data, and so can't be sent a request.
    fn ensure_quiet(&mut self) -> io::Result<()> {
        match &mut self.stream {
            Stream::Plain(socket) => socket.ensure_quiet()?,
            Stream::Tls(stream) => {
                if let Err(error) = ensure_quiet(stream) {
                    if is_refusal(stream, &error) {
                        self.exchange.refused();
                    }
                    return Err(error);
                }
            }
        }
        self.exchange.checked();
        Ok(())
    }

    /// Flushes TLS, and then the kernel. hyper calls this only after it has written all that it has.
    fn poll_sent(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
        match &self.stream {
            Stream::Plain(socket) => socket.poll_sent(cx),
            Stream::Tls(stream) => stream.get_ref().0.poll_sent(cx),
        }
    }

    fn poll_write_with(
        &mut self,
        length: usize,
        write: impl FnOnce(Pin<&mut Stream>) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        if matches!(self.stream, Stream::Tls(_)) {
            let stage = self.exchange.stage();
            if stage == Stage::Unsent {
                self.ensure_quiet()?;
            }
            if matches!(stage, Stage::Unsent | Stage::Checked) {
                self.exchange.entered_tls();
            }
        }
        match write(Pin::new(&mut self.stream)) {
            Poll::Ready(Err(_)) if self.exchange.write_failed() => Poll::Ready(Ok(length)),
            written @ (Poll::Ready(_) | Poll::Pending) => written,
        }
    }
}

/// Fails if the upstream has closed the connection or sent data. Session tickets are not data.
fn ensure_quiet(stream: &mut TlsStream<Socket>) -> io::Result<()> {
    let (socket, session) = stream.get_mut();
    loop {
        let state = session.process_new_packets().map_err(io::Error::other)?;
        if state.plaintext_bytes_to_read() > 0 {
            return Err(surplus());
        }
        if state.peer_has_closed() {
            return Err(closed());
        }
        match session.read_tls(&mut Now(socket)) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
            Err(error) => return Err(error),
            Ok(0) => return Err(closed()),
            Ok(_) => {}
        }
    }
}

/// Whether the first thing that a server says after the handshake is that it does not accept the
/// gateway's certificate.
///
/// In TLS 1.3 the server checks it after the gateway may have sent a request, and reads nothing of
/// the request if it fails. A server that has sent a session ticket has accepted the certificate.
fn is_refusal(stream: &TlsStream<Socket>, error: &io::Error) -> bool {
    use AlertDescription as Alert;
    let (_, session) = stream.get_ref();
    let Some(rustls::Error::AlertReceived(alert)) = rustls_error(error) else { return false };
    let is_about_certificate = matches!(
        alert,
        Alert::BadCertificate
            | Alert::UnsupportedCertificate
            | Alert::CertificateRevoked
            | Alert::CertificateExpired
            | Alert::CertificateUnknown
            | Alert::UnknownCA
            | Alert::CertificateRequired
    );
    is_about_certificate
        && session.protocol_version() == Some(ProtocolVersion::TLSv1_3)
        && session.tls13_tickets_received() == 0
}

// === impl Stream ===

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_read(cx, buffer),
            Self::Tls(stream) => Pin::new(stream).poll_read(cx, buffer),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
            Self::Tls(stream) => Pin::new(stream).poll_write(cx, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
            Self::Tls(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            Self::Plain(stream) => stream.is_write_vectored(),
            Self::Tls(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_flush(cx),
            Self::Tls(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}

// === impl Now ===

impl io::Read for Now<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read_now(buffer, RecvFlags::empty())
    }
}

impl io::Write for Now<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.stream().try_write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

// === impl Wire ===

impl Read for Wire {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        let mut stream = (&mut self.stream).take(MAX_READ);
        let read = Pin::new(&mut TokioIo::new(&mut stream)).poll_read(cx, buffer);
        let has_bytes = stream.limit() < MAX_READ;
        // hyper doesn't flush after the end of the connection, but the upstream may have read everything.
        if read.is_ready() && !has_bytes && self.exchange.upload() == Upload::Queued {
            drop(self.poll_sent(cx));
        }
        match &read {
            Poll::Ready(Ok(())) => self.exchange.read(has_bytes)?,
            Poll::Ready(Err(error)) => {
                self.exchange.read_failed(error);
                if let Stream::Tls(stream) = &self.stream
                    && is_refusal(stream, error)
                {
                    self.exchange.refused();
                }
            }
            Poll::Pending if self.exchange.stage() == Stage::Unsent => self.ensure_quiet()?,
            Poll::Pending => {}
        }
        read
    }
}

impl Write for Wire {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_with(bytes.len(), |stream| stream.poll_write(cx, bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        // The system call for one piece takes less time than that for a list.
        if let [piece] = slices {
            return self.poll_write(cx, piece);
        }
        let length = slices.iter().map(|slice| slice.len()).sum();
        self.poll_write_with(length, |stream| stream.poll_write_vectored(cx, slices))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.poll_sent(cx) {
            Poll::Ready(Err(_)) if self.exchange.write_failed() => Poll::Ready(Ok(())),
            flushed @ (Poll::Ready(_) | Poll::Pending) => flushed,
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl Drop for Wire {
    fn drop(&mut self) {
        // An aborted call must not end like a complete one.
        if let Stream::Tls(stream) = &mut self.stream
            && self.exchange.stage() == Stage::Idle
            && self.exchange.upload() != Upload::Cut
        {
            let (socket, session) = stream.get_mut();
            session.send_close_notify();
            // Servers also accept a connection that ends without it.
            session.write_tls(&mut Now(socket)).ok();
        }
    }
}

impl fmt::Debug for Wire {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Wire").field("exchange", &self.exchange).finish_non_exhaustive()
    }
}
