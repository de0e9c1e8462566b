//! What HTTP/1.1 and HTTP/2 need of a connection: its transport, its client and its settings.

use std::{
    future::poll_fn,
    io,
    mem::MaybeUninit,
    pin::Pin,
    sync::atomic::AtomicBool,
    task::{Context, Poll, ready},
    time::Duration,
};

use hyper::server::conn::http1::Builder;
use oncegate_core::{
    domain::{Connection, Peer},
    telemetry::RouteMetrics,
};
use rustix::{
    io::Errno,
    net::{RecvFlags, recv},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf},
    net::TcpStream,
    time::timeout,
};
use tokio_util::sync::CancellationToken;

use super::{
    Settings,
    flaw::FlawLog,
    front::{Front, PROXY_KEEP_ALIVE},
};

/// The stream of bytes below HTTP: a socket, or TLS on a socket.
pub(super) trait Transport: AsyncRead + AsyncWrite + Unpin + Send + 'static {
    /// Makes the connection end with a reset when it is closed.
    fn reset_on_close(&self);

    /// Whether bytes have arrived that no read has returned yet. Doesn't wait.
    fn has_unread(&self) -> bool;

    /// How the client has ended the connection, if it has. Unread bytes don't hide that. Doesn't wait.
    fn hang_up(&self) -> Option<HangUp>;

    /// Tells the client that nothing follows, if the transport can. Doesn't wait.
    fn announce_end(&mut self) {}
}

/// How a client has ended its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HangUp {
    /// It sends nothing more, but may still read.
    Closed,
    Reset,
}

/// The client of a connection that is ready for HTTP.
#[derive(Clone, Debug)]
pub(super) struct Client {
    pub(super) peer: Peer,
    pub(super) protocol: Protocol,
    /// For the extensions of its requests. `None` for plain HTTP.
    pub(super) connection: Option<Connection>,
    /// Cancelled when the connection must end after the request that it is serving, because the
    /// client's certificate may no longer count. `None` without TLS.
    pub(super) distrusted: Option<CancellationToken>,
}

/// What a client speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Http1,
    Http2,
    /// Nothing was negotiated. The first bytes show it.
    Unknown,
}

/// What all connections of a listener share.
#[derive(Debug)]
pub(super) struct Common {
    pub(super) settings: Settings,
    /// `None` for the admin address, and for the servers of other programs.
    pub(super) front: Option<Front>,
    pub(super) flaws: FlawLog,
    /// Counts static responses, which belong to no route.
    pub(super) unmatched: Option<RouteMetrics>,
    /// Cancelled when connections must end after the request that they are serving.
    pub(super) drain: CancellationToken,
    /// Whether the server is about to stop. Then each answer closes its connection.
    pub(super) is_leaving: AtomicBool,
}

/// Bytes of a body that are read or written at once, unless heads may be larger.
const MAX_BUFFER: usize = 64 * 1024;

/// Returns the next byte and leaves it in the socket, or `None` if the connection has ended.
///
/// It asks the kernel, because the runtime learns of new bytes only when it has nothing else to do.
pub(super) fn peek_now(stream: &TcpStream) -> Poll<Option<u8>> {
    let mut next = [0];
    match recv(stream, &mut next, RecvFlags::PEEK | RecvFlags::DONTWAIT) {
        Ok((1.., _)) => Poll::Ready(Some(next[0])),
        Err(Errno::AGAIN) => Poll::Pending,
        Ok(_) | Err(_) => Poll::Ready(None),
    }
}

/// Writes the rest and closes our side, then reads until the client closes its own. Closing a
/// socket with unread bytes would reset the connection, and the client could lose the last answer.
pub(super) async fn close<T>(
    stream: &mut T,
    is_read_closed: bool,
    linger: Duration,
) -> io::Result<()>
where
    T: AsyncRead + AsyncWrite + Unpin,
{
    let closing = async {
        stream.shutdown().await?;
        if is_read_closed { Ok(()) } else { poll_fn(|cx| poll_discard(stream, cx)).await }
    };
    timeout(linger, closing).await.unwrap_or(Ok(()))
}

