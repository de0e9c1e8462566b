//! Every limit: requests just within it, and the answers to requests beyond it.

use oncegate_testing::{Client, Config, Gateway, Home, Step, Upstream, answer, get, post, soon};
use rustix::process::{Resource, getrlimit};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

async fn start(change: impl FnOnce(Config) -> Config) -> (Upstream, Gateway, Home) {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&change(Config::to(upstream.address))).await;
    (upstream, gateway, home)
}

#[tokio::test]
async fn a_body_over_the_limit_is_refused_before_it_is_read_or_anything_is_forwarded() {
    let (upstream, gateway, _home) = start(|config| config.rules("max_request_body: 10B")).await;
    assert_eq!(gateway.ask(&post("k").body("0123456789")).await.status, 201);
    let refused = gateway.ask(&post("l").body("0123456789x")).await;
    assert_eq!((refused.status, refused.code().as_str()), (413, "request-too-large"));
    assert_eq!(refused.json()["new_key_safe"], false);

    let announced = post("l").body("").header("Content-Length", "1000000000");
    let mut client = Client::connect(gateway.address).await;
    client.send_bytes(&announced.head()).await;
    assert_eq!(client.answer().await.status, 413);
    let chunked = post("l").body("").header("Transfer-Encoding", "chunked");
    let mut client = gateway.send(&chunked).await;
    client.send_bytes(b"b\r\n0123456789x\r\n").await;
    assert_eq!(client.answer().await.status, 413);

    let asking = announced.header("Expect", "100-continue");
    let mut client = Client::connect(gateway.address).await;
    client.send_bytes(&asking.head()).await;
    let answer = client.answer().await;
    assert_eq!((answer.status, answer.interim.len()), (413, 0), "the client was asked to continue");

    // No lock was taken for it.
    assert_eq!(gateway.ask(&post("l")).await.status, 201);
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn a_client_that_is_still_sending_can_read_that_its_body_is_too_large() {
    let (upstream, gateway, _home) = start(|config| config).await;
    let mut client = Client::connect(gateway.address).await;
    let request = post("k").body(vec![b'x'; 10 * 1024 * 1024]).bytes();
    let (mut reading, mut writing) = client.stream.split();
    let mut read = Vec::new();
    let sent = async {
        // The gateway may close the connection before it has read everything.
        writing.write_all(&request).await.ok();
        writing.shutdown().await.ok();
    };
    let received = async {
        // After a reset, only the bytes that were read before it count.
        reading.read_to_end(&mut read).await.ok();
    };
    soon("the answer to a large body", async { tokio::join!(sent, received) }).await;
    let text = String::from_utf8_lossy(&read);
    assert!(text.starts_with("HTTP/1.1 413 "), "{text}");
    assert!(text.contains("request-too-large"), "{text}");
    assert_eq!(upstream.count(), 0);
}

#[tokio::test]
async fn a_head_that_comes_too_slowly() {
    let (upstream, gateway, _home) = start(|config| config.listen("header_timeout: 2s")).await;
    let mut client = Client::connect(gateway.address).await;
    client.send_bytes(b"POST /v1/charges HTT").await;
    let answer = client.answer().await;
    assert_eq!((answer.status, answer.code().as_str()), (408, "request-timeout"));
    assert_eq!(answer.header("connection"), Some("close"));
    assert!(client.is_closed().await);
    assert_eq!(upstream.count(), 0);
}

#[tokio::test]
async fn a_keyed_body_that_comes_too_slowly_touches_no_key() {
    let (upstream, gateway, _home) = start(|config| config.listen("body_timeout: 100ms")).await;
    let request = post("k").bytes();
    let mut client = Client::connect(gateway.address).await;
    client.send_bytes(&request[..request.len() - 1]).await;
    let answer = client.answer().await;
    assert_eq!((answer.status, answer.code().as_str()), (408, "request-timeout"));
    assert_eq!(answer.json()["outcome"], "not_sent");
    assert_eq!(answer.header("stripe-should-retry"), Some("true"));
    assert!(client.is_closed().await);
    assert_eq!(upstream.count(), 0);
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
}

#[tokio::test]
async fn an_unkeyed_body_that_pauses_too_long_is_given_up() {
    let (_upstream, gateway, _home) = start(|config| config.listen("body_timeout: 100ms")).await;
    let request = post("k").to("/elsewhere").bytes();
    let mut client = Client::connect(gateway.address).await;
    client.send_bytes(&request[..request.len() - 1]).await;
    let answer = client.answer().await;
    assert_eq!((answer.status, answer.code().as_str()), (408, "request-timeout"));
}

#[tokio::test]
async fn a_head_over_the_limit() {
    let (upstream, gateway, _home) = start(|config| config.listen("max_header_size: 8KiB")).await;
    let fits = get("/elsewhere").header("X-Long", "x".repeat(7 * 1024));
    assert_eq!(gateway.ask(&fits).await.status, 201);
    let many = (0..101).fold(get("/elsewhere"), |head, line| head.header(&format!("X-{line}"), ""));
    for request in [
        many,
        get("/elsewhere").header("X-Long", "x".repeat(9 * 1024)),
        get(&format!("/{}", "x".repeat(9 * 1024))),
    ] {
        let mut client = gateway.send(&request).await;
        let answer = client.answer().await;
        assert_eq!((answer.status, answer.code().as_str()), (431, "headers-too-large"));
        assert!(client.is_closed().await);
    }
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn an_execution_counts_as_in_flight_even_if_its_client_has_disconnected() {
    let upstream = Upstream::holding();
    let config = Config::to(upstream.address).limits("max_in_flight: 1");
    let (gateway, _home) = Gateway::start(&config).await;
    let client = gateway.send(&post("k")).await;
    upstream.received(1).await;
    drop(client);
    assert_eq!(gateway.ask(&post("other")).await.code(), "overloaded");
    upstream.go();
    gateway.metric_is("oncegate_keys_in_flight", &[], 0.0).await;
    upstream.go();
    assert_eq!(gateway.ask(&post("other")).await.status, 201);
    assert_eq!(upstream.count(), 2);
}

/// Its connection to the upstream is still in use.
#[tokio::test]
async fn a_large_answer_counts_as_in_flight_until_its_client_has_it() {
    let upstream = Upstream::scripted(|_| {
        let head = "HTTP/1.1 200 OK\r\nContent-Length: 100004\r\n\r\n";
        let first = [head.as_bytes(), &b"x".repeat(100_000)].concat();
        vec![Step::Write(first), Step::Wait, Step::Write(b"last".to_vec())]
    });
    let config = Config::to(upstream.address).limits("max_in_flight: 1");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut client = gateway.send(&post("k")).await;
    assert_eq!(client.head().await.unwrap().status, 200);
    assert_eq!(gateway.ask(&post("other")).await.code(), "overloaded");
    upstream.go();
    assert!(client.exactly(100_004).await.unwrap().ends_with(b"last"));
    upstream.go();
    assert_eq!(gateway.ask(&post("other")).await.status, 200);
}

#[tokio::test]
async fn requests_without_a_key_leave_room_for_payments() {
    let upstream = Upstream::holding();
    let config = Config::to(upstream.address).limits("max_in_flight: 4");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut others = Vec::new();
    for number in 1..=3 {
        others.push(gateway.send(&get("/report")).await);
        upstream.received(number).await;
    }
    assert_eq!(gateway.ask(&get("/report")).await.code(), "overloaded");
    let mut payment = gateway.send(&post("k")).await;
    upstream.received(4).await;
    for _ in 0..4 {
        upstream.go();
    }
    assert_eq!(payment.answer().await.status, 201);
}

#[tokio::test]
async fn one_caller_cannot_use_the_whole_limit() {
    let upstream = Upstream::holding();
    let config = Config::to(upstream.address).limits("max_in_flight_per_scope: 1");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut client = gateway.send(&post("k")).await;
    upstream.received(1).await;
    assert_eq!(gateway.ask(&post("other")).await.code(), "overloaded");
    let mut bob = gateway.send(&post("k").caller("bob")).await;
    upstream.received(2).await;
    upstream.go();
    upstream.go();
    assert_eq!((client.answer().await.status, bob.answer().await.status), (201, 201));
}

#[tokio::test]
async fn clients_that_announce_bodies_and_do_not_send_them_block_no_others() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).limits("buffered_bodies: 2MiB, max_in_flight: 5");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut silent = Vec::new();
    for number in 0..20 {
        let request = post("k").caller(&format!("invented-{number}"));
        let head = request.header("Content-Length", "1000000").body("").head();
        let mut client = Client::connect(gateway.address).await;
        client.send_bytes(&[&head[..], b"x"].concat()).await;
        silent.push(client);
    }
    // One byte of each has arrived.
    gateway.metric_is("oncegate_buffered_bytes", &[], 20.0).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn bodies_held_at_once_are_bounded() {
    let upstream = Upstream::holding();
    // Room for one request and one answer.
    let config = Config::to(upstream.address)
        .rules("max_request_body: 32KiB, max_stored_body: 32KiB")
        .limits("buffered_bodies: 64KiB");
    let (gateway, _home) = Gateway::start(&config).await;
    let large = vec![b'x'; 32 * 1024];
    let mut client = gateway.send(&post("k").body(large.clone())).await;
    upstream.received(1).await;
    gateway.metric_is("oncegate_buffered_bytes", &[], 65_536.0).await;
    let refused = gateway.ask(&post("other")).await;
    assert_eq!((refused.status, refused.code().as_str()), (503, "overloaded"));
    upstream.go();
    assert_eq!(client.answer().await.status, 201);
    // The client can have its answer before the memory is free.
    gateway.metric_is("oncegate_buffered_bytes", &[], 0.0).await;
    upstream.go();
    assert_eq!(gateway.ask(&post("other").body(large)).await.status, 201);
}

#[tokio::test]
async fn an_answer_of_exactly_the_bound_is_kept_and_one_byte_more_is_given_once() {
    for durability in ["memory", "fsync"] {
        for (length, is_kept) in [(1024, true), (1025, false), (200_000, false)] {
            let body = "x".repeat(length);
            let whole = answer("201 Created", "X-Part: 1\r\n", &body);
            let chunks: Vec<_> = body.as_bytes().chunks(1000).collect();
            let chunks: Vec<_> =
                chunks.iter().map(|chunk| std::str::from_utf8(chunk).unwrap()).collect();
            let chunked = oncegate_testing::chunked("201 Created", "X-Part: 1\r\n", &chunks);
            for script in [whole, chunked] {
                let upstream = Upstream::always(script);
                let mut config = Config::to(upstream.address).rules("max_stored_body: 1KiB");
                config.durability = durability;
                let (gateway, _home) = Gateway::start(&config).await;
                let first = gateway.ask(&post("k")).await;
                assert_eq!((first.status, first.body.len()), (201, length));
                assert!(first.header("idempotency-expires").is_some());
                let retry = gateway.ask(&post("k")).await;
                if is_kept {
                    assert_eq!(retry.lasting(), first.lasting());
                } else {
                    assert_eq!((retry.status, retry.code().as_str()), (409, "not-replayable"));
                }
                assert_eq!(upstream.count(), 1);
            }
        }
    }
}

#[tokio::test]
async fn answers_over_the_limits_of_the_ledger_are_not_stored_and_nothing_runs_twice() {
    let upstream = Upstream::always(answer("201 Created", "Location: /1\r\n", "x".repeat(40_000)));
    let config = Config::to(upstream.address)
        .durable()
        .limits("stored_bytes: 64KiB, stored_bytes_per_scope: 64KiB");
    let (gateway, home) = Gateway::start(&config).await;
    let is_dropped = async |gateway: &Gateway, key: &str, reason: &str| {
        assert_eq!(gateway.ask(&post(key)).await.body.len(), 40_000);
        assert_eq!(gateway.ask(&post(key)).await.code(), "not-replayable");
        let labels = [("route", "charges"), ("reason", reason)];
        gateway.metric_is("oncegate_answers_dropped_total", &labels, 1.0).await;
    };
    gateway.ask(&post("kept")).await;
    is_dropped(&gateway, "second", "stored_bytes_per_scope").await;
    assert!(gateway.ask(&post("kept")).await.is_replay());
    gateway.kill();

    // The file remembers the total, but not who stored it.
    let gateway = home.start(&config).await;
    is_dropped(&gateway, "third", "stored_bytes").await;
    assert_eq!(upstream.count(), 3);
}

#[tokio::test]
async fn the_rest_of_a_large_answer_streams_and_joined_requests_are_refused() {
    let head = "HTTP/1.1 200 OK\r\nContent-Length: 4000\r\n\r\n";
    let upstream = Upstream::always(vec![
        Step::Wait,
        Step::Write(format!("{head}{}", "a".repeat(2000)).into_bytes()),
        Step::Wait,
        Step::Write(vec![b'b'; 2000]),
    ]);
    let config = Config::to(upstream.address).rules("max_stored_body: 1KiB");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut leader = gateway.send(&post("k")).await;
    upstream.received(1).await;
    let mut joined = gateway.send(&post("k")).await;
    gateway.waiters(1).await;
    upstream.go();

    assert_eq!(leader.head().await.unwrap().header("content-length"), Some("4000"));
    assert_eq!(leader.exactly(2000).await.unwrap(), vec![b'a'; 2000]);
    assert_eq!(joined.answer().await.code(), "not-replayable");
    assert_eq!(gateway.ask(&post("k")).await.code(), "not-replayable");
    upstream.go();
    assert_eq!(leader.exactly(2000).await.unwrap(), vec![b'b'; 2000]);
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn half_a_request_to_the_admin_address_is_refused_in_time_and_counts_for_no_route() {
    let (_upstream, gateway, _home) = start(|config| config.listen("header_timeout: 2s")).await;
    let mut client = Client::connect(gateway.admin).await;
    client.send_bytes(b"GET /livez HTT").await;
    let answer = client.answer().await;
    assert_eq!((answer.status, answer.code().as_str()), (408, "request-timeout"));
    assert!(client.is_closed().await);
    gateway.metric_is("oncegate_requests_total", &[], 0.0).await;
    gateway.metric_is("oncegate_connections", &[], 0.0).await;
}

#[tokio::test]
async fn idle_clients_leave_descriptors_for_probes_and_upstreams() {
    const OPEN_FILES: usize = 512;
    let upstream = Upstream::start();
    let home = Home::new();
    let limit = [("LIMIT", format!("-n {OPEN_FILES}"))];
    let gateway = home.start_under(&Config::to(upstream.address).text(""), &limit).await;
    let lowered = gateway.logged_where("a warning", |event| event["configured"] == 10_000).await;
    assert_eq!(lowered["field"], "listen.max_connections");
    assert_eq!(lowered["open_files"], OPEN_FILES);
    assert!(lowered["message"].as_str().unwrap().contains("raise the hard limit"), "{lowered}");

    let mut first = gateway.send(&get("/elsewhere")).await;
    assert_eq!(first.answer().await.status, 201);
    // A request that has begun keeps its connection open.
    let payment = post("k").bytes();
    first.send_bytes(&payment[..1]).await;
    let mut idle = Vec::new();
    for _ in 0..OPEN_FILES + 100 {
        idle.push(Client::connect(gateway.address).await);
    }
    let served = lowered["effective"].as_f64().unwrap();
    gateway.metric_is("oncegate_connections", &[], served).await;

    assert_eq!(gateway.ask_admin("/livez").await.status, 200);
    // The first request can't share its upstream connection with a protected one.
    first.send_bytes(&payment[1..]).await;
    assert_eq!(first.answer().await.status, 201);
    assert_eq!(upstream.connections(), 2);
}

#[tokio::test]
async fn the_soft_limit_of_open_files_is_raised_to_the_hard_one() {
    let upstream = Upstream::start();
    let home = Home::new();
    let limit = [("LIMIT", "-S -n 256".to_owned())];
    let gateway = home.start_under(&Config::to(upstream.address).text(""), &limit).await;
    let hard = getrlimit(Resource::Nofile).maximum.unwrap();
    let hard = f64::from(u32::try_from(hard).unwrap());
    gateway.metric_is("process_max_fds", &[], hard).await;
}

#[tokio::test]
async fn a_large_answer_that_is_not_stored_is_given_whole_and_decides_about_its_key() {
    for (status, runs_again) in [("429 Busy", true), ("504 Late", false)] {
        let large = "x".repeat(100_000);
        let upstream = Upstream::always(answer(status, "", &large));
        let config = Config::to(upstream.address).durable().rules("max_stored_body: 1KiB");
        let (gateway, _home) = Gateway::start(&config).await;
        let first = gateway.ask(&post("k")).await;
        assert_eq!((first.status.to_string(), first.body.len()), (status[..3].into(), 100_000));
        upstream.now(|_| answer("201 Created", "", "done"));
        let retry = gateway.ask(&post("k")).await;
        assert_eq!(retry.status, if runs_again { 201 } else { 409 });
        assert_eq!(upstream.count(), if runs_again { 2 } else { 1 });
    }
}

#[tokio::test]
async fn requests_that_joined_a_large_answer_that_frees_the_key_run_on_their_own() {
    let mut script = vec![Step::Wait];
    script.extend(answer("429 Busy", "", "x".repeat(100_000)));
    let upstream = Upstream::always(script);
    let config = Config::to(upstream.address).rules("max_stored_body: 1KiB");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut leader = gateway.send(&post("k")).await;
    upstream.received(1).await;
    let mut joined = gateway.send(&post("k")).await;
    gateway.waiters(1).await;
    upstream.now(|_| answer("201 Created", "", "done"));
    upstream.go();
    assert_eq!(leader.answer().await.status, 429);
    let answer = joined.answer().await;
    assert_eq!((answer.status, answer.is_replay()), (201, false));
    assert_eq!(upstream.count(), 2);
}
