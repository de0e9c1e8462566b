//! A scripted upstream that counts the requests it receives.
//!
//! Health checks arrive at any time, so they have a script and a count of their own.

use std::{
    fmt::Write as _,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpSocket, TcpStream},
    sync::{Semaphore, watch},
    task::JoinHandle,
};

use rustls::ServerConfig;
use tokio_rustls::{TlsAcceptor, server::TlsStream};

use super::soon;

/// A request that arrived completely. It counts as an execution, unless it is a health check.
#[derive(Clone, Debug)]
pub struct Received {
    pub method: String,
    pub target: String,
    /// Names in lower case, lines in order.
    pub headers: Vec<(String, Vec<u8>)>,
    pub body: Vec<u8>,
    /// The certificate of the gateway, if the upstream asked for one.
    pub certificate: Option<Vec<u8>>,
    /// Whether its connection has resumed a TLS session.
    pub is_resumed: bool,
}

/// What the upstream does after a request, in this order. Then it reads the next request.
pub type Script = Vec<Step>;

#[derive(Clone, Debug)]
pub enum Step {
    Write(Vec<u8>),
    /// Waits for [`Upstream::go`].
    Wait,
    /// Waits until the gateway closes the connection, and reports it to [`Upstream::aborted`].
    UntilAborted,
    /// Closes the connection. With TLS, it ends without `close_notify`.
    Close,
    /// Closes the connection, and reports it to [`Upstream::closed`] when the gateway's kernel has
    /// seen it.
    CloseAndReport,
    /// Resets the connection.
    Reset,
}

type Behaviour = Box<dyn Fn(&Received) -> Script + Send + Sync>;

struct Shared {
    received: Mutex<Vec<Received>>,
    count: watch::Sender<usize>,
    connections: watch::Sender<usize>,
    closed: watch::Sender<usize>,
    aborted: watch::Sender<usize>,
    behaviour: Mutex<Behaviour>,
    checks: watch::Sender<Vec<Received>>,
    health: Mutex<Behaviour>,
    /// What follows the head of a request with `Expect`.
    expected: Mutex<Script>,
    gate: Semaphore,
    /// `None` without TLS.
    tls: Mutex<Option<Arc<ServerConfig>>>,
}

/// Stops when it is dropped.
pub struct Upstream {
    pub address: SocketAddr,
    shared: Arc<Shared>,
    accepting: JoinHandle<()>,
}

/// An address that refuses connections and that no other process can take.
pub struct Refusing {
    pub address: SocketAddr,
    socket: TcpSocket,
}

/// An answer with this status, these header lines and a body with a `Content-Length`.
pub fn answer(status: &str, lines: &str, body: impl AsRef<[u8]>) -> Script {
    let body = body.as_ref();
    let length = match status.get(..3) {
        Some("204" | "304") => String::new(),
        _ => format!("Content-Length: {}\r\n", body.len()),
    };
    let mut bytes = format!("HTTP/1.1 {status}\r\n{lines}{length}\r\n").into_bytes();
    bytes.extend_from_slice(body);
    vec![Step::Write(bytes)]
}

/// An answer with a chunked body.
pub fn chunked(status: &str, lines: &str, chunks: &[&str]) -> Script {
    let mut text = format!("HTTP/1.1 {status}\r\n{lines}Transfer-Encoding: chunked\r\n\r\n");
    for chunk in chunks {
        write!(text, "{:x}\r\n{chunk}\r\n", chunk.len()).unwrap();
    }
    text.push_str("0\r\n\r\n");
    vec![Step::Write(text.into_bytes())]
}

// === impl Received ===

impl Received {
    pub fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(line, _)| line == name);
        found.map(|(_, value)| std::str::from_utf8(value).unwrap())
    }

    pub fn key(&self) -> &str {
        self.header("idempotency-key").unwrap_or_default()
    }

    /// The gateway names itself in its checks, and the load balancers of the tests ask for `/healthz`.
    fn is_health_check(&self) -> bool {
        self.header("user-agent").is_some_and(|agent| agent.starts_with("oncegate-health/"))
            || (self.method == "GET" && self.target == "/healthz")
    }
}

// === impl Upstream ===

impl Upstream {
    /// Answers each request with `201` and a receipt.
    pub fn start() -> Self {
        Refusing::new().listen()
    }

