//! Clients of HTTP/2: curl, h2load, and one that sends exactly what a test wants.

mod limits;
mod peer;

use oncegate_testing::{Config, Gateway, Upstream, post};
use rustix::process::Signal;
use serde_json::Value;

use self::peer::{Peer, command};

async fn curl(gateway: &Gateway, arguments: &[&str]) -> String {
    let url = format!("http://{}/v1/charges", gateway.address);
    let fixed = ["-sSi", "--http2-prior-knowledge", "-H", "Host: api.test", &url];
    command("curl", &[&fixed, arguments].concat()).await
}

#[tokio::test]
#[ignore = "needs HTTP/2 clients: run tests/run.sh"]
async fn a_payment_over_http_1_1_is_the_same_over_http_2() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let first = gateway.ask(&post("k")).await;

    let payment = ["-H", "X-Api-Key: alice-secret", "-H", "Idempotency-Key: k", "-d", "amount=5"];
    let answer = curl(&gateway, &payment).await;

    assert!(answer.starts_with("HTTP/2 201"), "{answer}");
    assert!(answer.contains("\r\nidempotent-replayed: true\r\n"), "{answer}");
    assert!(answer.ends_with(str::from_utf8(&first.body).unwrap()), "{answer}");
    assert_eq!(upstream.count(), 1);
    assert_eq!(upstream.last().header("via"), Some("1.1 oncegate"));
}

#[tokio::test]
#[ignore = "needs HTTP/2 clients: run tests/run.sh"]
async fn an_error_for_a_head_request_has_no_body() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    // curl fails if there is one.
    let answer = curl(&gateway, &["-I", "--request-target", "/v1/charges/../x"]).await;
    assert!(answer.starts_with("HTTP/2 400"), "{answer}");
    assert!(answer.ends_with("\r\n\r\n"), "{answer}");
}

#[tokio::test]
#[ignore = "needs HTTP/2 clients: run tests/run.sh"]
async fn a_cookie_in_two_parts_is_the_same_caller() {
    let upstream = Upstream::start();
    let mut config = Config::to(upstream.address);
    config.rules = "scope: [Cookie]".into();
    config = config.allow("scope-authorization");
    let (gateway, _home) = Gateway::start(&config).await;
    assert_eq!(gateway.ask(&post("k").header("Cookie", "a=1; b=2")).await.status, 201);

    let mut peer = Peer::connect(&gateway);
    peer.run("post(1, 'k', ('cookie', 'a=1'), ('cookie', 'b=2'))").await;
    peer.run("post(3, 'other', ('cookie', 'a=1'), ('cookie', 'b=2'))").await;

    let answers = peer.run("answers(1, 3)").await;
    assert_eq!(answers[0]["headers"]["idempotent-replayed"], "true");
    assert_eq!(answers[1]["status"], 201);
    assert_eq!(upstream.last().header("cookie"), Some("a=1; b=2"));
    assert_eq!(upstream.last().header("via"), Some("2.0 oncegate"));
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
#[ignore = "needs HTTP/2 clients: run tests/run.sh"]
async fn a_request_that_two_servers_could_read_differently_is_refused() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let mut peer = Peer::connect(&gateway);
    let hidden = "POST /v1/charges HTTP/1.1\\r\\nHost: api.test\\r\\n\\r\\n";
    let requests = [
        "post(1, 'k', ('host', 'other.test'))".to_owned(),
        "post(3, 'k', ('transfer-encoding', 'chunked'))".into(),
        "post(5, 'k', ('connection', 'close'))".into(),
        "post(7, 'k', ('content-length', '5'))".into(),
        "post(9, 'k', ('content-length', '9'))".into(),
        format!(
            "(head(11, ('content-length', '5'), key='k'), data(11, 'amoun{hidden}', last=True))"
        ),
        // The announced bytes come first, in a frame of their own.
        "(head(13, ('content-length', '5'), key='k'), data(13, 'amoun'))".into(),
        format!("data(13, '{hidden}', last=True)"),
        "head(15, key='k', authority=None, last=True)".into(),
        "head(17, key='k', authority='a@api.test', last=True)".into(),
        "head(19, key='k', path='http://api.test/v1/charges', last=True)".into(),
        "head(21, key='k', path='/v1/charges HTTP/1.1', last=True)".into(),
        "head(23, method='CONNECT', last=True)".into(),
    ];
    for request in requests {
        peer.run(&request).await;
    }
    let answers = peer.run("answers(*range(1, 25, 2))").await;
    for (number, answer) in answers.as_array().unwrap().iter().enumerate() {
        // As HTTP/2 requires, the library resets the streams of malformed requests.
        let is_refused = answer["status"] == 400 || answer["reset"] == 1;
        assert!(is_refused, "stream {}: {answer}", 2 * number + 1);
    }
    assert_eq!(upstream.count(), 0);
    assert!(answers[0]["body"].as_str().unwrap().contains("`:authority`"), "{answers}");
    peer.run("post(25, 'k')").await;
    assert_eq!(peer.run("answers(25)").await[0]["status"], 201);

    // A line break in a field ends the connection.
    peer.run("post(27, 'other', ('x', 'a\\r\\nx-api-key: bob'))").await;
    assert_eq!(peer.run("until_closed()").await["closed"], true);
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
#[ignore = "needs HTTP/2 clients: run tests/run.sh"]
async fn a_request_whose_stream_is_reset_after_its_body_runs_once() {
    let upstream = Upstream::holding();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let mut peer = Peer::connect(&gateway);
    peer.run("post(1, 'k')").await;
    upstream.received(1).await;
    peer.run("reset(1, 8)").await;
    peer.run("post(3, 'k')").await;
    gateway.waiters(1).await;
    upstream.go();
    let answer = peer.run("answers(3)").await;
    assert_eq!(answer[0]["headers"]["idempotent-replayed"], "true", "{answer}");
    // The replay doesn't count, so the attempt without a client must.
    gateway.metric_is("oncegate_attempts_total", &[("result", "succeeded")], 1.0).await;

    // All at once.
    upstream.go();
    peer.run("(post(5, 'at-once'), reset(5, 8), post(7, 'at-once'))").await;
    assert_eq!(peer.run("answers(7)").await[0]["status"], 201);
    assert_eq!((upstream.executions("k"), upstream.executions("at-once")), (1, 1));
}

#[tokio::test]
#[ignore = "needs HTTP/2 clients: run tests/run.sh"]
async fn a_request_whose_stream_is_reset_in_the_middle_of_its_body_does_not_run() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let mut peer = Peer::connect(&gateway);
    // NO_ERROR, INTERNAL_ERROR and CANCEL, with and without an announced length.
    let mut stream = 1;
    for code in [0, 2, 8] {
        for line in ["", "('content-length', '8'), "] {
            let key = format!("{code}{}", line.len());
            let half = format!("(head({stream}, {line}key='{key}'), data({stream}, 'amou'))");
            peer.run(&half).await;
            peer.run(&format!("reset({stream}, {code})")).await;
            peer.run(&format!("post({}, '{key}')", stream + 2)).await;
            let answer = peer.run(&format!("answers({})", stream + 2)).await;
            assert_eq!(answer[0]["status"], 201, "{key}: {answer}");
            assert!(answer[0]["headers"].get("idempotent-replayed").is_none(), "{key}: {answer}");
            assert_eq!(upstream.last().body, b"amount=5", "{key}");
            stream += 4;
        }
    }
    assert_eq!(upstream.count(), 6);
}

