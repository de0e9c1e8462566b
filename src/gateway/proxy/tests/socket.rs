//! Which bytes a socket lets through, and whether its request then counts as sent.

use std::{
    future::poll_fn,
    io::ErrorKind,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use oncegate_ledger::{Gate, Lease};
use rustix::net::{RecvFlags, recv};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
};
use tokio_test::task;

use super::support::within;
use crate::gateway::proxy::{
    exchange::{Closing, Exchange},
    socket::Socket,
};

#[derive(Debug, Default)]
struct Revocable(AtomicBool);

/// A connection on which a keyed request has begun, but has sent nothing yet.
struct Connection {
    socket: Socket,
    exchange: Arc<Exchange>,
    gate: Gate,
    lease: Arc<Revocable>,
    /// It takes only a few kilobytes that it has not read.
    api: TcpStream,
}

// === impl Revocable ===

impl Lease for Revocable {
    fn is_running(&self) -> bool {
        !self.0.load(Ordering::SeqCst)
    }
}

// === impl Connection ===

impl Connection {
    async fn open(is_below_tls: bool) -> Self {
        let listening = TcpSocket::new_v4().unwrap();
        listening.set_recv_buffer_size(4096).unwrap();
        listening.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let listener = listening.listen(1).unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (api, _) = listener.accept().await.unwrap();
        let (exchange, lease) = (Arc::<Exchange>::default(), Arc::<Revocable>::default());
        let gate = Gate::new(Some(Arc::clone(&lease) as _));
        let socket = Socket::new(stream, Arc::clone(&exchange), is_below_tls);
        exchange.begin(Some(gate.clone()), false);
        Self { socket, exchange, gate, lease, api }
    }

    /// Writes bytes of the request, as the layers above do it.
    async fn write(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        self.exchange.entered_tls();
        within(self.socket.write_all(bytes)).await
    }

    /// Lets the API send bytes, and waits until they have arrived.
    async fn receive(&mut self, bytes: &[u8]) {
        self.api.write_all(bytes).await.unwrap();
        within(self.socket.stream().peek(&mut [0])).await.unwrap();
    }

    fn set_lapsed(&self, is_lapsed: bool) {
        self.lease.0.store(is_lapsed, Ordering::SeqCst);
    }

    /// Closes the connection. Returns whether the request may have run, which keeps its key from becoming free.
    fn close(self) -> bool {
        drop(self.socket);
        self.gate.is_passed()
    }
}

/// With `on_session_loss: pause` or `settle`, the call goes on without its lease.
#[tokio::test]
async fn a_request_whose_lease_ends_after_its_first_byte_is_completed_and_counts_as_sent() {
    for is_below_tls in [false, true] {
        let mut connection = Connection::open(is_below_tls).await;
        connection.write(b"head").await.unwrap();

        connection.set_lapsed(true);
        let rest = connection.write(b"body").await;

        assert!(rest.is_ok(), "{rest:?}");
        assert!(connection.close(), "TLS: {is_below_tls}");
    }
}

/// TLS keeps the bytes of a failed write, and tries them again when it flushes.
#[tokio::test]
async fn a_request_whose_lease_has_ended_before_its_first_byte_never_leaves() {
    for (is_below_tls, is_renewed) in [(false, false), (true, false), (true, true)] {
        let mut connection = Connection::open(is_below_tls).await;
        connection.set_lapsed(true);
        connection.write(b"request").await.unwrap_err();

        connection.set_lapsed(!is_renewed);
        let again = connection.write(b"request").await;

        assert!(again.is_err(), "TLS: {is_below_tls}, renewed: {is_renewed}");
        assert!(!connection.close());
    }
}

#[tokio::test]
async fn bytes_of_tls_itself_neither_count_as_the_request_nor_spare_it_the_check_of_its_lease() {
    for is_lapsed in [false, true] {
        let mut connection = Connection::open(true).await;
        within(connection.socket.write_all(b"key update")).await.unwrap();
        assert!(!connection.gate.is_passed());

        connection.set_lapsed(is_lapsed);
        let request = connection.write(b"request").await;

        assert_eq!(request.is_err(), is_lapsed);
        assert_eq!(connection.close(), !is_lapsed);
    }
}