/// Discards what the client sends. Ready when it has closed its side.
pub(super) fn poll_discard<T: AsyncRead + Unpin>(
    stream: &mut T,
    cx: &mut Context<'_>,
) -> Poll<io::Result<()>> {
    let mut space = [MaybeUninit::uninit(); 16 * 1024];
    // A fast client must not use up the task's budget, because its timers would then never ring.
    for _ in 0..16 {
        let mut discarded = ReadBuf::uninit(&mut space);
        ready!(Pin::new(&mut *stream).poll_read(cx, &mut discarded))?;
        if discarded.filled().is_empty() {
            return Poll::Ready(Ok(()));
        }
    }
    cx.waker().wake_by_ref();
    Poll::Pending
}

// === impl Client ===

impl Client {
    /// Resolves when the connection must end after the request that it is serving.
    pub(super) async fn must_end(&self, common: &Common) {
        match &self.distrusted {
            None => common.drain.cancelled().await,
            Some(distrusted) => {
                tokio::select! {
                    () = common.drain.cancelled() => {}
                    () = distrusted.cancelled() => {}
                }
            }
        }
    }
}

// === impl TcpStream ===

impl Transport for TcpStream {
    fn reset_on_close(&self) {
        // It fails for connections that the client has closed already.
        self.set_zero_linger().ok();
    }

    fn has_unread(&self) -> bool {
        matches!(peek_now(self), Poll::Ready(Some(_)))
    }

    /// Only Linux can look past unread bytes.
    #[cfg(not(target_os = "linux"))]
    fn hang_up(&self) -> Option<HangUp> {
        match recv(self, &mut [0], RecvFlags::PEEK | RecvFlags::DONTWAIT) {
            Ok((0, _)) => Some(HangUp::Closed),
            Ok(_) | Err(Errno::AGAIN | Errno::INTR) => None,
            Err(_) => Some(HangUp::Reset),
        }
    }

    #[cfg(target_os = "linux")]
    fn hang_up(&self) -> Option<HangUp> {
        use rustix::event::{PollFd, PollFlags, Timespec, poll};

        let mut socket = [PollFd::new(self, PollFlags::RDHUP)];
        poll(&mut socket, Some(&Timespec::default())).ok()?;
        match socket[0].revents() {
            events if events.intersects(PollFlags::ERR | PollFlags::HUP) => Some(HangUp::Reset),
            events => events.contains(PollFlags::RDHUP).then_some(HangUp::Closed),
        }
    }
}

// === impl Common ===

impl Common {
    pub(super) fn new(settings: Settings) -> Self {
        Self {
            front: None,
            flaws: FlawLog::default(),
            unmatched: settings.counts_clients.then(RouteMetrics::unmatched),
            settings,
            drain: CancellationToken::new(),
            is_leaving: AtomicBool::new(false),
        }
    }

    /// How a new connection reads requests.
    pub(super) fn http1(&self) -> Builder {
        let max_header_size = self.settings.limits.max_header_size;
        let mut builder = Builder::new();
        builder
            .half_close(true)
            .header_read_timeout(None)
            .max_header_size(max_header_size)
            .max_buf_size(max_header_size.max(MAX_BUFFER))
            .preserve_header_case(
                self.front.as_ref().is_some_and(|front| (front.keeps_spelling)()),
            );
        builder
    }

    /// How long the connection of `client` may be idle between two requests.
    pub(super) fn keep_alive(&self, client: &Client) -> Duration {
        if self.is_proxy(client) { PROXY_KEEP_ALIVE } else { self.settings.keep_alive }
    }

    /// Whether `client` has left for good when it closes its side. An HTTP proxy does that only after its
    /// own client has left. Others may still wait for their response, also behind a TCP load balancer.
    pub(super) fn leaves_by_closing(&self, client: &Client) -> bool {
        self.settings.proxy_protocol.is_none() && self.is_proxy(client)
    }

    fn is_proxy(&self, client: &Client) -> bool {
        let is_named = client.connection.as_ref().is_none_or(|known| !known.is_anonymous);
        is_named && self.front.as_ref().is_some_and(|it| it.proxies.contain(client.peer.0.ip()))
    }
}
