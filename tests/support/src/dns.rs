//! Names that are slow, fail or move, for the processes that start with this environment.

use std::{
    fs,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
};

use super::{eventually, preload_library};

/// Answers for all names that end in `.test`.
pub struct Dns(TempDir);

/// Gives a server a second address, with the same port. Dropping it closes all connections.
pub struct Alias {
    sent: Arc<AtomicUsize>,
    cuts: watch::Sender<()>,
    _accepting: JoinSet<()>,
}

// === impl Dns ===

impl Dns {
    /// As with a dead first name server.
    pub const SLOW: Duration = Duration::from_secs(5);

    pub fn new(delay: Duration, address: &str) -> Self {
        let dns = Self(tempfile::tempdir().unwrap());
        preload_library("dns", dns.0.path());
        dns.answer(delay, address);
        dns
    }

    /// Changes the answer of later lookups. With the address `none`, they fail.
    pub fn answer(&self, delay: Duration, address: &str) {
        fs::write(self.path("next"), format!("{} {address}", delay.as_millis())).unwrap();
        fs::rename(self.path("next"), self.path("answer")).unwrap();
    }

    pub fn environment(&self) -> Vec<(&'static str, String)> {
        vec![
            ("LD_PRELOAD", self.path("dns.so")),
            ("TEST_DNS", self.path("answer")),
            ("TEST_DNS_ASKED", self.path("asked")),
        ]
    }

    /// Waits until the first lookup has begun.
    pub async fn asked(&self) {
        eventually("a lookup", async || fs::exists(self.path("asked")).unwrap()).await;
    }

    /// Writes the name `host` for each of these servers into a configuration.
    pub fn name(text: &str, servers: &[SocketAddr], host: &str) -> String {
        // A name looks like another machine.
        let text = crate::allowing(text, "ledger-auth, zookeeper-auth, zookeeper-version");
        servers.iter().fold(text, |text, server| {
            text.replace(&server.to_string(), &format!("{host}:{}", server.port()))
        })
    }

    fn path(&self, file: &str) -> String {
        self.0.path().join(file).to_str().unwrap().to_owned()
    }
}

// === impl Alias ===

impl Alias {
    pub async fn of(server: SocketAddr, address: &str) -> Self {
        Self::with_port(server, address, server.port()).await
    }

    /// The same with another port, so that several servers can share a name.
    pub async fn with_port(server: SocketAddr, address: &str, port: u16) -> Self {
        let listener = TcpListener::bind((address, port)).await.unwrap();
        let (sent, mut accepting) = (Arc::<AtomicUsize>::default(), JoinSet::new());
        let (counted, (cuts, mut cut)) = (Arc::clone(&sent), watch::channel(()));
        accepting.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                tokio::select! {
                    biased;
                    Ok(()) = cut.changed() => connections.shutdown().await,
                    accepted = listener.accept() => {
                        connections.spawn(carry(accepted.unwrap().0, server, Arc::clone(&counted)));
                    }
                }
            }
        });
        Self { sent, cuts, _accepting: accepting }
    }

    /// Ends all connections.
    pub fn cut(&self) {
        self.cuts.send_replace(());
    }

    /// The bytes that clients have sent to this address.
    pub fn sent(&self) -> usize {
        self.sent.load(Ordering::Relaxed)
    }
}

async fn carry(mut client: TcpStream, server: SocketAddr, sent: Arc<AtomicUsize>) -> Option<()> {
    let mut server = TcpStream::connect(server).await.ok()?;
    client.set_nodelay(true).ok()?;
    server.set_nodelay(true).ok()?;
    let (mut request, mut reply) = (Vec::with_capacity(1 << 16), Vec::with_capacity(1 << 16));
    loop {
        let read = tokio::select! {
            read = client.read_buf(&mut request) => read,
            read = server.read_buf(&mut reply) => read,
        };
        read.ok().filter(|length| *length > 0)?;
        sent.fetch_add(request.len(), Ordering::Relaxed);
        server.write_all(&request).await.ok()?;
        client.write_all(&reply).await.ok()?;
        request.clear();
        reply.clear();
    }
}
