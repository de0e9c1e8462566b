//! An upstream that a gateway cannot send to.

use std::net::SocketAddr;

use tokio::net::{TcpSocket, TcpStream};

/// An address that neither accepts nor refuses connections, so a gateway holds a key and cannot send.
pub struct Full {
    pub address: SocketAddr,
    _listener: tokio::net::TcpListener,
    _queued: TcpStream,
}

// === impl Full ===

impl Full {
    pub async fn new() -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
        // A backlog of zero takes one connection.
        let listener = socket.listen(0).unwrap();
        let address = listener.local_addr().unwrap();
        let queued = TcpStream::connect(address).await.unwrap();
        Self { address, _listener: listener, _queued: queued }
    }
}
