//! Connections of HTTP/2: their deadlines, their limits and their end.
//!
//! `tests/gateway/proxy/http2` plays malicious clients against the whole gateway.

use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::{
    body::Incoming,
    client::conn::http2::{Builder, Connection, SendRequest},
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, DuplexStream},
    sync::mpsc,
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};

use super::support::{Client, LARGE, SOON, Seen, connect, connect_with, settings};
use crate::server::{Limits, Settings, first_bytes::PREFACE};

type Driver = Connection<TokioIo<DuplexStream>, Full<Bytes>, TokioExecutor>;

/// The most bytes of an answer that the client accepts before it has read some.
const WINDOW: u32 = 16 * 1024;

/// A client of HTTP/2 in paused time.
struct Http2 {
    requests: SendRequest<Full<Bytes>>,
    seen: mpsc::UnboundedReceiver<Seen>,
    gate: std::sync::Arc<tokio::sync::Semaphore>,
    drain: tokio_util::sync::CancellationToken,
    /// Ends with the connection.
    ended: JoinHandle<hyper::Result<()>>,
}

// === impl Http2 ===

impl Http2 {
    async fn over(client: Client) -> Self {
        let Client { stream, echo, seen, drain, .. } = client;
        let (requests, driver): (_, Driver) = Builder::new(TokioExecutor::new())
            .initial_stream_window_size(WINDOW)
            .handshake(TokioIo::new(stream))
            .await
            .unwrap();
        Self { requests, seen, gate: echo.gate.clone(), drain, ended: tokio::spawn(driver) }
    }

    /// Sends a request in a task of its own.
    fn send(&self, path: &str) -> JoinHandle<hyper::Result<Response<Incoming>>> {
        let body = Full::from("hi");
        let request = Request::post(format!("http://x{path}")).body(body).unwrap();
        let mut requests = self.requests.clone();
        tokio::spawn(async move { requests.send_request(request).await })
    }

    async fn ask(&self, path: &str) -> String {
        let answer = self.send(path).await.unwrap().unwrap();
        let body = answer.into_body().collect().await.unwrap().to_bytes();
        String::from_utf8(body.to_vec()).unwrap()
    }

