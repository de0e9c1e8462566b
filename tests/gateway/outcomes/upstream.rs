//! Upstreams that fail, and what that means for the key.

use std::{future::pending, net::SocketAddr};

use oncegate_testing::{
    Answer, Client, Config, Gateway, Home, Refusing, Script, Step, Upstream, answer, get, post,
};
use rustix::process::Signal;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

async fn start(upstream: &Upstream) -> (Gateway, Home) {
    Gateway::start(&Config::to(upstream.address)).await
}

fn status_and_code(answer: &Answer) -> (u16, String) {
    (answer.status, answer.code())
}

fn raw(bytes: impl AsRef<[u8]>) -> Step {
    Step::Write(bytes.as_ref().to_vec())
}

#[tokio::test]
async fn an_answer_that_is_cut_over_long_or_not_http_makes_the_key_unknown() {
    let head = "HTTP/1.1 200 OK\r\n";
    let scripts: [(&str, Script); 15] = [
        (
            "in an unknown coding",
            vec![raw(format!("{head}Transfer-Encoding: gzip\r\n\r\ncoded")), Step::Close],
        ),
        (
            "in two codings",
            vec![raw(format!(
                "{head}Transfer-Encoding: gzip, chunked\r\n\r\n5\r\ncoded\r\n0\r\n\r\n"
            ))],
        ),
        ("closed at once", vec![Step::Close]),
        ("reset", vec![Step::Reset]),
        ("cut in its head", vec![raw(&head[..10]), Step::Close]),
        ("cut in its body", vec![raw(format!("{head}Content-Length: 9\r\n\r\nhalf")), Step::Close]),
        (
            "cut in a chunk",
            vec![raw(format!("{head}Transfer-Encoding: chunked\r\n\r\n9\r\nhalf")), Step::Close],
        ),
        ("over-long", vec![raw(format!("{head}Content-Length: 2\r\n\r\nover-long"))]),
        ("not HTTP", vec![raw("220 smtp.test ESMTP\r\n\r\n")]),
        ("framed badly", vec![raw(format!("{head}Content-Length: many\r\n\r\n"))]),
        (
            "framed twice",
            vec![raw(format!("{head}Content-Length: 2\r\nContent-Length: 4\r\n\r\nover"))],
        ),
        (
            "reset before its end",
            vec![raw(format!("{head}Connection: close\r\n\r\nhalf")), Step::Reset],
        ),
        ("with an endless head", vec![raw(format!("{head}X-Long: {}\r\n", "x".repeat(300_000)))]),
        (
            "with nothing but interim answers",
            vec![raw("HTTP/1.1 100 Continue\r\n\r\n"), Step::Close],
        ),
        ("of another protocol", vec![raw("HTTP/1.1 101 Switching\r\nUpgrade: x\r\n\r\n")]),
    ];
    for (what, script) in scripts {
        let upstream = Upstream::always(script);
        let (gateway, _home) = start(&upstream).await;
        let first = gateway.ask(&post("k")).await;
        assert_eq!(status_and_code(&first), (502, "upstream-interrupted".into()), "{what}");
        assert_eq!(first.json()["outcome"], "unknown");

        upstream.now(|_| answer("200 OK", "", "late"));
        let retry = gateway.ask(&post("k")).await;

        assert_eq!(status_and_code(&retry), (409, "outcome-unknown".into()), "{what}");
        assert_eq!(upstream.count(), 1, "{what}");
    }
}

