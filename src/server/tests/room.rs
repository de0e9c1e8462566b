//! How connections make room for a client that waits at the limit.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::Request;
use http_body_util::Empty;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use oncegate_tower::message::headers::TrustedProxies;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{self, sleep, timeout},
};

use super::support::{LARGE, Running, SOON, read_to_end, read_until, settings, start};
use crate::server::{Limits, Settings, first_bytes::PREFACE};

const LONG: Duration = Duration::from_hours(1);

/// Settings under which no deadline makes room.
fn limited(max_connections: usize) -> Settings {
    let limits = Limits { max_connections, header_timeout: LONG, ..settings().limits };
    Settings { limits, keep_alive: LONG, linger: LONG, ..settings() }
}

fn get(target: &str) -> String {
    format!("GET {target} HTTP/1.1\r\nHost: x\r\n\r\n")
}

async fn send(running: &Running, bytes: impl AsRef<[u8]>) -> TcpStream {
    let mut stream = running.connect().await;
    stream.write_all(bytes.as_ref()).await.unwrap();
    stream
}

/// Makes a request, and returns whether its response announces the end of the connection.
async fn is_last(stream: &mut TcpStream) -> bool {
    stream.write_all(get("/x").as_bytes()).await.unwrap();
    read_until(stream, "/x ;").await.contains("connection: close")
}

/// A new connection that has had a response.
async fn served(running: &Running) -> TcpStream {
    let mut stream = send(running, get("/x")).await;
    read_until(&mut stream, "/x ;").await;
    stream
}

/// Lets the server read what has arrived, and lets its idle connections grow old.
async fn pass_a_second() {
    time::pause();
    sleep(Duration::from_secs(1)).await;
    time::resume();
}

