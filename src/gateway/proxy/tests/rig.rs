//! A gateway with one route, in front of an API that a test plays on a raw socket.

use std::{os::fd::OwnedFd, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{HeaderName, Request};
use http_body::Body;
use http_body_util::{BodyExt, Full};
use oncegate_core::{
    BoxError,
    domain::{CallerRule, Clock},
};
use oncegate_embedded::{self as embedded, Embedded};
use oncegate_tower::{
    counts::Tally,
    idempotency::{Mode, Protection, Shared},
    message::{ErrorFormat, headers::TrustedProxies},
    routing::{Matcher, pattern::PathPattern},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpSocket, TcpStream, UnixStream},
    sync::mpsc,
    task::{JoinHandle, spawn_blocking},
};
use tower::ServiceExt;

use super::support::{settings, within};
use crate::gateway::{
    Gateway, Route,
    proxy::{Rewrite, Settings, Upstream, in_memory::InMemory},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Unprotected,
    Watched,
    /// The request passes through the layer, without protection.
    Bypassed,
    Protected,
}

pub(super) const KINDS: [Kind; 4] =
    [Kind::Unprotected, Kind::Watched, Kind::Bypassed, Kind::Protected];

pub(super) struct Rig {
    pub(super) gateway: Gateway,
    pub(super) shared: Shared,
    pub(super) ledger: Arc<Embedded>,
    pub(super) upstream: Arc<Upstream>,
    listener: Listener,
}

enum Listener {
    /// While the sender lives, paused time can't run ahead of the bytes.
    Tcp {
        listener: TcpListener,
        _stops_time: std::sync::mpsc::Sender<()>,
    },
    InMemory(mpsc::UnboundedReceiver<UnixStream>),
}

/// The API's end of a connection.
pub(super) struct Api(pub(super) TcpStream);

pub(super) fn payment<B>(body: B) -> Request<B> {
    let request = Request::post("/").header("host", "api.example.com").header("x-api-key", "a");
    request.header("idempotency-key", "k").body(body).unwrap()
}

pub(super) fn bytes(length: usize) -> Full<Bytes> {
    vec![b'x'; length].into()
}

fn ledger() -> Arc<Embedded> {
    Arc::new(Embedded::open(&embedded::Settings::memory()).unwrap())
}

pub(super) fn gateway(kind: Kind, upstream: &Arc<Upstream>, shared: &Shared) -> Gateway {
    let all = Matcher { host: None, paths: [PathPattern::prefix("/")].into(), methods: None };
    let scope = CallerRule::of_headers([HeaderName::from_static("x-api-key")]);
    let mut protection = Protection::for_tests("charges", scope);
    let plain = |all| Route::forwarding("charges", all, upstream, ErrorFormat::default());
    let route = match kind {
        Kind::Unprotected => plain(all),
        Kind::Watched => {
            let tally = Tally::start(ledger(), &shared.gateway, Clock::system());
            plain(all).simulating(tally, shared.clone(), protection)
        }
        Kind::Bypassed | Kind::Protected => {
            if kind == Kind::Bypassed {
                protection.mode = Mode::Bypass;
            }
            Route::protecting(all, upstream, shared.clone(), protection)
        }
    };
    Gateway::new(vec![route], shared.clone(), TrustedProxies::default())
}

// === impl Rig ===

impl Rig {
    /// The API's socket takes only a few kilobytes that it has not read. Paused time stands still, unless
    /// the test hangs.
    pub(super) fn over_tcp(kind: Kind, change: impl FnOnce(&mut Settings)) -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(4096).unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let mut settings = settings(&[socket.local_addr().unwrap()]);
        // A connection that stays in the pool makes a test fail, instead of ending in time.
        settings.idle_timeout = Duration::from_hours(1);
        change(&mut settings);
        let (stops_time, stopped) = std::sync::mpsc::channel();
        spawn_blocking(move || stopped.recv_timeout(Duration::from_mins(1)));
        let listener =
            Listener::Tcp { listener: socket.listen(8).unwrap(), _stops_time: stops_time };
        Self::new(kind, Upstream::for_tests(settings).unwrap(), listener)
    }

    /// Paused time goes on when nothing else does.
    pub(super) fn in_memory(kind: Kind, change: impl FnOnce(&mut Settings)) -> Self {
        let (server, connections) = InMemory::new();
        let mut settings = settings(&[]);
        change(&mut settings);
        let upstream = Upstream::in_memory(settings, Rewrite::default(), server);
        Self::new(kind, upstream, Listener::InMemory(connections))
    }

    fn new(kind: Kind, upstream: Upstream, listener: Listener) -> Self {
        let ledger = ledger();
        let (upstream, shared) = (Arc::new(upstream), Shared::for_tests(Arc::clone(&ledger) as _));
        Self { gateway: gateway(kind, &upstream, &shared), shared, ledger, upstream, listener }
    }

    /// Sends `request`, and lets the API read its head. The task returns the response's status and body.
    pub(super) async fn send<B>(&mut self, request: Request<B>) -> (JoinHandle<(u16, Bytes)>, Api)
    where
        B: Body<Data = Bytes, Error: Into<BoxError>> + Send + Unpin + 'static,
    {
        let responding = self.gateway.clone().oneshot(request);
        let client = tokio::spawn(async move {
            let (head, body) = responding.await.unwrap().into_parts();
            // Like a server, it doesn't read a body that must be empty.
            if body.size_hint().exact() == Some(0) {
                return (head.status.as_u16(), Bytes::new());
            }
            (head.status.as_u16(), body.collect().await.unwrap().to_bytes())
        });
        (client, self.accept().await)
    }

    /// Accepts a connection, and reads the head of its request.
    pub(super) async fn accept(&mut self) -> Api {
        let mut stream = match &mut self.listener {
            Listener::Tcp { listener, .. } => within(listener.accept()).await.unwrap().0,
            Listener::InMemory(connections) => {
                let stream = within(connections.recv()).await.unwrap().into_std().unwrap();
                TcpStream::from_std(OwnedFd::from(stream).into()).unwrap()
            }
        };
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.unwrap());
        }
        Api(stream)
    }
}

// === impl Api ===

impl Api {
    pub(super) async fn write(&mut self, text: &str) {
        self.0.write_all(text.as_bytes()).await.unwrap();
    }

    /// Reads until the connection ends. Also returns whether it ended without an error.
    pub(super) async fn rest(&mut self) -> (Vec<u8>, bool) {
        let mut rest = Vec::new();
        let is_clean = within(self.0.read_to_end(&mut rest)).await.is_ok();
        (rest, is_clean)
    }
}
