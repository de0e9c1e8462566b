//! Accepts connections on an address, up to a limit, and drains them at the end.

use std::{
    convert::Infallible,
    future::Future,
    io,
    net::{self, SocketAddr},
    pin::pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use http::{Request, Response};
use http_body::Body;
use oncegate_core::{BoxError, domain::Peer};
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    task::{JoinError, JoinSet},
    time::{Instant, sleep, sleep_until},
};
use tokio_util::sync::CancellationToken;
use tower::Service;

use super::{ClientBody, Drain, Settings, accept::Acceptor, connection::Common, dispatch};
use crate::telemetry;

/// A bound address. It refuses connections until [`listen`](Self::listen).
#[derive(Debug)]
pub struct Bound {
    servers: Vec<Server>,
    local_address: SocketAddr,
    /// How many sockets the servers have. The other servers share them.
    sockets: usize,
    is_listening: bool,
}

/// A listening socket. Its connections wait in the kernel until [`serve`](Self::serve).
#[derive(Debug)]
pub struct Server {
    listener: net::TcpListener,
    local_address: SocketAddr,
    /// One permit per connection, shared by all servers of an address.
    permits: Arc<Semaphore>,
    settings: Settings,
}

/// How the drain went.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Drained {
    /// Whether every connection ended by itself.
    pub finished: bool,
    /// Connections that were closed by force.
    pub open: usize,
}

/// Connections that wait to be accepted; the kernel may allow fewer (`net.core.somaxconn`).
const BACKLOG: i32 = 4096;

/// How long idle connections stay open after another process has taken over. Each answer closes its
/// connection then, so that few are closed while their client sends a request.
const FAREWELL: Duration = Duration::from_secs(1);

/// A pause after a failure to accept, which is usually a lack of file descriptors.
#[derive(Clone, Copy, Debug)]
struct Pause {
    length: Duration,
    until: Instant,
}

/// Whether other sockets of this user may be bound to the same address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sharing {
    Alone,
    Shared,
}

fn bind(address: SocketAddr, sharing: Sharing) -> io::Result<net::TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    // Connections of a former process, still in TIME_WAIT, must not keep the address.
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(sharing == Sharing::Shared)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    Ok(socket.into())
}

/// Fails if a process listens on `address`. Sockets that share an address would otherwise share it
/// with another process of the same user.
fn ensure_free(address: SocketAddr) -> io::Result<()> {
    bind(address, Sharing::Alone).map(drop)
}

/// Waits for a connection and for its permit.
///
/// Cancel safe: a connection without a permit stays in `waiting`.
async fn accept(
    listener: &TcpListener,
    permits: &Arc<Semaphore>,
    pause: &Pause,
    waiting: &mut Option<(TcpStream, Peer)>,
) -> io::Result<(OwnedSemaphorePermit, TcpStream, Peer)> {
    let (stream, peer) = if let Some(connection) = waiting.take() {
        connection
    } else {
        sleep_until(pause.until).await;
        let (stream, peer) = listener.accept().await?;
        // It fails for connections that are closed already, which their first read reports.
        stream.set_nodelay(true).ok();
        (stream, Peer(peer))
    };
    if let Ok(permit) = Arc::clone(permits).try_acquire_owned() {
        return Ok((permit, stream, peer));
    }
    *waiting = Some((stream, peer));
    let permit = Arc::clone(permits).acquire_owned().await.map_err(io::Error::other)?;
    match waiting.take() {
        Some((stream, peer)) => Ok((permit, stream, peer)),
        None => Err(io::ErrorKind::ConnectionAborted.into()),
    }
}

async fn sleep_unless(length: Duration, skip_drain: &CancellationToken) {
    tokio::select! {
        () = sleep(length) => {}
        () = skip_drain.cancelled() => {}
    }
}

/// Cancel safe.
async fn all_ended(connections: &mut JoinSet<()>) {
    while let Some(ended) = connections.join_next().await {
        log_panic(ended);
    }
}

/// A panic ends only its own connection, but it must be logged.
fn log_panic(ended: Result<(), JoinError>) {
    if let Err(error) = ended {
        tracing::error!(error = &error as &dyn std::error::Error, "connection panicked");
    }
}

// === impl Bound ===

impl Bound {
    /// The address with the port that was picked.
    pub fn local_address(&self) -> SocketAddr {
        self.local_address
    }

    /// Copies of its sockets. They stay open until the copies are dropped, too.
    pub fn sockets(&self) -> io::Result<Vec<net::TcpListener>> {
        self.servers.iter().take(self.sockets).map(|server| server.listener.try_clone()).collect()
    }

    /// Starts to listen. Connections wait until they are served.
    pub fn listen(self) -> io::Result<Vec<Server>> {
        if self.is_listening {
            return Ok(self.servers);
        }
        // Another process may have bound it and listened first.
        ensure_free(self.local_address)?;
        for server in &self.servers {
            SockRef::from(&server.listener).listen(BACKLOG)?;
        }
        Ok(self.servers)
    }
}

// === impl Server ===

impl Server {
    /// Binds the address `count` times, at least once. The kernel spreads new connections over the
    /// servers, and each may run on a runtime of its own.
    pub fn bind(settings: &Settings, count: usize) -> io::Result<Bound> {
        ensure_free(settings.address)?;
        let first = bind(settings.address, Sharing::Shared)?;
        let address = first.local_addr()?;
        let others = (1..count).map(|_| bind(address, Sharing::Shared));
        let listeners = std::iter::once(Ok(first)).chain(others).collect::<io::Result<_>>()?;
        Self::of(settings, listeners, false)
    }

