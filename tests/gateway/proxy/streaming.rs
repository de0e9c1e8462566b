//! Routes without protection stream in both directions, without buffering whole bodies.

use std::net::SocketAddr;

use oncegate_testing::{Client, Config, Gateway, Step, Upstream, get, soon};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpSocket, TcpStream},
    task::JoinSet,
};

use super::memory_of;

const LENGTH: usize = 2 * 1024 * 1024 * 1024;

const MEBIBYTE: usize = 1024 * 1024;

/// Much more than two connections need, and much less than the body.
const MAX_RESIDENT_KIB: u64 = 128 * 1024;

/// Discards the body of a request and answers with one of the same length.
async fn echo_of_length(listener: TcpListener) {
    let (mut stream, _) = listener.accept().await.unwrap();
    let begun = skip_head(&mut stream).await;
    skip(&mut stream, LENGTH - begun).await;
    let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {LENGTH}\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    give(&mut stream).await;
}

/// Reads a head. Returns the number of bytes of the body that arrived with it.
async fn skip_head(stream: &mut TcpStream) -> usize {
    let mut head = Vec::new();
    loop {
        if let Some(at) = head.windows(4).position(|window| window == b"\r\n\r\n") {
            return head.len() - at - 4;
        }
        assert!(stream.read_buf(&mut head).await.unwrap() > 0);
    }
}

async fn skip(stream: &mut TcpStream, mut length: usize) {
    let mut buffer = vec![0; MEBIBYTE];
    while length > 0 {
        let read = stream.read(&mut buffer).await.unwrap();
        assert!(read > 0, "cut {length} bytes before its end");
        length -= read;
    }
}

async fn give(stream: &mut TcpStream) {
    let piece = vec![b'x'; MEBIBYTE];
    for _ in 0..LENGTH / MEBIBYTE {
        stream.write_all(&piece).await.unwrap();
    }
}

/// The peak of a process's resident memory in KiB.
fn peak_of(pid: u32) -> u64 {
    memory_of(pid, "VmHWM:")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "is slow: run tests/run.sh"]
async fn two_gibibytes_pass_both_ways_in_constant_memory() {
    let listener = TcpListener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.unwrap();
    let config = Config::to(listener.local_addr().unwrap());
    let (gateway, _home) = Gateway::start(&config).await;
    let upstream = tokio::spawn(echo_of_length(listener));

    let passed = async {
        let mut client = TcpStream::connect(gateway.address).await.unwrap();
        let head = format!("PUT /large HTTP/1.1\r\nHost: a\r\nContent-Length: {LENGTH}\r\n\r\n");
        client.write_all(head.as_bytes()).await.unwrap();
        give(&mut client).await;
        let begun = skip_head(&mut client).await;
        skip(&mut client, LENGTH - begun).await;
    };
    let minutes = std::time::Duration::from_mins(2);
    tokio::time::timeout(minutes, passed).await.expect("it streams");

    soon("the upstream", upstream).await.unwrap();
    let peak = peak_of(gateway.pid());
    assert!(peak < MAX_RESIDENT_KIB, "{peak} KiB");
}

/// Writes to `stream` until the other side takes no more.
async fn fill(stream: &mut TcpStream) {
    let piece = vec![b'x'; MEBIBYTE];
    let stalled = std::time::Duration::from_millis(300);
    while tokio::time::timeout(stalled, stream.write_all(&piece)).await.is_ok() {}
}

/// Opens a connection whose kernel buffer for answers is small.
async fn connect_with_small_buffer(address: SocketAddr) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(4096).unwrap();
    socket.connect(address).await.unwrap()
}

/// The bound is documented in docs/operations/gateway-capacity.md.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "is slow: run tests/run.sh"]
async fn a_stalled_connection_takes_less_than_256_kib() {
    const CONNECTIONS: usize = 200;
    let head = format!("Host: a\r\nContent-Length: {LENGTH}\r\n\r\n");
    for (request, is_upload) in [
        ("GET / HTTP/1.1\r\nHost: a\r\n\r\n".to_owned(), false),
        (format!("PUT / HTTP/1.1\r\n{head}"), true),
    ] {
        let listener = TcpListener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.unwrap();
        let config = Config::to(listener.local_addr().unwrap());
        let (gateway, _home) = Gateway::start(&config).await;
        let before = memory_of(gateway.pid(), "VmRSS:");

        let mut stalled = JoinSet::new();
        for _ in 0..CONNECTIONS {
            let mut client = connect_with_small_buffer(gateway.address).await;
            client.write_all(request.as_bytes()).await.unwrap();
            let (mut upstream, _) = listener.accept().await.unwrap();
            skip_head(&mut upstream).await;
            let answer = format!("HTTP/1.1 200 OK\r\n{head}");
            stalled.spawn(async move {
                if is_upload {
                    fill(&mut client).await;
                } else {
                    upstream.write_all(answer.as_bytes()).await.unwrap();
                    fill(&mut upstream).await;
                }
                (client, upstream)
            });
        }
        let connections = soon("connections that stall", stalled.join_all()).await;

        let grown = memory_of(gateway.pid(), "VmRSS:").saturating_sub(before);
        let each = grown / u64::try_from(connections.len()).unwrap();
        assert!(each < 256, "{each} KiB per connection, upload: {is_upload}");
    }
}

#[tokio::test]
async fn events_arrive_one_by_one() {
    let piece = |text: &str| Step::Write(format!("{:x}\r\n{text}\r\n", text.len()).into_bytes());
    let head = "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\
                Transfer-Encoding: chunked\r\n\r\n";
    let upstream = Upstream::always(vec![
        Step::Write(head.into()),
        Step::Wait,
        piece("data: 1\n\n"),
        Step::Wait,
        piece("data: 2\n\n"),
        Step::Wait,
        Step::Write(b"0\r\n\r\n".to_vec()),
    ]);
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let mut client = gateway.send(&get("/events")).await;

    // Each wait below ends only if the piece arrives before the next one is sent.
    assert_eq!(client.head().await.unwrap().header("content-type"), Some("text/event-stream"));
    upstream.go();
    client.until(b"data: 1\n\n").await.unwrap();
    upstream.go();
    client.until(b"data: 2\n\n").await.unwrap();
    upstream.go();
    client.until(b"0\r\n\r\n").await.unwrap();
}

#[tokio::test]
async fn a_streamed_answer_that_is_cut_is_cut_for_the_client_too() {
    let head = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n";
    let upstream = Upstream::always(vec![Step::Write(head.into()), Step::Close]);
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let mut client = Client::connect(gateway.address).await;
    let request = get("/elsewhere");
    client.send(&request).await;
    assert!(client.try_answer_to(&request).await.is_none(), "an answer that looks whole");
    assert_eq!(upstream.count(), 1);
}