    async fn ends(&mut self) {
        // It has no other end than a GOAWAY.
        timeout(SOON, &mut self.ended).await.expect("it ends").unwrap().unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn one_connection_serves_requests_side_by_side() {
    let mut client = Http2::over(connect()).await;
    let gated = client.send("/gated");
    assert_eq!(client.seen.recv().await.unwrap().target, "/gated");
    assert_eq!(client.ask("/x").await, "first /x hi;");
    assert!(!gated.is_finished());
    client.gate.add_permits(1);
    assert_eq!(gated.await.unwrap().unwrap().status(), 200);
}

#[tokio::test(start_paused = true)]
async fn an_idle_connection_ends_after_exactly_its_timeout() {
    let mut client = Http2::over(connect()).await;
    for _ in 0..3 {
        sleep(Duration::from_secs(50)).await;
        client.ask("/x").await;
    }
    let began = Instant::now();
    sleep(Duration::from_mins(1)).await;
    client.ends().await;
    assert_eq!(began.elapsed(), settings().keep_alive);
}

#[tokio::test(start_paused = true)]
async fn a_head_that_stays_incomplete_ends_the_connection_after_exactly_its_timeout() {
    let mut client = connect();
    let settings_frame = b"\0\0\0\x04\0\0\0\0\0";
    client.stream.write_all(&[PREFACE, settings_frame].concat()).await.unwrap();
    sleep(Duration::from_secs(30)).await;
    let began = Instant::now();
    // One byte, without the flag that ends the head.
    client.stream.write_all(b"\0\0\x01\x01\0\0\0\0\x01\x82").await.unwrap();
    let mut answer = Vec::new();
    let reading = client.stream.read_to_end(&mut answer);
    timeout(SOON, reading).await.expect("it closes").unwrap();
    assert_eq!(began.elapsed(), settings().limits.header_timeout);
}

#[tokio::test(start_paused = true)]
async fn a_client_that_takes_nothing_of_an_answer_loses_only_that_answer() {
    let client = Http2::over(connect()).await;
    let began = Instant::now();
    let unread = client.send("/large").await.unwrap().unwrap();
    let gated = client.send("/gated");
    sleep(settings().write_timeout / 2).await;
    assert_eq!(client.ask("/x").await, "first /x hi;");

    // The stream is reset, and the connection ends after its other requests.
    sleep(settings().write_timeout).await;
    client.gate.add_permits(1);
    assert_eq!(gated.await.unwrap().unwrap().status(), 200);
    client.ended.await.unwrap().ok();
    assert!(unread.into_body().collect().await.is_err());
    assert!(began.elapsed() < settings().write_timeout * 2);
}

#[tokio::test(start_paused = true)]
async fn a_client_that_reads_slowly_gets_all_of_its_answer() {
    let client = Http2::over(connect()).await;
    let mut answer = client.send("/large").await.unwrap().unwrap();
    let mut read = 0;
    while let Some(frame) = answer.frame().await {
        read += frame.unwrap().into_data().unwrap().len();
        sleep(settings().write_timeout / 20).await;
    }
    assert_eq!(read, LARGE);
}

/// Moves the start of the drain through the life of a request.
#[tokio::test(start_paused = true)]
async fn a_drain_answers_every_request_that_was_sent_before_the_client_knew() {
    let mut answered = 0;
    for turns in 0..20 {
        let mut client = Http2::over(connect()).await;
        let under_way = client.send("/gated");
        client.seen.recv().await.unwrap();
        let drain = client.drain.clone();
        tokio::spawn(async move {
            for _ in 0..turns {
                tokio::task::yield_now().await;
            }
            drain.cancel();
        });
        match client.send("/late").await.unwrap() {
            Ok(answer) => answered += usize::from(answer.status() == 200),
            // The client can send it again, because the server has ignored it.
            Err(_) => assert!(client.seen.try_recv().is_err(), "lost after {turns} turns"),
        }
        client.gate.add_permits(1);
        assert_eq!(under_way.await.unwrap().unwrap().status(), 200);
        client.ends().await;
    }
    assert!(answered > 0);
}

#[tokio::test(start_paused = true)]
async fn after_its_maximum_age_a_connection_ends_with_its_last_answer() {
    let limits = Limits { max_connection_age: Duration::from_mins(10), ..settings().limits };
    let mut client = Http2::over(connect_with(Settings { limits, ..settings() })).await;
    let gated = client.send("/gated");
    sleep(Duration::from_mins(12)).await;
    assert!(!client.ended.is_finished());
    client.gate.add_permits(1);
    assert_eq!(gated.await.unwrap().unwrap().status(), 200);
    client.ends().await;
}

#[tokio::test]
async fn a_preface_that_arrives_byte_by_byte_is_recognized() {
    let mut client = connect();
    for byte in PREFACE {
        client.stream.write_all(&[*byte]).await.unwrap();
        tokio::task::yield_now().await;
    }
    let mut first = [0; 9];
    client.stream.read_exact(&mut first).await.unwrap();
    assert_eq!(first[3], 4, "a SETTINGS frame");
    drop(client.stream);
    timeout(SOON, client.served).await.expect("it ends").unwrap();
}

/// The end of the answer is in the gateway's buffers, so its request counts as answered.
#[tokio::test(start_paused = true)]
async fn a_drain_waits_for_a_client_that_still_reads_its_last_answer() {
    let mut client = connect();
    let settings_frame = b"\0\0\x06\x04\0\0\0\0\0\0\x04\0\xf0\0\0";
    let window_update = b"\0\0\x04\x08\0\0\0\0\0\0\xf0\0\0";
    let get_large = b"\0\0\x0d\x01\x05\0\0\0\x01\x82\x86\x41\x01x\x44\x06/large";
    let request = [PREFACE, settings_frame, window_update, get_large].concat();
    client.stream.write_all(&request).await.unwrap();
    let mut read = 0;
    let mut part = vec![0; 16 * 1024];
    while read < LARGE - 96 * 1024 {
        read += client.stream.read(&mut part).await.unwrap();
    }
    client.drain.cancel();
    loop {
        sleep(settings().limits.header_timeout + Duration::from_secs(1)).await;
        match client.stream.read(&mut part).await.unwrap() {
            0 => break,
            more => read += more,
        }
    }
    assert!(read > LARGE, "{read} bytes");
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_breaks_off_arrives_as_far_as_it_came_and_resets_only_its_stream() {
    let client = Http2::over(connect()).await;
    for length in [0, 4, 2000, WINDOW as usize + 1, LARGE] {
        let mut answer = client.send(&format!("/broken/{length}")).await.unwrap().unwrap();
        let mut read = 0;
        while let Ok(frame) = answer.frame().await.expect("it never looks complete") {
            read += frame.into_data().unwrap().len();
            sleep(Duration::from_millis(1)).await;
        }
        assert_eq!(read, length);
        assert_eq!(client.ask("/x").await, "first /x hi;");
    }
}