#[tokio::test]
#[ignore = "needs HTTP/2 clients: run tests/run.sh"]
async fn a_drain_answers_all_requests_under_way() {
    let upstream = Upstream::holding();
    let config = Config::to(upstream.address).top("drain_timeout: 30s");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut peer = Peer::connect(&gateway);
    peer.run("[post(2 * number + 1, f'k{number}') for number in range(10)]").await;
    upstream.received(10).await;

    gateway.signal(Signal::TERM);
    gateway.logged("shutting down, draining requests in flight").await;
    // The client has not read the GOAWAY yet.
    peer.run("post(21, 'late')").await;
    upstream.received(11).await;
    for _ in 0..11 {
        upstream.go();
    }

    let answers = peer.run("answers(*range(1, 23, 2))").await;
    let is_created = |answer: &Value| answer["status"] == 201 && answer["ended"] == true;
    assert!(answers.as_array().unwrap().iter().all(is_created), "{answers}");
    let end = peer.run("until_closed()").await;
    assert_eq!((&end["goaway"], &end["last_stream"]), (&0.into(), &21.into()));
    assert_eq!(gateway.exit_code().await, 0);
    assert_eq!(upstream.count(), 11);
}

#[tokio::test]
#[ignore = "needs HTTP/2 clients: run tests/run.sh"]
async fn requests_that_outlast_the_drain_are_told_so() {
    let upstream = Upstream::holding();
    let config = Config::to(upstream.address).top("drain_timeout: 100ms");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut peer = Peer::connect(&gateway);
    peer.run("[post(1, 'a'), post(3, 'b')]").await;
    upstream.received(2).await;
    gateway.signal(Signal::TERM);
    let answers = peer.run("answers(1, 3)").await;
    for answer in answers.as_array().unwrap() {
        assert_eq!(answer["status"], 503, "{answer}");
        assert!(answer["body"].as_str().unwrap().contains("session-lost"), "{answer}");
    }
    peer.run("until_closed()").await;
    assert_eq!(gateway.exit_code().await, 0);
}
