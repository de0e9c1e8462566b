//! The check of the socket right before the first byte of a request.
//!
//! The upstreams here are blocking sockets of the test. The kernel knows at once what they do, but
//! the runtime learns of it only when the test waits, so only this check can see it.

use std::{
    future::poll_fn,
    io::{ErrorKind, Read, Write},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    pin::Pin,
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use bytes::Bytes;
use http_body::SizeHint;
use hyper::rt::Write as _;
use oncegate_core::tls::{Files, Side, Version, client_config, provider};
use oncegate_ledger::Gate;
use oncegate_testing::certificates::{Authority, Signed};
use rustix::net::sockopt::set_socket_linger;
use rustls::{
    ServerConfig, ServerConnection,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
};
use tokio::sync::watch;

use super::support::*;
use crate::gateway::proxy::{
    exchange::{Exchange, Stage},
    wire::Wire,
};

/// What an upstream does before the request.
type Act = fn(TcpStream) -> Option<TcpStream>;

async fn pair() -> (tokio::net::TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let stream = tokio::net::TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    (stream, listener.accept().unwrap().0)
}

async fn wire() -> (Wire, Arc<Exchange>, TcpStream) {
    let (stream, peer) = pair().await;
    let wire = Wire::new(stream);
    let exchange = Arc::clone(wire.exchange());
    (wire, exchange, peer)
}

async fn write(wire: &mut Wire) -> std::io::Result<usize> {
    poll_fn(|cx| Pin::new(&mut *wire).poll_write(cx, b"GET / HTTP/1.1\r\n\r\n")).await
}

#[tokio::test]
async fn nothing_is_sent_after_the_upstream_has_closed_the_connection_or_sent_something() {
    let acts: [(Act, ErrorKind); 3] = [
        (|_| None, ErrorKind::UnexpectedEof),
        (
            |peer| {
                socket2::SockRef::from(&peer).set_linger(Some(Duration::ZERO)).unwrap();
                None
            },
            ErrorKind::ConnectionReset,
        ),
        (
            |mut peer| {
                peer.write_all(b"HTTP/1.1 408 Too Slow\r\n\r\n").unwrap();
                Some(peer)
            },
            ErrorKind::InvalidData,
        ),
    ];
    for (act, expected) in acts {
        let (mut wire, state, peer) = wire().await;
        let gate = Gate::new(None);
        state.begin(Some(gate.clone()), false);
        let _peer = act(peer);
        let error = within(write(&mut wire)).await.unwrap_err();
        assert_eq!(error.kind(), expected);
        assert_eq!((state.stage(), state.written()), (Stage::Unsent, 0));
        assert!(!gate.is_passed());
    }
}

#[tokio::test]
async fn a_first_write_that_fails_has_sent_nothing_and_the_gate_closes_again() {
    let (stream, _peer) = pair().await;
    socket2::SockRef::from(&stream).shutdown(Shutdown::Write).unwrap();
    let mut wire = Wire::new(stream);
    let state = Arc::clone(wire.exchange());
    let gate = Gate::new(None);
    state.begin(Some(gate.clone()), false);
    let error = within(write(&mut wire)).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::BrokenPipe);
    assert_eq!((state.stage(), state.written()), (Stage::Unsent, 0));
    assert!(gate.is_passed(), "the write could be tried again until the wire is dropped");
    drop(wire);
    assert!(!gate.is_passed());
}

#[tokio::test]
async fn after_a_successful_write_the_request_counts_as_sent() {
    let (mut wire, state, _peer) = wire().await;
    let gate = Gate::new(None);
    state.begin(Some(gate.clone()), false);
    assert!(within(write(&mut wire)).await.unwrap() > 0);
    assert_eq!(state.stage(), Stage::Sent);
    drop(wire);
    assert!(gate.is_passed());
}

/// Answers one request per connection and then gives the connection to the test.
fn handing_over() -> (SocketAddr, mpsc::Receiver<(Vec<u8>, TcpStream)>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (hand, handed) = mpsc::channel();
    thread::spawn(move || {
        while let Ok((mut peer, _)) = listener.accept() {
            let mut request = Vec::new();
            while !request.ends_with(b"end") {
                let mut part = [0; 1024];
                let length = peer.read(&mut part).unwrap();
                request.extend_from_slice(&part[..length]);
            }
            peer.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\n1").unwrap();
            hand.send((request, peer)).unwrap();
        }
    });
    (address, handed)
}

#[tokio::test]
async fn a_connection_whose_end_the_runtime_missed_is_replaced_before_the_first_byte() {
    within(async {
        let (address, handed) = handing_over();
        let upstream = to(address);
        for round in 0..10 {
            let request = if round % 2 == 0 {
                keyed("/", "the end").0
            } else {
                let (request, pieces) = streamed(SizeHint::with_exact(7));
                pieces.try_send(Ok(Bytes::from_static(b"the "))).unwrap();
                tokio::spawn(async move { pieces.send(Ok(Bytes::from_static(b"end"))).await });
                request
            };
            assert_eq!(text(upstream.forward(request).await).await.unwrap(), "1");
            let (request, peer) = handed.recv().unwrap();
            assert!(request.ends_with(b"\r\n\r\nthe end"));
            // Closed between the last wait and the next request. With this option, `close` waits until
            // the gateway's side has acknowledged the end.
            set_socket_linger(&peer, Some(Duration::from_secs(10))).unwrap();
            drop(peer);
        }
        assert!(handed.try_recv().is_err());
    })
    .await;
}

/// A server could take an orderly end for the end of a complete request.
#[tokio::test]
async fn an_aborted_call_over_tls_ends_with_a_reset() {
    within(async {
        let ca = Authority::new();
        let own = ca.sign("api", "IP:127.0.0.1");
        let (stream, peer) = pair().await;
        let serving = tokio::task::spawn_blocking(move || {
            let mut session = ServerConnection::new(Arc::new(server(&own))).unwrap();
            let mut peer = peer;
            let mut stream = rustls::Stream::new(&mut session, &mut peer);
            let mut request = Vec::new();
            let end = stream.read_to_end(&mut request).unwrap_err();
            (request, end.kind())
        });
        let files = Files {
            section: "tls".into(),
            side: Side::Client,
            ca: Some(ca.certificate()),
            identity: None,
        };
        let config = client_config(&files.load().unwrap(), Version::Tls12).unwrap();
        let (_changes, certificates) = watch::channel(Arc::new(config));
        let name = ServerName::try_from("127.0.0.1").unwrap();
        let mut wire = Wire::secure(stream, name, certificates, None).await.unwrap();
        let gate = Gate::new(None);
        wire.exchange().begin(Some(gate.clone()), false);
        assert!(!gate.is_passed(), "a handshake is no request");
        assert!(write(&mut wire).await.unwrap() > 0);
        assert!(gate.is_passed());
        drop(wire);
        let (_request, end) = serving.await.unwrap();
        assert_eq!(end, ErrorKind::ConnectionReset);
    })
    .await;
}

fn server(own: &Signed) -> ServerConfig {
    let chain = CertificateDer::pem_file_iter(&own.certificate).unwrap().map(Result::unwrap);
    let key = PrivateKeyDer::from_pem_file(&own.private_key).unwrap();
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .unwrap();
    config.with_no_client_auth().with_single_cert(chain.collect(), key).unwrap()
}
