//! Keys in JSON bodies, as the libraries of Square send them.

use oncegate_testing::{Config, Gateway, Home, PaymentApi, Request, Upstream, post, run_with};
use serde_json::json;

const FROM: &str = "key: { from: /idempotency_key }";

async fn start(rules: &str) -> (Upstream, Gateway, Home) {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address).rules(rules)).await;
    (upstream, gateway, home)
}

/// A payment without the header.
fn pay(body: impl Into<Vec<u8>>) -> Request {
    post("").without("Idempotency-Key").body(body)
}

#[tokio::test]
async fn a_payment_with_its_key_in_the_body_runs_once() {
    let (upstream, gateway, _home) = start(FROM).await;
    let body = r#"{"amount":5,"idempotency_key":"order 1"}"#;
    let first = gateway.ask(&pay(body)).await;
    assert_eq!((first.status, first.is_replay()), (201, false));
    assert_eq!((&*upstream.last().body, upstream.last().key()), (body.as_bytes(), ""));

    let replay = gateway.ask(&pay(body)).await;
    let with_both = gateway.ask(&pay(body).header("Idempotency-Key", "\"order 1\"")).await;

    for answer in [replay, with_both] {
        assert!(answer.is_replay(), "{answer:?}");
        assert_eq!(answer.lasting(), first.lasting());
    }
    let other = r#"{"amount":6,"idempotency_key":"order 1"}"#;
    assert_eq!(gateway.ask(&pay(other)).await.code(), "key-reused");
    assert_eq!(upstream.count(), 1);
    assert_eq!(gateway.ask(&pay(body).caller("bob")).await.status, 201);
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn twenty_equal_payments_at_once_run_once() {
    let (upstream, gateway, _home) = start(FROM).await;
    // Large enough to be read on another thread.
    let body = json!({ "note": "x".repeat(100_000), "idempotency_key": "k" }).to_string();
    let mut clients = Vec::new();
    for _ in 0..20 {
        clients.push(gateway.send(&pay(body.clone())).await);
    }
    for client in &mut clients {
        assert_eq!(client.answer().await.status, 201);
    }
    assert_eq!(upstream.count(), 1);
}

/// The API could find another key in such a body. Then the gateway would not recognise the retry.
#[tokio::test]
async fn a_body_in_which_the_api_could_find_another_key_is_refused() {
    let (upstream, gateway, _home) = start(FROM).await;
    let good = r#"{"idempotency_key":"a"}"#;
    let refused = [
        pay(r#"{"idempotency_key":"a","idempotency_key":"b"}"#),
        pay(r#"{"idempotency_key":"a","Idempotency_Key":"b"}"#),
        pay(r#"{"idempotencyKey":"a"}"#),
        pay(r#"{"idempotency_key":7.5}"#),
        pay(r#"{"idempotency_key":null}"#),
        pay(r#"{"idempotency_key":""}"#),
        pay(r#"{"idempotency_key":"\u0085"}"#),
        pay(format!(r#"{{"idempotency_key":"{}"}}"#, "k".repeat(256))),
        pay("idempotency_key=a"),
        pay(good).header("Content-Encoding", "gzip"),
        pay(good).header("Idempotency-Key", "b"),
        pay("amount=5").header("Idempotency-Key", "a"),
    ];
    for request in refused {
        let answer = gateway.ask(&request).await;
        assert_eq!((answer.status, &*answer.code()), (400, "key-invalid"), "{request:?}");
        let problem = answer.json();
        assert_eq!(problem["outcome"], "not_sent");
        assert_eq!(problem["new_key_safe"], false);
    }
    assert_eq!(upstream.count(), 0);
    assert_eq!(gateway.ask(&pay(good)).await.status, 201);
}

#[tokio::test]
async fn a_payment_needs_a_key_in_one_of_the_two_places() {
    let (upstream, gateway, _home) = start(FROM).await;
    for body in ["", "{}", r#"{"payment":{"idempotency_key":"a"}}"#] {
        let missing = gateway.ask(&pay(body)).await;
        assert_eq!((missing.status, &*missing.code()), (400, "key-missing"), "{body}");
        assert_eq!(missing.json()["new_key_safe"], true);
    }
    // Its body was not read, so it can be a retry.
    let unread = gateway.ask(&pay(r#"{"idempotency_key":"a"}"#).header("Connection", "host")).await;
    assert_eq!((&*unread.code(), &unread.json()["new_key_safe"]), ("bad-request", &false.into()));
    assert_eq!(upstream.count(), 0);
    for body in ["", "{}"] {
        let key = format!("header-{}", body.len());
        let by_header = pay(body).header("Idempotency-Key", &key);
        assert_eq!(gateway.ask(&by_header).await.status, 201);
        assert!(gateway.ask(&by_header).await.is_replay());
    }
    assert_eq!(upstream.count(), 2);
}

/// The upstream never gets the key in a header, so the stored one must come from the body.
#[tokio::test]
async fn the_api_is_asked_about_a_lost_payment_by_the_key_of_its_body() {
    let api = PaymentApi::start();
    api.creates(|payment| payment["idempotency_key"] = "order 1".into());
    let config = api.config().durable().rules(FROM);
    let (gateway, _home) = Gateway::start(&config).await;
    let body = r#"{"idempotency_key":"order 1"}"#;
    assert_eq!(gateway.ask(&pay(body)).await.code(), "upstream-interrupted");

    let retry = gateway.ask(&pay(body)).await;

    assert_eq!((retry.status, retry.is_replay()), (201, true), "{retry:?}");
    assert_eq!(api.payments(), 1);
    let admin = format!("http://{}", gateway.admin);
    let lookup = ["keys", "lookup", "\"order 1\"", "--admin", &admin, "--route", "charges"];
    let lookup = [&lookup[..], &["--scope-from", "-"]].concat();
    let shown = run_with(&lookup, &[], "X-Api-Key: alice-secret\n").await;
    assert!(shown.status.success(), "{shown:?}");
}

#[tokio::test]
async fn a_key_in_an_array_is_found_and_a_bom_makes_no_difference() {
    let rules = "key: { from: /items/0/ref }, fingerprint: { body: json, ignore: [/items/0/at] }";
    let (upstream, gateway, _home) = start(rules).await;
    let order = |bom: &str, key: &str, at: u8, amount: u8| {
        pay(format!("{bom}{}", json!({ "items": [{ "ref": key, "at": at, "amount": amount }] })))
    };
    for (key, first) in [("r1", ""), ("r2", "\u{feff}")] {
        assert_eq!(gateway.ask(&order(first, key, 1, 5)).await.status, 201);
        assert!(upstream.last().body.starts_with(first.as_bytes()));
        for bom in ["", "\u{feff}"] {
            assert!(gateway.ask(&order(bom, key, 2, 5)).await.is_replay(), "{key} {bom:?}");
            assert_eq!(gateway.ask(&order(bom, key, 1, 6)).await.code(), "key-reused");
        }
    }
    assert_eq!(upstream.count(), 2);
}
