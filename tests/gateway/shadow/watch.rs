//! Routes with `mode: watch`: nothing changes for clients, and the counts say what protection would do.

use oncegate_testing::{Answer, Config, Gateway, Home, Upstream, answer, ask, get, post, run};
use rustix::process::Signal;

use super::counted;

fn watching(upstream: &Upstream) -> Config {
    Config::to(upstream.address).rules("mode: watch")
}

#[tokio::test]
async fn duplicates_run_and_are_counted() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&watching(&upstream)).await;
    for _ in 0..3 {
        let paid = gateway.ask(&post("k")).await;
        assert_eq!((paid.status, paid.is_replay()), (201, false));
        assert_eq!(paid.header("idempotency-expires"), None);
        counted(&gateway, &[("requests", upstream.count() as u64)]).await;
        counted(&gateway, &[("duplicates", upstream.count() as u64 - 1)]).await;
    }
    gateway.ask(&post("k").body("amount=6")).await;
    gateway.ask(&post("k").caller("bob")).await;
    gateway.ask(&post("k").without("Idempotency-Key")).await;
    gateway.ask(&post("k").without("X-Api-Key")).await;
    gateway.ask(&post("k").method("GET").body("")).await;
    assert_eq!(upstream.count(), 8);
    let counts = [("requests", 7), ("duplicates", 2), ("mismatches", 1)];
    counted(&gateway, &counts).await;
    counted(&gateway, &[("without_key", 1), ("without_scope", 1)]).await;
    for (index, kind) in [(5, "without_key"), (6, "without_scope")] {
        let line = gateway.logged_where(kind, |event| event["kind"] == kind).await;
        assert_eq!(line["request_id"].as_str(), upstream.all()[index].header("x-request-id"));
        assert_eq!(line["client"], "127.0.0.1");
    }
    for received in upstream.all() {
        assert_eq!(received.header("idempotency-attempt"), None);
        assert_eq!(received.header("idempotency-fencing-token"), None);
    }

    let report = run(&["report", "--admin", &format!("http://{}", gateway.admin)]).await;

    let text = String::from_utf8(report.stdout).unwrap();
    assert!(text.contains("\n2 duplicates would have been stopped in 7 days."), "{text}");
}

#[tokio::test]
async fn the_log_names_the_client_and_the_key_of_duplicates_and_mismatches() {
    let upstream = Upstream::start();
    let config = watching(&upstream).listen("trusted_proxies: [127.0.0.1]");
    let (gateway, _home) = Gateway::start(&config).await;
    let pay = |body| post("k").header("X-Forwarded-For", "1.1.1.1, 203.0.113.7").body(body);
    gateway.ask(&pay("amount=5")).await;
    gateway.ask(&pay("amount=5")).await;
    let duplicate = gateway.logged("a duplicate ran that protection would have stopped").await;
    gateway.ask(&pay("amount=6")).await;
    let mismatch = gateway.logged_where("the mismatch", |event| event["differs"] == "body").await;

    let key_id = duplicate["key_id"].as_str().unwrap();
    assert_eq!(duplicate["client"], "203.0.113.7");
    assert_eq!((&mismatch["client"], &mismatch["key_id"]), (&duplicate["client"], &key_id.into()));
    let request =
        get(&format!("/api/v1/keys/{key_id}")).without("Host").header("Host", "localhost");
    assert_eq!(ask(gateway.admin, &request).await.json()["state"], "completed");
    assert_eq!(upstream.count(), 3);
}