    /// Serves `listeners` that another process has opened, with at least `count` servers. The address
    /// in `settings` doesn't count.
    pub fn adopt(
        settings: &Settings,
        mut listeners: Vec<net::TcpListener>,
        count: usize,
    ) -> io::Result<Bound> {
        let sockets = listeners.len();
        for index in sockets..count {
            listeners.push(listeners[index - sockets].try_clone()?);
        }
        for listener in &listeners {
            listener.set_nonblocking(true)?;
        }
        Ok(Bound { sockets, ..Self::of(settings, listeners, true)? })
    }

    fn of(
        settings: &Settings,
        listeners: Vec<net::TcpListener>,
        is_listening: bool,
    ) -> io::Result<Bound> {
        let first = listeners.first().ok_or(io::ErrorKind::InvalidInput)?;
        let (local_address, sockets) = (first.local_addr()?, listeners.len());
        let permits = Arc::new(Semaphore::new(settings.limits.max_connections));
        let servers = listeners.into_iter().map(|listener| {
            let (permits, settings) = (Arc::clone(&permits), settings.clone());
            Self { listener, local_address, permits, settings }
        });
        Ok(Bound { servers: servers.collect(), local_address, sockets, is_listening })
    }

    /// Serves connections until `shutdown` resolves, then drains.
    ///
    /// Each request goes to the latest of `services`. After a reload, requests in flight finish on
    /// the service where they began.
    ///
    /// The drain: for [`Drain::delay`] everything goes on as before. Then the listener and idle
    /// connections close, and the others close after their answer. Connections that are still open
    /// after [`Drain::timeout`] and [`Drain::abort_grace`] are closed by force. Cancelling
    /// `skip_drain` skips to the grace period.
    ///
    /// If [`Settings::replaced`] is cancelled, another process accepts the connections, so there is no
    /// delay. Idle connections then get [`FAREWELL`] to send another request.
    ///
    /// Dropping the future closes everything at once.
    pub async fn serve<S, B>(
        self,
        services: watch::Receiver<S>,
        shutdown: impl Future<Output = ()>,
        skip_drain: CancellationToken,
    ) -> Drained
    where
        S: Service<Request<ClientBody>, Response = Response<B>, Error = Infallible, Future: Send>,
        S: Clone + Send + Sync + 'static,
        B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    {
        let Self { listener, local_address, permits, settings } = self;
        let listener = match TcpListener::from_std(listener) {
            Ok(listener) => listener,
            Err(error) => {
                tracing::error!(%local_address, %error, "could not use the listening socket");
                return Drained { finished: true, open: 0 };
            }
        };
        let drain = settings.drain.clone();
        let replaced = settings.replaced.clone();
        let counts_clients = settings.counts_clients;
        let common = Arc::new(Common::new(settings));
        let acceptor = Arc::new(Acceptor::new(Arc::clone(&common)));
        let mut connections = JoinSet::new();
        let mut pause = Pause::default();
        let mut waiting = None;
        let mut stop = pin!(async {
            let stopped = async {
                shutdown.await;
                let delay = drain.borrow().delay;
                sleep_unless(delay, &skip_drain).await;
            };
            replaced.run_until_cancelled(stopped).await;
        });

        loop {
            let accepted = tokio::select! {
                biased;
                () = &mut stop => break,
                Some(ended) = connections.join_next() => {
                    log_panic(ended);
                    continue;
                }
                accepted = accept(&listener, &permits, &pause, &mut waiting) => accepted,
            };
            match accepted {
                Ok((permit, stream, peer)) => {
                    pause = Pause::default();
                    let (acceptor, services) = (Arc::clone(&acceptor), services.clone());
                    connections.spawn(async move {
                        let _permit = permit;
                        let _counted = counts_clients.then(telemetry::connection_opened);
                        if let Some((stream, client)) = acceptor.prepare(stream, peer).await {
                            dispatch::serve(stream, client, services, acceptor.common()).await;
                        }
                    });
                }
                Err(error) => {
                    telemetry::accept_failed();
                    tracing::warn!(%local_address, %error, "could not accept a connection");
                    // The client gave up this connection while it waited; the next one may work.
                    if error.kind() != io::ErrorKind::ConnectionAborted {
                        pause = pause.longer();
                    }
                }
            }
        }

        drop((listener, waiting));
        if replaced.is_cancelled() {
            common.is_replaced.store(true, Ordering::Relaxed);
            tokio::select! {
                () = all_ended(&mut connections) => {}
                () = sleep_unless(FAREWELL, &skip_drain) => {}
            }
        }
        common.drain.cancel();
        let Drain { timeout, abort_grace, .. } = *drain.borrow();
        let time_limit = async {
            sleep_unless(timeout, &skip_drain).await;
            sleep(abort_grace).await;
        };
        let finished = tokio::select! {
            biased;
            () = all_ended(&mut connections) => true,
            () = time_limit => false,
        };
        let open = connections.len();
        connections.shutdown().await;
        Drained { finished, open }
    }
}

// === impl Pause ===

impl Pause {
    const FIRST: Duration = Duration::from_millis(10);
    const MAX: Duration = Duration::from_secs(1);

    /// Twice as long as this one, from now on.
    fn longer(self) -> Self {
        let length = (self.length * 2).clamp(Self::FIRST, Self::MAX);
        Self { length, until: Instant::now() + length }
    }
}

impl Default for Pause {
    fn default() -> Self {
        Self { length: Duration::ZERO, until: Instant::now() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn pauses_grow_to_a_second_while_nothing_can_be_accepted() {
        let mut pause = Pause::default();
        assert_eq!(pause.until, Instant::now());
        let lengths = [10, 20, 40, 80, 160, 320, 640, 1000, 1000];
        for length in lengths.map(Duration::from_millis) {
            pause = pause.longer();
            assert_eq!(pause.until, Instant::now() + length);
        }
    }
}
