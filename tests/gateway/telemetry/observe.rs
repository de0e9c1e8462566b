//! What operators see: one access event per request, the events of keys, and counters.

use oncegate_testing::{Client, Config, Gateway, Request, Step, Upstream, answer, get, post};
use rustix::process::Signal;
use serde_json::Value;

fn accesses(gateway: &Gateway) -> Vec<Value> {
    gateway.events().into_iter().filter(|event| event["message"] == "request ended").collect()
}

#[tokio::test]
async fn each_request_is_one_access_event_with_its_fields() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    gateway.ask(&post("k").header("X-Request-Id", "request-1").to("/v1/charges?q=1")).await;
    gateway.counted("executed", 1).await;

    let is_meant =
        |event: &Value| event["request_id"] == "request-1" && event["outcome"].is_string();
    let event = gateway.logged_where("the access event", is_meant).await;

    assert_eq!(event["message"], "request ended");
    assert_eq!(event["method"], "POST");
    assert_eq!(event["path"], "/v1/charges");
    assert_eq!(event["status"], 201);
    assert_eq!(event["outcome"], "executed");
    assert_eq!(event["route"], "charges");
    assert_eq!(event["upstream"], "payments");
    assert!(event["duration"].as_f64().unwrap() > 0.0);
    assert_eq!(accesses(&gateway).len(), 1);
}

#[tokio::test]
async fn the_access_event_of_a_keyed_request_names_its_key_and_its_client() {
    let upstream = Upstream::holding();
    let config = Config::to(upstream.address).listen("trusted_proxies: [127.0.0.1, 10.0.0.0/8]");
    let (gateway, _home) = Gateway::start(&config).await;
    // The client leaves before the answer.
    let payment = post("k").header("X-Request-Id", "payment");
    let client =
        gateway.send(&payment.header("X-Forwarded-For", "1.1.1.1, 203.0.113.7, 10.0.0.9")).await;
    upstream.received(1).await;
    drop(client);
    let plain = gateway.send(&get("/elsewhere").header("X-Request-Id", "plain")).await;
    upstream.received(2).await;
    drop(plain);
    upstream.go();
    upstream.go();
    let ended = |id: &'static str| {
        move |event: &Value| event["message"] == "request ended" && event["request_id"] == id
    };

    let payment = gateway.logged_where("the payment", ended("payment")).await;
    let plain = gateway.logged_where("the other request", ended("plain")).await;

    assert_eq!(payment["client"], "203.0.113.7");
    assert_eq!(payment["key_id"].as_str().unwrap().len(), 64);
    assert_eq!(payment["idempotency_key"], "k");
    assert_eq!((plain.get("client"), plain.get("key_id")), (None, None));
}

#[tokio::test]
async fn a_request_that_ends_before_its_answer_is_logged_too() {
    let upstream = Upstream::holding();
    let config = Config::to(upstream.address).top("drain_timeout: 50ms");
    let (gateway, _home) = Gateway::start(&config).await;
    let _client = gateway.send(&get("/elsewhere")).await;
    upstream.received(1).await;

    gateway.signal(Signal::TERM);

    let event = gateway.logged("request ended").await;
    assert_eq!(event["outcome"], "passed");
    assert_eq!(event.get("status"), None);
}

#[tokio::test]
async fn each_step_of_a_lock_is_one_event_with_its_fields() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).top("log: { level: debug }");
    let (gateway, _home) = Gateway::start(&config).await;
    gateway.ask(&post("k").header("X-Request-Id", "request-1")).await;
    for step in ["acquired", "released"] {
        let event = gateway.logged_where(step, |event| event["event"] == step).await;
        assert_eq!(event["level"], "DEBUG");
        assert_eq!(event["idempotency_key"], "k");
        assert_eq!(event["route"], "charges");
        assert_eq!(event["request_id"], "request-1");
        assert_eq!(event["attempt"], 1);
        assert!(event["fencing_token"].as_u64().unwrap() > 0);
        assert!(event["gateway"].as_str().unwrap().starts_with("tested-"));
    }
}

#[tokio::test]
async fn a_request_has_one_line_in_the_log() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let requests = [post("k"), post("k"), post("k").body("other"), post(""), get("/elsewhere")];
    for (number, request) in requests.iter().enumerate() {
        gateway.ask(&request.clone().header("X-Request-Id", format!("r-{number}"))).await;
    }
    gateway.signal(Signal::TERM);
    gateway.logged("gateway stopped").await;
    for number in 0..requests.len() {
        let of_request = |event: &Value| event["request_id"] == format!("r-{number}");
        let mut events = gateway.events();
        events.retain(of_request);
        let [event] = &events[..] else { panic!("{events:?}") };
        assert_eq!((&event["target"], &event["level"]), (&"access".into(), &"INFO".into()));
    }
}

/// What only a caller, the upstream or the operator may know.
const SECRETS: [&str; 8] = [
    "scope-value",
    "credential",
    "body-text",
    "query-text",
    "said-upstream",
    "order-number",
    "secret-of-keys",
    "admin-token",
];

fn assert_no_secrets(output: &[u8]) {
    let text = String::from_utf8_lossy(output);
    let found = SECRETS.iter().find(|secret| text.contains(**secret));
    assert_eq!(found, None, "{text}");
}

/// Sends the request, and checks the answer if it is the gateway's own.
async fn ask(gateway: &Gateway, request: &Request) {
    let answer = gateway.ask(request).await;
    if answer.header("idempotency-error-source") == Some("gateway") {
        answer.headers.iter().for_each(|(_, value)| assert_no_secrets(value));
        assert_no_secrets(&answer.body);
    }
}