/// Such an answer is not stored, but it shows that the request ran.
#[tokio::test]
async fn a_keyed_answer_that_is_cut_beyond_what_is_stored_looks_cut_and_runs_once() {
    let half = "x".repeat(2048);
    for (key, body) in [
        ("length", format!("Content-Length: 4096\r\n\r\n{half}")),
        ("chunks", format!("Transfer-Encoding: chunked\r\n\r\n800\r\n{half}\r\n")),
    ] {
        let script = format!("HTTP/1.1 200 OK\r\n{body}").into_bytes();
        let upstream = Upstream::always(vec![Step::Write(script), Step::Close]);
        let config = Config::to(upstream.address).rules("max_stored_body: 1KiB");
        let (gateway, _home) = Gateway::start(&config).await;
        let mut client = gateway.send(&post(key)).await;
        assert!(client.try_answer_to(&post(key)).await.is_none(), "an answer that looks whole");

        let retry = gateway.ask(&post(key)).await;

        assert_eq!(retry.code(), "not-replayable", "{key}");
        assert_eq!(upstream.count(), 1, "{key}");
    }
}

/// The bound is documented in docs/reference/limitations.md.
#[tokio::test]
async fn an_answer_with_a_head_of_almost_256_kib_is_stored_and_replayed() {
    let lines = format!("X-Long: {}\r\n", "x".repeat(255 * 1024));
    let upstream = Upstream::always(answer("201 Created", &lines, "done"));
    let (gateway, _home) = start(&upstream).await;
    let first = gateway.ask(&post("k")).await;
    assert_eq!((first.status, first.header("x-long").unwrap().len()), (201, 255 * 1024));
    let replay = gateway.ask(&post("k")).await;
    assert_eq!((replay.is_replay(), replay.lasting()), (true, first.lasting()));
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn an_answer_that_ends_with_its_connection_is_whole() {
    for head in ["HTTP/1.1 200 OK\r\nConnection: close", "HTTP/1.0 200 OK"] {
        let script = vec![raw(format!("{head}\r\n\r\nto the end")), Step::Close];
        let upstream = Upstream::always(script);
        let (gateway, _home) = start(&upstream).await;
        assert_eq!(gateway.ask(&post("k")).await.body, b"to the end");
        let replay = gateway.ask(&post("k")).await;
        assert_eq!((replay.is_replay(), &*replay.body), (true, &b"to the end"[..]));
        let plain = gateway.ask(&get("/elsewhere")).await;
        assert_eq!((plain.status, &*plain.body), (200, &b"to the end"[..]));
    }
}

/// With both lengths, two parsers could read two different answers (RFC 9112 section 6.3).
#[tokio::test]
async fn an_answer_with_chunks_and_a_length_has_the_length_of_its_chunks() {
    let script =
        vec![raw("HTTP/1.1 200 OK\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n\
                           5\r\nabcde\r\n0\r\n\r\n")];
    let upstream = Upstream::always(script);
    let (gateway, _home) = start(&upstream).await;
    for request in [post("k"), post("k"), get("/elsewhere"), get("/v1/charges/x")] {
        let answer = gateway.ask(&request).await;
        assert_eq!((answer.status, &*answer.body), (200, &b"abcde"[..]));
        assert_ne!(answer.header("content-length"), Some("3"));
    }
}

#[tokio::test]
async fn interim_answers_are_not_the_answer() {
    let interim = "HTTP/1.1 103 Early Hints\r\nLink: <a>\r\n\r\n";
    let mut script = vec![raw(interim), raw("HTTP/1.1 100 Continue\r\n\r\n")];
    script.extend(answer("201 Created", "", "done"));
    let upstream = Upstream::always(script);
    let (gateway, _home) = start(&upstream).await;
    for request in [post("k"), post("k"), get("/elsewhere")] {
        let answer = gateway.ask(&request).await;
        assert_eq!((answer.status, &*answer.body), (201, &b"done"[..]));
    }
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn an_upstream_that_closes_after_each_answer_makes_no_key_unknown() {
    let mut script = answer("201 Created", "", "done");
    script.push(Step::CloseAndReport);
    let upstream = Upstream::always(script);
    let config = Config::to(upstream.address).upstream("keyed_connections: reuse");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut client = Client::connect(gateway.address).await;
    for number in 0..100 {
        client.send(&post(&format!("k-{number}"))).await;
        assert_eq!(client.answer().await.status, 201, "request {number}");
        // Without this wait, the next request could be sent before the close arrives.
        upstream.closed(number + 1).await;
    }
    assert_eq!(upstream.count(), 100);
}

#[tokio::test]
async fn connections_can_be_used_again() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).upstream("keyed_connections: reuse");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut client = Client::connect(gateway.address).await;
    for number in 0..20 {
        client.send(&post(&format!("k-{number}"))).await;
        assert_eq!(client.answer().await.status, 201);
    }
    assert_eq!((upstream.count(), upstream.connections()), (20, 1));
}

