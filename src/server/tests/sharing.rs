//! Several servers of one address.

use std::{io, net::SocketAddr};

use tokio::{
    io::AsyncWriteExt,
    net::TcpStream,
    sync::{oneshot, watch},
    task::JoinHandle,
    time::timeout,
};
use tokio_util::sync::CancellationToken;

use super::support::{SOON, echo, for_one_connection, read_to_end, read_until, settings};
use crate::server::{Server, Settings, listener::Drained};

/// A server that runs until its sender is dropped.
type Serving = (oneshot::Sender<()>, JoinHandle<Drained>);

/// Serves two servers of one address.
fn serve_two(settings: &Settings) -> (SocketAddr, Vec<Serving>) {
    let bound = Server::bind(settings, 2).unwrap();
    let address = bound.local_address();
    let servers = bound.listen().unwrap();
    let (_, services) = watch::channel(echo().0);
    let serve = |server: Server| {
        let (shutdown, stopped) = oneshot::channel();
        let skip_drain = CancellationToken::new();
        let serving = server.serve(services.clone(), async { drop(stopped.await) }, skip_drain);
        (shutdown, tokio::spawn(serving))
    };
    (address, servers.into_iter().map(serve).collect())
}

async fn ask(stream: &mut TcpStream) {
    stream.write_all(b"GET /a HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    read_until(stream, "first /a ;").await;
}

#[tokio::test]
async fn each_server_serves_the_connections_that_it_accepts() {
    let (address, _serving) = serve_two(&settings());
    for _ in 0..32 {
        let mut stream = TcpStream::connect(address).await.unwrap();
        timeout(SOON, ask(&mut stream)).await.unwrap();
    }
}

/// If an idle server kept a permit for itself, the only connection would never be served.
#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn all_servers_share_one_limit_on_connections() {
    let (address, _serving) = serve_two(&for_one_connection());
    for _ in 0..8 {
        let mut first = TcpStream::connect(address).await.unwrap();
        timeout(SOON, ask(&mut first)).await.unwrap();
        let mut second = TcpStream::connect(address).await.unwrap();
        timeout(SOON, ask(&mut second)).await.unwrap();
        assert_eq!(read_to_end(&mut first).await, "", "it has made room");
    }
}

#[tokio::test]
async fn an_address_that_is_in_use_is_refused() {
    let first = Server::bind(&settings(), 2).unwrap();
    let taken = Settings { address: first.local_address(), ..settings() };
    let second = Server::bind(&taken, 2).unwrap();
    let _first = first.listen().unwrap();
    assert_eq!(second.listen().unwrap_err().kind(), io::ErrorKind::AddrInUse);
    let refused = Server::bind(&taken, 2).unwrap_err();
    assert_eq!(refused.kind(), io::ErrorKind::AddrInUse);
}

#[tokio::test]
async fn until_it_listens_a_bound_address_refuses_connections() {
    let bound = Server::bind(&settings(), 2).unwrap();
    let address = bound.local_address();
    let refused = TcpStream::connect(address).await.unwrap_err();
    assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
    let _servers = bound.listen().unwrap();
    TcpStream::connect(address).await.unwrap();
}