#[tokio::test]
async fn keys_in_bodies_are_compared_too() {
    let upstream = Upstream::start();
    let config = watching(&upstream).rules("key: { from: /idempotency_key }");
    let (gateway, _home) = Gateway::start(&config).await;
    let pay = |body: &str| post("").without("Idempotency-Key").body(body);
    for _ in 0..3 {
        gateway.ask(&pay(r#"{"idempotency_key":"k"}"#)).await;
    }
    gateway.ask(&pay(r#"{"idempotency_key":"k","amount":6}"#)).await;
    gateway.ask(&pay("{}")).await;
    assert_eq!(upstream.count(), 5);
    counted(&gateway, &[("requests", 5), ("duplicates", 2), ("mismatches", 1)]).await;
    counted(&gateway, &[("without_key", 1)]).await;
}

#[tokio::test]
async fn a_retry_after_a_refusal_of_the_api_is_no_duplicate() {
    let upstream = Upstream::always(answer("429 Too Many Requests", "", ""));
    let (gateway, _home) = Gateway::start(&watching(&upstream)).await;
    gateway.ask(&post("k")).await;
    upstream.now(|_| answer("201 Created", "", "paid"));
    gateway.ask(&post("k")).await;
    gateway.ask(&post("k")).await;
    counted(&gateway, &[("requests", 3), ("duplicates", 1)]).await;
}

/// A client that times out and tries again is why duplicates exist.
#[tokio::test]
async fn a_retry_of_a_client_that_left_is_counted() {
    let upstream = Upstream::holding();
    let (gateway, _home) = Gateway::start(&watching(&upstream)).await;
    let client = gateway.send(&post("k")).await;
    upstream.received(1).await;
    drop(client);
    upstream.go();
    gateway.logged("request ended").await;
    upstream.go();
    gateway.ask(&post("k")).await;
    counted(&gateway, &[("duplicates", 1)]).await;
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn a_ledger_that_fails_disturbs_no_request() {
    let upstream = Upstream::start();
    let home = Home::new();
    let gateway = home.start(&watching(&upstream).durable()).await;
    gateway.limit_files(Some(0));
    for _ in 0..10 {
        assert_eq!(gateway.ask(&post("k")).await.status, 201);
    }
    let large = post("large").body(vec![b'x'; 2 << 20]);
    assert_eq!(gateway.ask(&large).await.status, 201);
    assert_eq!(upstream.last().body.len(), 2 << 20);
    assert_eq!(upstream.count(), 11);
}

#[tokio::test]
async fn protection_starts_clean_and_the_counts_survive() {
    let upstream = Upstream::start();
    let home = Home::new();
    let gateway = home.start(&watching(&upstream).durable()).await;
    gateway.ask(&post("k")).await;
    counted(&gateway, &[("requests", 1)]).await;
    gateway.signal(Signal::TERM);
    assert_eq!(gateway.exit_code().await, 0);
    let gateway = home.start(&watching(&upstream).durable()).await;
    gateway.ask(&post("k")).await;
    counted(&gateway, &[("requests", 2), ("duplicates", 1)]).await;

    // This direction needs no restart.
    home.write(&Config::to(upstream.address).durable());
    gateway.signal(Signal::HUP);
    gateway.logged("configuration reloaded").await;

    let first: Answer = gateway.ask(&post("k")).await;
    assert_eq!((first.status, first.is_replay()), (201, false));
    assert!(gateway.ask(&post("k")).await.is_replay());
    assert_eq!(upstream.count(), 3);
    counted(&gateway, &[("requests", 2), ("duplicates", 1)]).await;
}

#[tokio::test]
async fn a_reload_does_not_stop_the_protection_of_a_route() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address)).await;
    gateway.ask(&post("k")).await;
    home.write(&watching(&upstream));
    gateway.signal(Signal::HUP);
    let refused = gateway.logged("reload refused, the old configuration stays in effect").await;
    let reason = refused["reason"].as_str().unwrap();
    let start = "route `charges` has `mode: watch`; a protected path can't go back";
    assert!(reason.starts_with(start), "{reason}");
    assert!(gateway.ask(&post("k")).await.is_replay());
    assert_eq!(upstream.count(), 1);

    // Both ways that the message names forward what it says, and keep the stored key.
    for (way, without_caller) in [("required: false", 400), ("mode: retire", 201)] {
        assert!(reason.contains(way), "{reason}");
        home.write(&Config::to(upstream.address).rules(way));
        assert_eq!(gateway.reload().await["message"], "configuration reloaded");
        assert_eq!(gateway.ask(&post("none").without("Idempotency-Key")).await.status, 201);
        assert_eq!(gateway.ask(&post("new").without("X-Api-Key")).await.status, without_caller);
        assert!(gateway.ask(&post("k")).await.is_replay());
    }
    assert_eq!(upstream.executions("k"), 1);
}

#[tokio::test]
async fn a_scope_that_hides_duplicates_gets_a_warning() {
    let (upstream, home) = (Upstream::start(), Home::new());
    home.write(&watching(&upstream));
    home.change("X-Api-Key", "Authorization");
    let checked = run(&["check", "--config", home.file().to_str().unwrap()]).await;
    assert!(format!("{checked:?}").contains("[scope-authorization]"), "{checked:?}");
}

#[tokio::test]
async fn following_a_redirect_is_no_mismatch_and_its_retry_is_one_duplicate() {
    let upstream = Upstream::scripted(|received| match &*received.target {
        "/v1/charges" => crate::outcomes::moved("/v1/charges/"),
        _ => answer("201 Created", "", "paid"),
    });
    let (gateway, _home) = Gateway::start(&watching(&upstream)).await;
    for target in ["/v1/charges", "/v1/charges/"].repeat(2) {
        gateway.ask(&post("k").to(target)).await;
    }
    counted(&gateway, &[("requests", 4), ("duplicates", 1), ("mismatches", 0)]).await;
}