#[tokio::test]
async fn nothing_sent_frees_the_key_however_often() {
    let refusing = Refusing::new();
    let (gateway, _home) = Gateway::start(&Config::to(refusing.address).durable()).await;
    for _ in 0..3 {
        let refused = gateway.ask(&post("k")).await;
        assert_eq!(status_and_code(&refused), (502, "upstream-unreachable".into()));
        assert_eq!(refused.json()["outcome"], "not_sent");
    }
    let upstream = refusing.listen();
    // The key is free, so even a different request may use it.
    assert_eq!(gateway.ask(&post("k").body("amount=6")).await.status, 201);
    assert_eq!(upstream.count(), 1);
    assert_eq!(upstream.last().header("idempotency-attempt"), Some("1"));
}

#[tokio::test]
async fn requests_succeed_while_one_endpoint_is_up() {
    for balance in ["least_requests", "round_robin"] {
        let (alive, dead) = (Upstream::start(), Refusing::new());
        let config = Config::to_all([dead.address, alive.address]);
        let config = config.upstream(&format!("balance: {balance}"));
        let (gateway, _home) = Gateway::start(&config).await;
        for number in 0..10 {
            assert_eq!(gateway.ask(&post(&format!("k-{number}"))).await.status, 201);
        }
        assert_eq!(alive.count(), 10);
    }
}

#[tokio::test]
async fn endpoints_share_the_requests() {
    for balance in ["least_requests", "round_robin"] {
        let (one, two) = (Upstream::start(), Upstream::start());
        let config = Config::to_all([one.address, two.address]);
        let config = config.upstream(&format!("balance: {balance}"));
        let (gateway, _home) = Gateway::start(&config).await;
        for number in 0..10 {
            gateway.ask(&post(&format!("k-{number}"))).await;
        }
        assert_eq!((one.count(), two.count()), (5, 5), "{balance}");
    }
}

#[tokio::test]
async fn an_attempt_that_sent_nothing_does_not_free_a_key_that_an_earlier_one_left_unknown() {
    let upstream = Upstream::always(vec![Step::Close]);
    let config = Config::to(upstream.address).durable().rules("unknown_outcome: retry");
    let (gateway, home) = Gateway::start(&config).await;
    gateway.ask(&post("k")).await;
    gateway.kill();
    let refusing = Refusing::new();
    let away = Config::to(refusing.address).durable().rules("unknown_outcome: retry");
    let gateway = home.start(&away).await;
    let refused = gateway.ask(&post("k")).await;
    assert_eq!(status_and_code(&refused), (502, "upstream-unreachable".into()));
    assert_eq!(refused.json()["outcome"], "unknown");
    assert_eq!(gateway.ask(&post("k").body("amount=6")).await.code(), "key-reused");
    gateway.kill();
    let reject = Config::to(refusing.address).durable();
    let gateway = home.start(&reject).await;
    assert_eq!(gateway.ask(&post("k")).await.code(), "outcome-unknown");
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_request_to_an_unknown_host_name_is_not_sent() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address)).await;
    drop(gateway);
    let file = Config::to(upstream.address).upstream("connect_timeout: 5s").text("");
    let file = file.replace(&upstream.address.to_string(), "nobody.invalid:80");
    let gateway = home.start_with(&file).await;
    let refused = gateway.ask(&post("k")).await;
    assert_eq!(status_and_code(&refused), (502, "upstream-unreachable".into()));
    assert_eq!(refused.json()["outcome"], "not_sent");
}

