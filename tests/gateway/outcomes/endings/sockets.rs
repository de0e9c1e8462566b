//! Sockets with small buffers and the segments of Ethernet. Loopback's own would hide faults.

use std::net::{IpAddr, SocketAddr};

use oncegate_testing::{Client, poll_interval, soon};
use socket2::SockRef;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpSocket},
    task::JoinSet,
};

use super::End;

/// The gateway's connections to the API.
pub(super) struct Api {
    listener: TcpListener,
    /// Each returns its connection when a request begins on it.
    idle: JoinSet<Option<Client>>,
}

fn socket(address: IpAddr) -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_send_buffer_size(16 * 1024).unwrap();
    socket.set_recv_buffer_size(16 * 1024).unwrap();
    socket.set_nodelay(true).unwrap();
    SockRef::from(&socket).set_tcp_mss(1460).unwrap();
    socket.bind((address, 0).into()).unwrap();
    socket
}

pub(super) async fn connect(from: IpAddr, to: SocketAddr) -> Client {
    Client::over(soon("a connection", socket(from).connect(to)).await.unwrap())
}

pub(super) async fn end(side: &mut Option<Client>, end: End) {
    let stream = &mut side.as_mut().unwrap().stream;
    match end {
        End::HalfClose => return stream.shutdown().await.unwrap(),
        End::Reset => stream.set_zero_linger().unwrap(),
        End::Close => {}
    }
    *side = None;
}

/// Also waits until the peer's kernel has seen the end. That can take a moment even on loopback: while another test
/// starts a gateway, the child process holds a copy of each socket.
pub(super) async fn end_until_seen(side: &mut Option<Client>, how: End) {
    const ESTABLISHED: &str = "01";
    let stream = &side.as_ref().unwrap().stream;
    let (ours, theirs) = (stream.local_addr().unwrap().port(), stream.peer_addr().unwrap().port());
    let peer = format!(":{theirs:04X} 0100007F:{ours:04X} {ESTABLISHED}");
    end(side, how).await;
    let seen = async {
        while std::fs::read_to_string("/proc/net/tcp").unwrap().contains(&peer) {
            poll_interval().await;
        }
    };
    soon("the end of the peer's side", seen).await;
}

/// Whether a connection that has ended was reset. After a normal close, it still has its peer.
pub(super) fn was_reset(side: &Client) -> bool {
    side.stream.peer_addr().is_err()
}

/// Whether nothing has arrived on a connection, not even its end.
pub(super) fn is_quiet(side: &Client) -> bool {
    let peeked = SockRef::from(&side.stream).peek(&mut [std::mem::MaybeUninit::uninit()]);
    peeked.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
}

// === impl Api ===

impl Api {
    pub(super) fn new() -> Self {
        Self { listener: socket([127, 0, 0, 1].into()).listen(8).unwrap(), idle: JoinSet::new() }
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.listener.local_addr().unwrap()
    }

    /// Lets the gateway use this connection again.
    pub(super) fn keep(&mut self, mut connection: Client) {
        self.idle.spawn(async move {
            // The first letter of the method is lost, which no row needs.
            connection.stream.read_u8().await.ok().and(Some(connection))
        });
    }

    /// Waits for the next request. Returns its connection and its head.
    pub(super) async fn request(&mut self) -> (Client, String) {
        let begun = async {
            loop {
                tokio::select! {
                    Ok((stream, _)) = self.listener.accept() => self.keep(Client::over(stream)),
                    Some(idle) = self.idle.join_next() => {
                        if let Some(connection) = idle.unwrap() {
                            return connection;
                        }
                    }
                }
            }
        };
        let mut connection = soon("a request at the API", begun).await;
        let head = connection.until(b"\r\n\r\n").await.expect("a whole head");
        (connection, String::from_utf8(head).unwrap())
    }
}