    /// Calls `behaviour` for each request and runs the script that it returns.
    pub fn scripted(behaviour: impl Fn(&Received) -> Script + Send + Sync + 'static) -> Self {
        let upstream = Self::start();
        upstream.now(behaviour);
        upstream
    }

    /// Runs the same script for every request.
    pub fn always(script: Script) -> Self {
        Self::scripted(move |_| script.clone())
    }

    /// Holds each answer until [`go`](Self::go), and then sends a receipt.
    pub fn holding() -> Self {
        Self::scripted(|received| {
            let mut script = vec![Step::Wait];
            script.extend(receipt(received));
            script
        })
    }

    /// Speaks HTTPS from now on.
    pub fn secure(self, tls: ServerConfig) -> Self {
        self.renew(tls);
        self
    }

    /// Uses other certificates for new connections.
    pub fn renew(&self, tls: ServerConfig) {
        *self.shared.tls.lock().unwrap() = Some(Arc::new(tls));
    }

    fn on(listener: TcpListener) -> Self {
        let shared = Arc::new(Shared {
            received: Mutex::default(),
            count: watch::Sender::new(0),
            connections: watch::Sender::new(0),
            closed: watch::Sender::new(0),
            aborted: watch::Sender::new(0),
            behaviour: Mutex::new(Box::new(receipt)),
            checks: watch::Sender::default(),
            health: Mutex::new(Box::new(|_| answer("200 OK", "", ""))),
            expected: Mutex::new(vec![Step::Write(b"HTTP/1.1 100 Continue\r\n\r\n".into())]),
            gate: Semaphore::new(0),
            tls: Mutex::default(),
        });
        let address = listener.local_addr().unwrap();
        let accepting = tokio::spawn(accept(listener, Arc::clone(&shared)));
        Self { address, shared, accepting }
    }

    /// Changes the behaviour for requests that arrive from now on.
    pub fn now(&self, behaviour: impl Fn(&Received) -> Script + Send + Sync + 'static) {
        *self.shared.behaviour.lock().unwrap() = Box::new(behaviour);
    }

    /// Changes the behaviour for health checks, which otherwise get `200`.
    pub fn health(&self, behaviour: impl Fn(&Received) -> Script + Send + Sync + 'static) {
        *self.shared.health.lock().unwrap() = Box::new(behaviour);
    }

    /// Runs this script before it reads the body of a request with `Expect`, in place of a 100.
    pub fn before_body(&self, script: Script) {
        *self.shared.expected.lock().unwrap() = script;
    }

    /// Ends one [`Step::Wait`].
    pub fn go(&self) {
        self.shared.gate.add_permits(1);
    }

    /// The number of executions.
    pub fn count(&self) -> usize {
        *self.shared.count.borrow()
    }

    /// Includes the connections of health checks.
    pub fn connections(&self) -> usize {
        *self.shared.connections.borrow()
    }

    /// The number of executions of this key.
    pub fn executions(&self, key: &str) -> usize {
        self.all().iter().filter(|received| received.key() == key).count()
    }

    pub fn all(&self) -> Vec<Received> {
        self.shared.received.lock().unwrap().clone()
    }

    pub fn last(&self) -> Received {
        self.all().pop().expect("the upstream received a request")
    }

    /// Waits until `count` health checks in total have been received. Returns all of them.
    pub async fn checked(&self, count: usize) -> Vec<Received> {
        let mut checks = self.shared.checks.subscribe();
        let arrived = checks.wait_for(|checks| checks.len() >= count);
        soon("a health check", arrived).await.unwrap().clone()
    }

    /// Waits until `count` connections in total have been closed and the gateway's kernel knows.
    pub async fn closed(&self, count: usize) {
        let mut counts = self.shared.closed.subscribe();
        let closed = counts.wait_for(|now| *now >= count);
        drop(soon("the end of a connection", closed).await.unwrap());
    }

    /// Waits until the gateway has aborted `count` calls in total.
    pub async fn aborted(&self, count: usize) {
        let mut counts = self.shared.aborted.subscribe();
        let aborted = counts.wait_for(|now| *now >= count);
        drop(soon("the abort of a call", aborted).await.unwrap());
    }