/// Answers each request after its head and never reads the body.
async fn hasty(listener: TcpListener) {
    loop {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut read = Vec::new();
        while !read.windows(4).any(|window| window == b"\r\n\r\n") {
            assert!(stream.read_buf(&mut read).await.unwrap() > 0);
        }
        let early = "HTTP/1.1 413 Too Large\r\nContent-Length: 5\r\nConnection: close\r\n\r\nearly";
        stream.write_all(early.as_bytes()).await.unwrap();
        // Keeps the connection open, because a reset could arrive before the answer.
        tokio::spawn(async move {
            let _stream = stream;
            pending::<()>().await;
        });
    }
}

#[tokio::test]
async fn an_answer_that_comes_before_the_request_is_read_is_the_answer() {
    let listener = TcpListener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.unwrap();
    let config = Config::to(listener.local_addr().unwrap()).rules("max_request_body: 64MiB");
    let config = config.limits("buffered_bodies: 256MiB");
    let (gateway, _home) = Gateway::start(&config).await;
    let upstream = tokio::spawn(hasty(listener));
    // More than the buffers of both sockets hold.
    let large = post("k").body(vec![b'x'; 16 * 1024 * 1024]);
    let first = gateway.ask(&large).await;
    assert_eq!((first.status, &*first.body), (413, &b"early"[..]));
    assert_eq!(gateway.ask(&large).await.lasting(), first.lasting());
    upstream.abort();
}

/// A server that refuses a request by its head closes the connection with the body unread, and so
/// the kernel resets it. The gateway may notice the reset before the answer.
#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn an_answer_before_a_reset_is_the_answer() {
    let listener = TcpListener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.unwrap();
    let config = Config::to(listener.local_addr().unwrap()).rules("max_request_body: 64MiB");
    let config = config.limits("buffered_bodies: 256MiB");
    let (gateway, _home) = Gateway::start(&config).await;
    let upstream = tokio::spawn(async move {
        let mut accepted = 0;
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            accepted += 1;
            assert!(stream.read(&mut [0; 1024]).await.unwrap() > 0);
            let refusal = "HTTP/1.1 401 Unauthorized\r\nContent-Length: 2\r\n\r\nno";
            stream.write_all(refusal.as_bytes()).await.unwrap();
            drop(stream);
            if accepted == 20 {
                return;
            }
        }
    });
    // More than the buffers of both sockets hold.
    let large = post("k").body(vec![b'x'; 16 * 1024 * 1024]);
    for _ in 0..20 {
        let refused = gateway.ask(&large).await;
        assert_eq!((refused.status, &*refused.body), (401, &b"no"[..]));
    }
    upstream.await.unwrap();
}

#[tokio::test]
async fn a_gateway_that_was_paused_while_its_upstream_answered_stores_the_answer() {
    let upstream = Upstream::holding();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).durable()).await;
    let mut client = gateway.send(&post("k")).await;
    upstream.received(1).await;
    gateway.signal(Signal::STOP);
    upstream.go();
    let mut retry = gateway.send(&post("k")).await;
    gateway.signal(Signal::CONT);
    let first = client.answer().await;
    assert_eq!(first.status, 201);
    assert_eq!(retry.answer().await.lasting(), first.lasting());
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_gateway_that_was_paused_beyond_its_request_timeout_stores_the_answer() {
    let upstream = Upstream::holding();
    let config = Config::to(upstream.address).upstream("request_timeout: 2s");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut client = gateway.send(&post("k")).await;
    upstream.received(1).await;
    gateway.signal(Signal::STOP);
    // The length of the pause is what this tests.
    tokio::time::sleep(std::time::Duration::from_millis(2100)).await;
    upstream.go();
    tokio::time::sleep(std::time::Duration::from_millis(200)).await;
    gateway.signal(Signal::CONT);
    assert_eq!((client.answer().await.status, upstream.count()), (201, 1));
}