#[tokio::test]
async fn a_session_ticket_that_arrives_before_the_first_byte_does_not_stop_the_request() {
    let mut connection = Connection::open(true).await;
    connection.receive(b"session ticket").await;

    let request = connection.write(b"request").await;

    assert!(request.is_ok(), "{request:?}");
}

/// Otherwise the request would go into a connection that is closing, and its key would become unknown.
#[tokio::test]
async fn a_connection_is_checked_again_if_the_write_after_its_check_sent_nothing() {
    let mut connection = Connection::open(false).await;
    connection.exchange.checked();
    assert_eq!(within(connection.socket.write(b"")).await.unwrap(), 0);
    connection.receive(b"HTTP/1.1 408 Too Slow\r\n\r\n").await;

    let request = connection.write(b"request").await;

    assert!(request.is_err());
    assert!(!connection.close());
}

#[tokio::test]
async fn an_aborted_request_whose_head_has_left_counts_as_sent_unless_the_api_turned_it_away() {
    let is_silent: fn(&Exchange) = |_| {};
    for (api, reaction, may_have_run) in [
        ("is silent", is_silent, true),
        ("declines the body", Exchange::declined, false),
        ("refuses the certificate", Exchange::refused, false),
    ] {
        let mut connection = Connection::open(true).await;
        connection.exchange.begin(Some(connection.gate.clone()), true);
        connection.write(b"head").await.unwrap();

        reaction(&connection.exchange);

        assert_eq!(connection.close(), may_have_run, "the API {api}");
    }
}

/// The API may take those bytes for the start of the next payment.
#[tokio::test]
async fn no_request_follows_one_that_was_still_written_after_its_response_began() {
    for is_early in [false, true] {
        let mut connection = Connection::open(false).await;
        connection.write(b"head").await.unwrap();

        if is_early {
            connection.exchange.read(true).unwrap();
        }
        connection.write(b"body").await.unwrap();
        connection.exchange.read(true).unwrap();

        assert_eq!(connection.exchange.is_last(), is_early);
    }
}

#[tokio::test]
async fn a_body_that_waits_for_room_goes_on_after_a_write() {
    let mut connection = Connection::open(false).await;
    let exchange = Arc::clone(&connection.exchange);
    let mut body = task::spawn(poll_fn(|cx| exchange.poll_room(0, cx)));
    assert!(body.poll().is_pending());

    connection.write(b"head").await.unwrap();

    assert!(body.is_woken());
    assert!(body.poll().is_ready());
}

/// An upload times out when its writes pause. With megabytes in the kernel, they would pause although the API reads.
#[tokio::test]
#[cfg(target_os = "linux")]
async fn the_kernel_takes_only_a_small_part_of_a_body_that_the_api_does_not_read() {
    let mut connection = Connection::open(false).await;
    socket2::SockRef::from(connection.socket.stream()).set_send_buffer_size(1 << 20).unwrap();
    let body = vec![b'x'; 1 << 20];

    let taken = within(connection.socket.write(&body)).await.unwrap();

    assert!(taken < 256 * 1024, "{taken} bytes");
}

/// An API that saw the end before the reset could close its side, which leaves the gateway's port in `TIME_WAIT`.
#[tokio::test]
async fn a_connection_that_frees_its_port_ends_only_with_its_reset() {
    let Connection { mut socket, exchange, mut api, .. } = Connection::open(false).await;
    exchange.finish();
    exchange.set_closing(Closing::FreeingPort);

    socket.shutdown().await.unwrap();

    let read = recv(&api, &mut [0], RecvFlags::DONTWAIT);
    assert_eq!(read.err().map(rustix::io::Errno::kind), Some(ErrorKind::WouldBlock));
    drop(socket);
    assert_eq!(within(api.read(&mut [0])).await.unwrap_err().kind(), ErrorKind::ConnectionReset);
}
