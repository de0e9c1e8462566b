//! A network between a gateway and its store. It knows no protocol, and finds the batches with keys by
//! the name of their route.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use oncegate_testing::soon;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
    time::timeout,
};

/// What happens to a batch. Its connection ends in each case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// It never reaches the server.
    RequestLost,
    /// The server gets it, but the gateway gets no reply.
    ReplyLost,
    /// It reaches the server only with [`Relay::deliver`].
    Late,
}

/// One proxy for each server.
#[derive(Debug)]
pub(crate) struct Relay {
    servers: Vec<SocketAddr>,
    state: Arc<State>,
    _accepting: JoinSet<()>,
}

#[derive(Debug, Default)]
struct State {
    is_stalled: watch::Sender<bool>,
    /// Changes to end all connections.
    cuts: watch::Sender<()>,
    next: watch::Sender<Option<Fate>>,
    /// Where new connections to any of the addresses lead.
    moved_to: watch::Sender<Option<SocketAddr>>,
    /// Late batches, and their connections to the server.
    late: tokio::sync::Mutex<Vec<(Vec<u8>, TcpStream)>>,
}

const ROUTE: &[u8] = b"charges";

/// After this time without bytes, a request is complete.
const QUIET: Duration = Duration::from_millis(50);

// === impl Relay ===

impl Relay {
    pub(crate) async fn to(servers: &[SocketAddr]) -> Self {
        let (mut own, mut accepting, state) = (Vec::new(), JoinSet::new(), Arc::default());
        for server in servers {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            own.push(listener.local_addr().unwrap());
            accepting.spawn(accept(listener, *server, Arc::clone(&state)));
        }
        Self { servers: own, state, _accepting: accepting }
    }

    /// The addresses for a gateway's configuration.
    pub(crate) fn servers(&self) -> &[SocketAddr] {
        &self.servers
    }

    /// Stops all traffic in both directions, like a network partition.
    pub(crate) fn stall(&self) {
        self.state.is_stalled.send_replace(true);
    }

    pub(crate) fn flow(&self) {
        self.state.is_stalled.send_replace(false);
    }

    /// Leads new connections to this server, like a name that has moved. `None` undoes that.
    pub(crate) fn move_to(&self, server: Option<SocketAddr>) {
        self.state.moved_to.send_replace(server);
    }

    /// Ends every connection.
    pub(crate) fn cut(&self) {
        self.state.cuts.send_replace(());
    }

    /// Sets the fate of the next batch that writes a key.
    pub(crate) fn next(&self, fate: Fate) {
        self.state.next.send_replace(Some(fate));
    }

    /// Waits until a batch has met its fate.
    pub(crate) async fn happened(&self) {
        let mut next = self.state.next.subscribe();
        drop(soon("a batch with a key", next.wait_for(Option::is_none)).await.unwrap());
    }

    /// Sends the late batches, and waits until the server has replied or closed.
    pub(crate) async fn deliver(&self) {
        let late = std::mem::take(&mut *self.state.late.lock().await);
        for (batch, mut server) in late {
            if server.write_all(&batch).await.is_ok() {
                drop(soon("the reply to a late batch", server.read_u8()).await);
            }
        }
    }
}

async fn accept(listener: TcpListener, server: SocketAddr, state: Arc<State>) {
    while let Ok((client, _)) = listener.accept().await {
        let (state, mut cuts) = (Arc::clone(&state), state.cuts.subscribe());
        let server = state.moved_to.borrow().unwrap_or(server);
        tokio::spawn(async move {
            tokio::select! {
                _ = cuts.changed() => {}
                _ = carry(client, server, &state) => {}
            }
        });
    }
}

/// Copies in both directions until one side closes, or a batch meets its fate.
async fn carry(mut client: TcpStream, server: SocketAddr, state: &State) -> Option<()> {
    let mut server = TcpStream::connect(server).await.ok()?;
    client.set_nodelay(true).ok()?;
    server.set_nodelay(true).ok()?;
    let mut is_stalled = state.is_stalled.subscribe();
    let (mut request, mut reply) = (Vec::with_capacity(1 << 16), Vec::with_capacity(1 << 16));
    loop {
        let read = tokio::select! {
            read = client.read_buf(&mut request) => read,
            read = server.read_buf(&mut reply) => read,
        };
        is_stalled.wait_for(|is_stalled| !is_stalled).await.ok()?;
        read.ok().filter(|length| *length > 0)?;
        if state.next.borrow().is_some()
            && has_key(&request)
            && let Some(fate) = state.next.send_replace(None)
        {
            let mut late = state.late.lock().await;
            while matches!(timeout(QUIET, client.read_buf(&mut request)).await, Ok(Ok(1..))) {}
            match fate {
                Fate::RequestLost => {}
                Fate::ReplyLost => {
                    server.write_all(&request).await.ok()?;
                    server.read_u8().await.ok()?;
                }
                Fate::Late => late.push((request, server)),
            }
            return None;
        }
        server.write_all(&request).await.ok()?;
        client.write_all(&reply).await.ok()?;
        request.clear();
        reply.clear();
    }
}

/// Looks for the route's name, also in Base64 at any offset.
fn has_key(bytes: &[u8]) -> bool {
    let contains = |part: &[u8]| bytes.windows(part.len()).any(|window| window == part);
    let encoded = |skip: usize| STANDARD.encode(&ROUTE[skip..][..(ROUTE.len() - skip) / 3 * 3]);
    contains(ROUTE) || (0..3).any(|skip| contains(encoded(skip).as_bytes()))
}