async fn until_a_client_waits(metrics: &PrometheusHandle) {
    let counted = async {
        while !metrics.render().contains("oncegate_connections_waited_total 1\n") {
            sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(SOON, counted).await.expect("the waiting client is counted");
}

#[tokio::test]
async fn only_the_longest_idle_connection_closes_for_a_new_client() {
    let running = start(&limited(3));
    let mut first = served(&running).await;
    let mut second = served(&running).await;
    let mut third = served(&running).await;
    assert!(!is_last(&mut first).await);
    pass_a_second().await;

    let _new = served(&running).await;

    assert_eq!(read_to_end(&mut second).await, "");
    assert!(!is_last(&mut first).await && !is_last(&mut third).await);
}

#[tokio::test]
async fn a_client_that_has_left_closes_no_connection() {
    let running = start(&limited(1));
    let mut idle = served(&running).await;
    pass_a_second().await;

    // The server can't run in between.
    drop(std::net::TcpStream::connect(running.address).unwrap());
    pass_a_second().await;

    assert!(!is_last(&mut idle).await);
}

#[tokio::test]
async fn a_connection_that_has_sent_nothing_makes_room() {
    let networks = vec!["127.0.0.0/8".parse().unwrap()];
    let proxies = TrustedProxies { networks, headers: Vec::new() };
    for (proxy_protocol, header) in [(None, ""), (Some(proxies), "PROXY UNKNOWN\r\n")] {
        let running = start(&Settings { proxy_protocol, ..limited(1) });
        let mut silent = running.connect().await;

        let mut new = send(&running, header.to_owned() + &get("/new")).await;

        read_until(&mut new, "/new ;").await;
        assert_eq!(read_to_end(&mut silent).await, "");
    }
}

#[tokio::test]
async fn a_waiting_client_is_counted_and_the_next_response_makes_room_for_it() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _local = metrics::set_default_local_recorder(&recorder);
    let mut running = start(&limited(2));
    let mut busy = [send(&running, get("/gated")).await, send(&running, get("/gated")).await];
    running.next_seen().await;
    running.next_seen().await;
    let mut new = send(&running, get("/new")).await;
    until_a_client_waits(&recorder.handle()).await;
    pass_a_second().await;
    assert!(running.seen.is_empty(), "the limit holds");

    running.echo.gate.add_permits(2);

    let mut closed = 0;
    for stream in &mut busy {
        closed += usize::from(read_until(stream, "/gated ;").await.contains("connection: close"));
    }
    assert_eq!(closed, 1);
    read_until(&mut new, "/new ;").await;
}

#[tokio::test]
async fn a_head_that_has_begun_is_served_although_a_client_waits() {
    let running = start(&limited(1));
    let mut slow = served(&running).await;
    slow.write_all(b"G").await.unwrap();
    pass_a_second().await;
    let mut new = send(&running, get("/new")).await;
    pass_a_second().await;

    slow.write_all(&get("/slow").as_bytes()[1..]).await.unwrap();

    assert!(read_to_end(&mut slow).await.ends_with("/slow ;"));
    read_until(&mut new, "/new ;").await;
}

#[tokio::test]
async fn a_head_that_began_during_the_previous_request_is_served() {
    let running = start(&limited(1));
    let mut slow = send(&running, get("/x") + "G").await;
    read_until(&mut slow, "/x ;").await;
    let _new = served(&running).await;

    slow.write_all(&get("/slow").as_bytes()[1..]).await.unwrap();

    assert!(read_to_end(&mut slow).await.ends_with("/slow ;"));
}

#[tokio::test]
async fn a_stop_serves_a_head_that_has_begun_after_an_earlier_request() {
    let running = start(&limited(1));
    let mut slow = served(&running).await;
    // The runtime doesn't notice this byte before the server stops.
    slow.write_all(b"G").await.unwrap();
    let _stopping = running.begin_shutdown();
    pass_a_second().await;

    slow.write_all(&get("/slow").as_bytes()[1..]).await.unwrap();

    assert!(read_to_end(&mut slow).await.ends_with("/slow ;"));
}

#[tokio::test]
async fn a_client_that_waits_at_a_stop_or_a_handover_is_served() {
    for is_handover in [false, true] {
        let settings = limited(1);
        let mut running = start(&settings);
        let mut busy = send(&running, get("/gated")).await;
        running.next_seen().await;
        let mut waiting = send(&running, get("/new")).await;
        pass_a_second().await;
        let gate = Arc::clone(&running.echo.gate);

        if is_handover {
            settings.replaced.cancel();
        }
        let _stopping = running.begin_shutdown();

        read_until(&mut waiting, "/new ;").await;
        gate.add_permits(1);
        read_until(&mut busy, "/gated ;").await;
    }
}

#[tokio::test]
async fn an_idle_client_of_http2_gets_goaway_and_need_not_confirm_it() {
    let running = start(&limited(1));
    let no_settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    let mut idle = send(&running, [PREFACE, &no_settings].concat()).await;

    let _new = served(&running).await;

    let mut frames = Vec::new();
    let goaway = [0, 0, 8, 7, 0, 0, 0, 0, 0];
    while !frames.ends_with(&goaway) {
        let byte = timeout(SOON, idle.read_u8()).await;
        frames.push(byte.unwrap().unwrap());
    }
}

#[tokio::test]
async fn clients_of_http2_that_never_confirm_goaway_hold_up_no_new_client() {
    let running = start(&limited(1));
    let no_settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    let mut silent = Vec::new();
    // More than can be leaving at once.
    for _ in 0..4 {
        let mut stream = send(&running, [PREFACE, &no_settings].concat()).await;
        timeout(SOON, stream.read_u8()).await.expect("it is served").unwrap();
        silent.push(stream);
        pass_a_second().await;
    }

    served(&running).await;
}

#[tokio::test]
async fn a_busy_client_of_http2_makes_room_after_its_response() {
    let mut running = start(&limited(1));
    let stream = TokioIo::new(running.connect().await);
    let (mut requests, driver) = http2::handshake(TokioExecutor::new(), stream).await.unwrap();
    let ended = tokio::spawn(driver);
    let request = Request::get("http://x/gated").body(Empty::<Bytes>::new()).unwrap();
    let response = requests.send_request(request);
    running.next_seen().await;
    let mut new = send(&running, get("/new")).await;
    pass_a_second().await;
    assert!(running.seen.is_empty(), "the limit holds");

    running.echo.gate.add_permits(1);

    assert_eq!(response.await.unwrap().status(), 200);
    read_until(&mut new, "/new ;").await;
    timeout(SOON, ended).await.unwrap().unwrap().unwrap();
}

#[tokio::test]
async fn a_request_that_the_runtime_has_not_noticed_yet_is_served() {
    for has_served in [false, true] {
        let running = start(&limited(1));
        let mut idle = if has_served { served(&running).await } else { running.connect().await };
        pass_a_second().await;
        let _new = std::net::TcpStream::connect(running.address).unwrap();
        // The runtime notices the new client, and runs this task before the server.
        tokio::task::yield_now().await;

        idle.write_all(get("/late").as_bytes()).await.unwrap();

        assert!(read_to_end(&mut idle).await.ends_with("/late ;"));
    }
}

#[tokio::test]
async fn a_response_that_is_being_written_ends_before_its_connection_makes_room() {
    let running = start(&limited(1));
    // More than the buffers of the sockets hold.
    let body = "x".repeat(16 * LARGE);
    let head = format!("POST /x HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n", body.len());
    let mut slow = send(&running, head + &body).await;
    read_until(&mut slow, "/x ").await;
    let mut new = send(&running, get("/new")).await;
    pass_a_second().await;

    assert_eq!(read_to_end(&mut slow).await.len(), body.len() + ";".len());
    read_until(&mut new, "/new ;").await;
}