    /// Waits until `count` requests in total have been received.
    pub async fn received(&self, count: usize) {
        let mut counts = self.shared.count.subscribe();
        let arrived = counts.wait_for(|now| *now >= count);
        drop(soon("a request at the upstream", arrived).await.unwrap());
    }
}

impl Drop for Upstream {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

// === impl Shared ===

impl Shared {
    /// Counts a request, and returns its script.
    fn note(&self, received: Received) -> Script {
        if received.is_health_check() {
            let script = (self.health.lock().unwrap())(&received);
            self.checks.send_modify(|checks| checks.push(received));
            return script;
        }
        let script = (self.behaviour.lock().unwrap())(&received);
        self.received.lock().unwrap().push(received);
        self.count.send_modify(|count| *count += 1);
        script
    }
}

/// The default answer; it names the target and the key.
fn receipt(received: &Received) -> Script {
    let body = format!("receipt of {} for {}", received.target, received.key());
    answer("201 Created", "Content-Type: text/plain\r\nLocation: /v1/charges/1\r\n", body)
}

async fn accept(listener: TcpListener, shared: Arc<Shared>) {
    loop {
        let Ok((stream, _)) = listener.accept().await else { return };
        shared.connections.send_modify(|count| *count += 1);
        let shared = Arc::clone(&shared);
        tokio::spawn(async move {
            let tls = shared.tls.lock().unwrap().clone();
            match tls {
                None => drop(serve(stream, shared).await),
                Some(tls) => {
                    if let Ok(stream) = TlsAcceptor::from(tls).accept(stream).await {
                        serve(stream, shared).await;
                    }
                }
            }
        });
    }
}

/// A connection with or without TLS.
trait Transport: AsyncRead + AsyncWrite + Unpin {
    fn tcp(&self) -> &TcpStream;

    fn certificate(&self) -> Option<Vec<u8>>;

    fn is_resumed(&self) -> bool;
}

impl Transport for TcpStream {
    fn tcp(&self) -> &TcpStream {
        self
    }

    fn certificate(&self) -> Option<Vec<u8>> {
        None
    }

    fn is_resumed(&self) -> bool {
        false
    }
}

impl Transport for TlsStream<TcpStream> {
    fn tcp(&self) -> &TcpStream {
        self.get_ref().0
    }

    fn certificate(&self) -> Option<Vec<u8>> {
        self.get_ref().1.peer_certificates().map(|chain| chain[0].to_vec())
    }

