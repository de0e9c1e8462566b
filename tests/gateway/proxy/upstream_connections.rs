//! Which connection a protected request uses, so that no answer reaches another request and no
//! request disappears on a connection that its upstream is closing.

use std::time::Duration;

use oncegate_testing::{Client, Config, Gateway, Step, Upstream, answer, get, post};

const CONNECTIONS: &str = "oncegate_upstream_connections_total";

fn reusing(upstream: &Upstream) -> Config {
    Config::to(upstream.address).upstream("keyed_connections: reuse")
}

#[tokio::test]
async fn an_upstream_that_swallows_a_reused_connection_costs_one_key() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&reusing(&upstream)).await;
    assert_eq!(gateway.ask(&post("first")).await.status, 201);
    // Closes each connection at its second request, as if that had come a moment too late.
    upstream.now(|_| vec![Step::Close]);
    assert_eq!(gateway.ask(&post("late")).await.code(), "upstream-interrupted");
    gateway.metric_is(CONNECTIONS, &[("event", "stale")], 1.0).await;
    upstream.now(|_| answer("201 Created", "", "done"));

    for number in 0..20 {
        assert_eq!(gateway.ask(&post(&format!("k-{number}"))).await.status, 201);
    }

    assert_eq!(upstream.connections(), 21, "each later request has a connection of its own");
    gateway.metric_is(CONNECTIONS, &[("event", "stale")], 1.0).await;
}

#[tokio::test]
async fn an_upstream_that_crashes_while_it_works_has_no_stale_connection() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&reusing(&upstream)).await;
    assert_eq!(gateway.ask(&post("first")).await.status, 201);
    upstream.now(|_| vec![Step::Wait, Step::Close]);
    let mut client = gateway.send(&post("charged")).await;
    upstream.received(2).await;

    // The time until the close is what is tested, so there is no event to wait for.
    tokio::time::sleep(Duration::from_secs(1)).await;
    upstream.go();

    assert_eq!(client.answer().await.code(), "upstream-interrupted");
    assert_eq!(gateway.ask(&post("charged")).await.code(), "outcome-unknown");
    assert_eq!((upstream.count(), upstream.connections()), (2, 1));
    assert!(gateway.metric(CONNECTIONS, &[("event", "stale")]).await < 1.0);
}

#[tokio::test]
async fn a_connection_is_not_used_in_the_last_second_that_the_upstream_announces() {
    for (timeout, connections) in [("timeout=1", 10), ("max=100, timeout=1", 10), ("timeout=60", 1)]
    {
        let lines = format!("Connection: keep-alive\r\nKeep-Alive: {timeout}\r\n");
        let upstream = Upstream::always(answer("201 Created", &lines, "done"));
        let (gateway, _home) = Gateway::start(&reusing(&upstream)).await;
        for number in 0..10 {
            let answer = gateway.ask(&post(&format!("k-{number}"))).await;
            assert_eq!((answer.status, answer.header("keep-alive")), (201, None));
        }
        assert_eq!(upstream.connections(), connections, "{timeout}");
    }
}

#[tokio::test]
async fn each_protected_request_has_a_connection_of_its_own() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let mut client = Client::connect(gateway.address).await;
    for number in 0..100 {
        client.send(&post(&format!("k-{number}"))).await;
        assert_eq!(client.answer().await.status, 201);
    }
    assert_eq!((upstream.count(), upstream.connections()), (100, 100));
}

#[tokio::test]
async fn no_request_follows_a_protected_204_or_304() {
    for status in ["204 No Content", "304 Not Modified"] {
        let upstream =
            Upstream::always(vec![Step::Write(format!("HTTP/1.1 {status}\r\n\r\n").into())]);
        let (gateway, _home) = Gateway::start(&reusing(&upstream)).await;
        for key in ["first", "next"] {
            assert_eq!(gateway.ask(&post(key)).await.status.to_string(), status[..3]);
        }
        assert_eq!(upstream.connections(), 2, "{status}");
    }
}

#[tokio::test]
async fn the_body_of_a_204_is_never_sent_as_another_answer() {
    let surplus = "HTTP/1.1 204 No Content\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n";
    let upstream = Upstream::always(vec![Step::Write(surplus.into())]);
    let (gateway, _home) = Gateway::start(&reusing(&upstream)).await;
    let change = post("k").method("PATCH");
    assert_eq!(gateway.ask(&change).await.status, 204);
    let replay = gateway.ask(&change).await;
    assert_eq!((replay.status, replay.is_replay()), (204, true));
    assert_eq!(gateway.ask(&get("/elsewhere")).await.status, 204);

    upstream.now(|_| answer("201 Created", "", "its own"));
    for request in [post("next"), get("/elsewhere")] {
        let next = gateway.ask(&request).await;
        assert_eq!((next.status, &*next.body), (201, &b"its own"[..]));
    }
    assert_eq!(upstream.executions("k"), 1);
}

#[tokio::test]
async fn what_an_upstream_sends_on_an_idle_connection_answers_nobody() {
    for late in ["HTTP/1.1 408 Request Timeout\r\nContent-Length: 0\r\n\r\n", "surplus"] {
        let mut script = answer("200 OK", "", "first");
        script.extend([Step::Wait, Step::Write(late.into()), Step::CloseAndReport]);
        let upstream = Upstream::always(script);
        let (gateway, _home) = Gateway::start(&reusing(&upstream)).await;
        assert_eq!(gateway.ask(&post("first")).await.status, 200);
        upstream.go();
        upstream.closed(1).await;
        upstream.now(|_| answer("201 Created", "", "its own"));
        let next = gateway.ask(&post("next")).await;
        assert_eq!((next.status, &*next.body), (201, &b"its own"[..]));
        assert_eq!((upstream.executions("next"), upstream.connections()), (1, 2));
    }
}

#[tokio::test]
async fn an_answer_with_150_header_lines_is_stored_and_replayed() {
    let lines: Vec<_> = (0..150).map(|number| format!("X-Line-{number}: {number}\r\n")).collect();
    let upstream = Upstream::always(answer("201 Created", &lines.concat(), "done"));
    let (gateway, _home) = Gateway::start(&reusing(&upstream)).await;
    let first = gateway.ask(&post("k")).await;
    assert_eq!((first.status, first.header("x-line-149")), (201, Some("149")));
    let replay = gateway.ask(&post("k")).await;
    assert_eq!((replay.is_replay(), replay.lasting()), (true, first.lasting()));
    assert_eq!(upstream.count(), 1);
}

/// The kernel has taken the whole request, but the upstream may not have read it.
#[tokio::test]
async fn no_request_follows_a_large_one_that_was_refused() {
    let upstream = Upstream::always(answer("401 Unauthorized", "", "no"));
    let (gateway, _home) = Gateway::start(&reusing(&upstream)).await;
    assert_eq!(gateway.ask(&post("large").body(vec![b'x'; 32 * 1024])).await.status, 401);
    assert_eq!(gateway.ask(&post("next")).await.status, 401);
    assert_eq!(gateway.ask(&post("last")).await.status, 401);
    assert_eq!(upstream.connections(), 2);
}