#[tokio::test]
async fn no_secret_is_in_the_log_or_in_an_answer_of_the_gateway() {
    let upstream = Upstream::always(answer("200 OK", "X-Said: said-upstream\r\n", "said-upstream"));
    let config = Config::to(upstream.address)
        .durable()
        .rules("max_stored_body: 100B")
        .top("log: { level: debug, keys: hashed }")
        .top("drain_timeout: 50ms")
        .top("key_secret: secret-of-keys")
        .admin("token: admin-token");
    let (gateway, _home) = Gateway::start(&config).await;
    let request = |number: u32| {
        post(&format!("order-number-{number}"))
            .caller("scope-value")
            .header("Authorization", "Bearer credential")
            .to("/v1/charges?query-text")
            .body("body-text")
    };
    // Every way that a request can end in a single process.
    ask(&gateway, &request(1)).await;
    ask(&gateway, &request(1)).await;
    ask(&gateway, &request(1).body("body-text 2")).await;
    ask(&gateway, &request(1).to("/elsewhere?query-text").method("GET")).await;
    ask(&gateway, &request(1).header("Idempotency-Key", "order-number-2")).await;
    ask(&gateway, &request(1).header("Connection", "X-Api-Key")).await;
    ask(&gateway, &request(1).to("/v1/charges/../?query-text")).await;
    let mut client = Client::connect(gateway.address).await;
    client
        .send_bytes(b"GET /?query-text nonsense body-text\r\nAuthorization: credential\r\n\r\n")
        .await;
    assert_no_secrets(&client.answer().await.body);
    upstream.now(|_| answer("200 OK", "", "said-upstream".repeat(20)));
    ask(&gateway, &request(3)).await;
    ask(&gateway, &request(3)).await;
    for script in [
        vec![Step::Close],
        answer("503 No", "X-Said: said-upstream\r\n", "said-upstream"),
        answer("429 No", "", "said-upstream"),
        vec![Step::Write(b"said-upstream nonsense\r\n\r\n".to_vec())],
    ] {
        let number = 4 + u32::try_from(upstream.count()).unwrap();
        upstream.now(move |_| script.clone());
        ask(&gateway, &request(number)).await;
        ask(&gateway, &request(number)).await;
    }
    for target in ["/readyz", "/metrics", "/api/v1/config", "/api/v1/keys", "/api/v1/ensemble"] {
        let request = get(target).header("Authorization", "Bearer admin-token");
        let answer = oncegate_testing::ask(gateway.admin, &request).await;
        assert_eq!(answer.status, 200, "{target}");
        assert_no_secrets(&answer.body);
    }
    upstream.now(|_| vec![Step::Wait]);
    let mut client = Client::connect(gateway.address).await;
    let count = upstream.count();
    client.send(&request(99)).await;
    upstream.received(count + 1).await;
    gateway.signal(Signal::TERM);
    let answer = client.answer().await;
    assert_eq!(answer.code(), "session-lost");
    assert_no_secrets(&answer.body);
    gateway.logged("gateway stopped").await;

    let log = gateway.log_text();

    assert!(log.contains("\"acquired\"") && log.contains("request ended"));
    log.lines().for_each(|line| assert_no_secrets(line.as_bytes()));
}

#[tokio::test]
async fn every_way_a_request_can_end_is_counted_by_its_name() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).rules("max_request_body: 20B, max_stored_body: 100B");
    let (gateway, _home) = Gateway::start(&config).await;
    gateway.ask(&post("k")).await;
    gateway.ask(&post("k")).await;
    gateway.ask(&post("k").body("other")).await;
    gateway.ask(&post("k").without("Idempotency-Key")).await;
    gateway.ask(&post("")).await;
    gateway.ask(&post("k").without("X-Api-Key")).await;
    gateway.ask(&post("k").without("Host")).await;
    gateway.ask(&post("k").body([b'x'; 21])).await;
    gateway.ask(&get("/elsewhere")).await;
    upstream.now(|_| answer("200 OK", "", [b'x'; 101]));
    gateway.ask(&post("large")).await;
    gateway.ask(&post("large")).await;
    upstream.now(|_| answer("429 No", "", ""));
    gateway.ask(&post("released")).await;
    upstream.now(|_| answer("504 No", "", ""));
    gateway.ask(&post("unknown")).await;
    gateway.ask(&post("unknown")).await;
    upstream.now(|_| vec![Step::Close]);
    gateway.ask(&post("interrupted")).await;
    for (outcome, count) in [
        ("executed", 2),
        ("replayed", 1),
        ("key_reused", 1),
        ("key_missing", 1),
        ("key_invalid", 1),
        ("scope_missing", 1),
        ("bad_request", 1),
        ("request_too_large", 1),
        ("passed", 1),
        ("not_replayable", 1),
        ("released", 1),
        ("upstream_unknown", 1),
        ("outcome_unknown", 1),
        ("upstream_interrupted", 1),
        ("joined", 0),
    ] {
        gateway.counted(outcome, count).await;
        let labels = [("outcome", outcome)];
        gateway
            .metric_is("oncegate_request_duration_seconds_count", &labels, f64::from(count))
            .await;
    }
    assert!(
        gateway.metric("oncegate_ledger_duration_seconds_count", &[("phase", "begin")]).await > 0.0
    );
    assert!(
        gateway
            .metric("oncegate_upstream_duration_seconds_count", &[("upstream", "payments")])
            .await
            > 0.0
    );
    gateway.metric_is("oncegate_build_info", &[], 1.0).await;
}