    fn is_resumed(&self) -> bool {
        self.get_ref().1.handshake_kind() == Some(rustls::HandshakeKind::Resumed)
    }
}

async fn serve(stream: impl Transport, shared: Arc<Shared>) -> Option<()> {
    let mut inbox = Inbox { stream, read: Vec::new() };
    loop {
        // Like real servers, it takes the preface of HTTP/2 for no request.
        let head = inbox.head().await.filter(|head| head.method != "PRI")?;
        if head.header("expect").is_some() {
            let script = shared.expected.lock().unwrap().clone();
            perform(script, &mut inbox, &shared).await?;
        }
        let received = inbox.with_body(head).await?;
        perform(shared.note(received), &mut inbox, &shared).await?;
    }
}

/// `None` if the connection must end.
async fn perform(script: Script, inbox: &mut Inbox<impl Transport>, shared: &Shared) -> Option<()> {
    for step in script {
        match step {
            Step::Write(bytes) => inbox.stream.write_all(&bytes).await.ok()?,
            Step::Wait => shared.gate.acquire().await.unwrap().forget(),
            Step::UntilAborted => {
                while inbox.more().await.is_some() {}
                shared.aborted.send_modify(|count| *count += 1);
                return None;
            }
            Step::Close => return None,
            Step::CloseAndReport => {
                inbox.stream.shutdown().await.ok();
                until_seen(inbox.stream.tcp()).await;
                shared.closed.send_modify(|count| *count += 1);
                return None;
            }
            Step::Reset => {
                let socket = socket2::SockRef::from(inbox.stream.tcp());
                socket.set_linger(Some(Duration::ZERO)).unwrap();
                return None;
            }
        }
    }
    Some(())
}

/// Waits until the gateway's kernel has seen the end of `stream`. Before that, the gateway could
/// send another request and could not know better.
async fn until_seen(stream: &TcpStream) {
    const WAITS_FOR_ACKNOWLEDGEMENT: &str = "04";
    let port = |address: std::io::Result<SocketAddr>| address.map_or(0, |address| address.port());
    let (ours, theirs) = (port(stream.local_addr()), port(stream.peer_addr()));
    let (ours, theirs) = (format!(":{ours:04X}"), format!(":{theirs:04X}"));
    let is_pending = |line: &str| {
        let mut fields = line.split_ascii_whitespace().skip(1);
        fields.next().is_some_and(|local| local.ends_with(&ours))
            && fields.next().is_some_and(|peer| peer.ends_with(&theirs))
            && fields.next() == Some(WAITS_FOR_ACKNOWLEDGEMENT)
    };
    while std::fs::read_to_string("/proc/net/tcp").unwrap().lines().any(is_pending) {
        super::poll_interval().await;
    }
}

/// A connection, and the bytes that were read but not used yet.
struct Inbox<T> {
    stream: T,
    read: Vec<u8>,
}

impl<T: Transport> Inbox<T> {
    /// Reads the head of the next request; `None` if the connection ended before.
    async fn head(&mut self) -> Option<Received> {
        let head = self.until(b"\r\n\r\n").await?;
        let mut lines = head.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
        let request_line = String::from_utf8(lines.next()?.to_vec()).unwrap();
        let headers = lines.filter(|line| !line.is_empty()).map(|line| {
            let colon = line.iter().position(|byte| *byte == b':').unwrap();
            let name = String::from_utf8(line[..colon].to_ascii_lowercase()).unwrap();
            (name, line[colon + 1..].trim_ascii().to_vec())
        });
        let mut words = request_line.split(' ').map(ToOwned::to_owned);
        let (method, target) = (words.next()?, words.next()?);
        let headers = headers.collect();
        let (certificate, is_resumed) = (self.stream.certificate(), self.stream.is_resumed());
        Some(Received { method, target, headers, body: Vec::new(), certificate, is_resumed })
    }

    async fn with_body(&mut self, mut received: Received) -> Option<Received> {
        if received.header("transfer-encoding").is_some() {
            loop {
                let line = self.until(b"\r\n").await?;
                let length = std::str::from_utf8(&line).unwrap().trim();
                let length = usize::from_str_radix(length, 16).unwrap();
                let chunk = self.exactly(length + 2).await?;
                if length == 0 {
                    break;
                }
                received.body.extend_from_slice(&chunk[..length]);
            }
        } else if let Some(length) = received.header("content-length") {
            let length = length.parse().unwrap();
            received.body = self.exactly(length).await?;
        }
        Some(received)
    }

    async fn until(&mut self, end: &[u8]) -> Option<Vec<u8>> {
        loop {
            if let Some(at) = self.read.windows(end.len()).position(|window| window == end) {
                return self.exactly(at + end.len()).await;
            }
            self.more().await?;
        }
    }

    async fn exactly(&mut self, length: usize) -> Option<Vec<u8>> {
        while self.read.len() < length {
            self.more().await?;
        }
        let rest = self.read.split_off(length);
        Some(std::mem::replace(&mut self.read, rest))
    }

    async fn more(&mut self) -> Option<()> {
        let read = self.stream.read_buf(&mut self.read).await;
        read.is_ok_and(|length| length > 0).then_some(())
    }
}

// === impl Refusing ===

impl Refusing {
    pub fn new() -> Self {
        Self::at(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap()
    }

    fn at(address: SocketAddr) -> std::io::Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(address)?;
        Ok(Self { address: socket.local_addr()?, socket })
    }

    /// Addresses with the same port, as one name can have them: 127.0.0.1, 127.0.0.2 and so on.
    pub fn several(count: u8) -> Vec<Self> {
        let rest = |port| (2..=count).map(move |last| ([127, 0, 0, last], port).into());
        loop {
            let first = Self::new();
            if let Ok(rest) =
                rest(first.address.port()).map(Self::at).collect::<Result<Vec<_>, _>>()
            {
                return std::iter::once(first).chain(rest).collect();
            }
        }
    }

    /// Starts to accept connections.
    pub fn listen(self) -> Upstream {
        Upstream::on(self.socket.listen(1024).unwrap())
    }
}
