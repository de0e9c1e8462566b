//! Payments that the API redirects: across restarts and routes, for operators and for the probe.

use oncegate_testing::{Config, Gateway, PaymentApi, Step, Upstream, answer, post};
use serde_json::{Value, json};

use super::moved;
use crate::operator::{keys, start};

#[tokio::test]
async fn a_redirected_payment_runs_once_on_any_route_also_after_a_restart() {
    for target in ["/v1/charges/", "/longer", "/apart"] {
        let upstream = Upstream::scripted(move |received| match &*received.target {
            "/v1/charges" => moved(&format!("http://api.test{target}")),
            _ => answer("201 Created", "", "paid"),
        });
        let config = Config::to(upstream.address)
            .durable()
            .route("name: apart, match: { path_prefix: /apart }, idempotency: { scope: none }")
            .route(
                "name: longer, match: { path_prefix: /longer }, idempotency: \
                 { scope: [X-Api-Key], namespace: charges, retention: { unknown: never } }",
            );
        let (gateway, home) = Gateway::start(&config).await;
        assert_eq!(gateway.ask(&post("k")).await.status, 307);
        assert_eq!(gateway.ask(&post("k").to(target)).await.status, 201, "{target}");
        gateway.kill();

        let gateway = home.start(&config).await;
        for (request, status) in [(post("k").to(target), 201), (post("k"), 307)] {
            let replay = gateway.ask(&request).await;
            assert_eq!((replay.status, replay.is_replay()), (status, true), "{target}");
        }
        assert_eq!(upstream.count(), 2);
    }
}

#[tokio::test]
async fn neither_a_client_nor_an_operator_sees_the_note_of_a_redirect_as_a_header() {
    let (upstream, gateway, _home) = start(|config| config).await;
    upstream.now(|_| moved("charges/"));
    gateway.ask(&post("k")).await;

    let replay = gateway.ask(&post("k")).await;
    assert_eq!((replay.status, replay.is_replay(), upstream.count()), (307, true, 1));
    assert_eq!(replay.header("oncegate-next-hop"), None);
    let lookup = ["lookup", "k", "--route", "charges", "--scope-from", "-", "--json"];
    let found = keys(&gateway, &lookup, "X-Api-Key: alice-secret\n").await;
    let found: Value = serde_json::from_str(&found.text).unwrap();
    assert_eq!(found["response"]["headers"], json!(["location"]));
}

#[tokio::test]
async fn an_operator_finds_an_unknown_hop_by_its_key_and_releases_it() {
    let (upstream, gateway, _home) = start(|config| config).await;
    let hop = post("k").to("/v1/charges/");
    upstream.now(|_| moved("charges/"));
    gateway.ask(&post("k")).await;
    upstream.now(|_| vec![Step::Close]);
    assert_eq!(gateway.ask(&hop).await.code(), "upstream-interrupted");

    let lookup = ["lookup", "k", "--route", "charges", "--scope-from", "-", "--json"];
    let found = keys(&gateway, &lookup, "X-Api-Key: alice-secret\n").await;
    let found: Value = serde_json::from_str(&found.text).unwrap();
    assert_eq!(found["state"], "unknown");
    let release = ["release", found["id"].as_str().unwrap(), "--reason", "not paid", "--yes"];
    assert_eq!(keys(&gateway, &release, "").await.code, 0);

    upstream.now(|_| answer("201 Created", "", "paid"));
    for _ in 0..2 {
        assert!(gateway.ask(&post("k")).await.is_replay());
        assert_eq!(gateway.ask(&hop).await.status, 201);
    }
    assert_eq!(upstream.count(), 3);
}

#[tokio::test]
async fn the_probe_settles_an_unknown_hop() {
    let api = PaymentApi::start();
    let (gateway, _home) = Gateway::start(&api.config()).await;
    api.answers(moved("/v1/charges/"));
    gateway.ask(&post("k")).await;
    // This API stores a payment for each request, also for the redirected one.
    api.finds(|found| oncegate_testing::payments_found(found.into_iter().skip(1).collect()));
    api.answers(vec![Step::Close]);
    let hop = post("k").to("/v1/charges/");
    assert_eq!(gateway.ask(&hop).await.code(), "upstream-interrupted");

    assert_eq!(gateway.ask(&hop).await.json()["id"], "ch_2");
    assert_eq!(api.upstream.executions("k"), 2);
}
