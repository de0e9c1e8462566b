//! A 403 can follow a charge, so it is stored where the client can take a new key.

use axum::{Router, http::StatusCode, routing::any};
use oncegate::IdempotencyLayer;
use oncegate_testing::{Config, Gateway, Request, Upstream, answer, ask, eventually, post};
use tokio::{net::TcpListener, sync::watch};

use crate::{
    callers::{accounts, by_account},
    shadow::counted,
    telemetry::{printed, report, shop, twice},
};

const ADVICE: &str = "`\"403\": release`";

fn forbidding() -> Upstream {
    Upstream::always(answer("403 Forbidden", "", "no"))
}

fn answered(key: &str, status: &str) -> Request {
    post(key).header("X-Status", status)
}

#[tokio::test]
async fn a_403_is_replayed_for_a_clients_key_wherever_that_is_and_with_a_verifier() {
    let (upstream, accounts) = (forbidding(), accounts());
    let usual = || Config::to(upstream.address);
    let files = [
        usual(),
        usual().rules("key: { from: 'query:id' }"),
        usual().rules("keyless: { window: 1m }"),
        by_account(&upstream, &accounts),
    ];
    for (before, file) in files.iter().enumerate() {
        let (gateway, _home) = Gateway::start(file).await;
        let request = post("k").caller("alice-1").to("/v1/charges?id=k");
        assert_eq!(gateway.ask(&request).await.status, 403);
        let retry = gateway.ask(&request).await;
        assert_eq!((retry.status, retry.is_replay()), (403, true), "{}", file.rules);
        assert_eq!(upstream.count(), before + 1, "{}", file.rules);
    }
}

#[tokio::test]
async fn a_403_frees_orders_events_requests_without_a_key_and_keys_that_can_be_sent_again() {
    let upstream = forbidding();
    let with = |rules| Config::to(upstream.address).rules(rules);
    let webhook = Config { rules: "verifier: events".into(), ..Config::to(upstream.address) }
        .top("verifiers: { events: { webhook: { sender: unverified } } }");
    let keyed = || post("k").to("/v1/charges?order=7");
    let cases = [
        (with("key: { from: 'query:order', client_key: ignore }"), keyed()),
        (webhook.rules("unknown_outcome: reject"), keyed()),
        (with("keyless: { window: 1m }"), keyed().without("Idempotency-Key")),
        (with("receipts: true"), keyed()),
        (with("unknown_outcome: retry"), keyed()),
        (with("unknown_outcome: { retry: { within: 1h } }"), keyed()),
        (with("responses: { '403': release }"), keyed()),
        (with("response_rules: [{ status: 403, then: release }]"), keyed()),
    ];
    for (file, request) in cases {
        let ((gateway, _home), before) = (Gateway::start(&file).await, upstream.count());
        assert_eq!(gateway.ask(&request).await.status, 403, "{}", file.rules);
        assert_eq!(gateway.ask(&request.body("cured")).await.status, 403, "{}", file.rules);
        assert_eq!(upstream.count(), before + 2, "{}", file.rules);
        gateway.counted("released", 2).await;
    }
}

#[tokio::test]
async fn the_report_counts_a_replayed_403_as_blocked_and_an_operator_can_release_it() {
    let upstream = shop();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    twice(&gateway, &answered("forbidden", "403")).await;
    twice(&gateway, &answered("declined", "402")).await;

    assert_eq!(report(&gateway).await["held_back_sums"]["charges"]["blocked"], 1);
    let id = gateway.look_up("forbidden").await["id"].as_str().unwrap().to_owned();
    let text = printed(&gateway).await;
    assert!(text.contains("1 request blocked by a stored error") && text.contains(&id), "{text}");

    let released = gateway.keys(&format!("release --completed --yes {id} --reason unpaid")).await;
    assert_eq!(released.0, 0, "{released:?}");
    assert_eq!(gateway.ask(&post("forbidden")).await.status, 201);
    assert_eq!(upstream.executions("forbidden"), 2);
}

#[tokio::test]
async fn shadow_mode_names_the_release_after_a_403_and_a_success_also_with_a_new_token() {
    for retry in [post("k"), post("k").header("Authorization", "new")] {
        let upstream = shop();
        let file = Config::to(upstream.address).rules("mode: watch");
        let (gateway, _home) = Gateway::start(&file).await;
        for _ in 0..2 {
            gateway.ask(&answered("k", "403")).await;
        }
        counted(&gateway, &[("duplicates", 1)]).await;
        assert!(!printed(&gateway).await.contains(ADVICE));

        assert_eq!(gateway.ask(&retry).await.status, 201);
        eventually("the advice", async || printed(&gateway).await.contains(ADVICE)).await;
    }
}

#[tokio::test]
async fn shadow_mode_knows_that_a_403_frees_a_request_without_a_key() {
    let upstream = shop();
    let file = Config::to(upstream.address).rules("mode: watch, keyless: { window: 1m }");
    let (gateway, _home) = Gateway::start(&file).await;
    for status in ["403", "201", "201"] {
        gateway.ask(&answered("", status).without("Idempotency-Key")).await;
    }
    counted(&gateway, &[("requests", 3), ("duplicates", 1)]).await;
    assert_eq!(report(&gateway).await["would_hold_back"]["charges"][0]["cause"], "201");
}

#[tokio::test]
async fn a_layer_stores_a_403() {
    let builder = IdempotencyLayer::builder("payments").scope(["x-api-key"]).memory();
    let (runs, count) = watch::channel(0);
    let charge_and_refuse = any(move || async move {
        runs.send_modify(|runs| *runs += 1);
        StatusCode::FORBIDDEN
    });
    let app = Router::new().route("/v1/charges", charge_and_refuse);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(axum::serve(listener, app.layer(builder.build().await.unwrap())).into_future());

    for is_replay in [false, true] {
        let response = ask(address, &post("k")).await;
        assert_eq!((response.status, response.is_replay()), (403, is_replay));
    }
    assert_eq!(*count.borrow(), 1);
}
