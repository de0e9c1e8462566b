//! Equal requests that run under two scopes: operators learn about them, and clients notice nothing.

use std::time::Duration;

use oncegate_testing::{Config, Gateway, Upstream, answer, ask, get, post, run, soon};
use rustix::process::Signal;

use crate::shadow::counted;

const LOGGED: &str = "an equal request with this key ran under another scope";

async fn metric_is(gateway: &Gateway, count: f64) {
    gateway.metric_is("oncegate_possible_duplicates_total", &[("route", "charges")], count).await;
}

async fn admin(gateway: &Gateway, path: &str) -> serde_json::Value {
    ask(gateway.admin, &get(path).without("Host").header("Host", "localhost")).await.json()
}

/// What `oncegate report` prints once the ledger has this count.
async fn report(gateway: &Gateway, count: u64) -> String {
    let stored = async {
        while admin(gateway, "/api/v1/report").await["possible_duplicates"]["charges"] != count {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    soon("the count in the report", stored).await;
    let report = run(&["report", "--admin", &format!("http://{}", gateway.admin)]).await;
    String::from_utf8(report.stdout).unwrap()
}

#[tokio::test]
async fn a_retry_with_a_renewed_credential_is_reported_also_after_a_reload() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    gateway.ask(&post("k")).await;
    gateway.ask(&post("k").caller("bob").body("amount=6")).await;
    gateway.ask(&post("other").caller("bob")).await;
    metric_is(&gateway, 0.0).await;
    gateway.signal(Signal::HUP);
    gateway.metric_is("oncegate_config_reloads_total", &[("result", "applied")], 1.0).await;

    let again = gateway.ask(&post("k").caller("renewed")).await;

    assert_eq!((again.status, again.is_replay()), (201, false));
    assert!(gateway.ask(&post("k")).await.is_replay());
    assert_eq!(upstream.count(), 4);
    metric_is(&gateway, 1.0).await;
    let event = gateway.logged(LOGGED).await;
    assert_ne!(event["key_id"], event["earlier_key_id"]);
    for field in ["key_id", "earlier_key_id"] {
        let path = format!("/api/v1/keys/{}", event[field].as_str().unwrap());
        assert_eq!(admin(&gateway, &path).await["state"], "completed");
    }
    let text = report(&gateway, 1).await;
    assert!(text.ends_with("ROUTE    POSSIBLE DUPLICATES\ncharges  1\n"), "{text}");
    assert!(!text.contains("`mode: watch`"), "{text}");
}

#[tokio::test]
async fn an_unknown_key_counts_as_a_run_and_a_released_one_does_not() {
    let upstream = Upstream::always(answer("401 Unauthorized", "", ""));
    let config = Config::to(upstream.address).rules("responses: { 500: unknown }");
    let (gateway, _home) = Gateway::start(&config).await;
    gateway.ask(&post("k").caller("expired")).await;
    upstream.now(|_| answer("500 Internal Server Error", "", ""));
    gateway.ask(&post("k")).await;
    metric_is(&gateway, 0.0).await;
    gateway.ask(&post("k").caller("renewed")).await;
    metric_is(&gateway, 1.0).await;
    assert_eq!(upstream.count(), 3);
}

#[tokio::test]
async fn a_watched_route_counts_them_apart_from_the_duplicates_that_it_would_stop() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules("mode: watch")).await;
    metric_is(&gateway, 0.0).await;
    gateway.ask(&post("k")).await;
    gateway.ask(&post("k").caller("renewed")).await;
    gateway.logged(LOGGED).await;
    gateway.ask(&post("k")).await;
    counted(&gateway, &[("requests", 3), ("duplicates", 1)]).await;
    metric_is(&gateway, 1.0).await;
    assert!(report(&gateway, 1).await.contains("\n1 duplicate would have been stopped"));
    assert_eq!(upstream.count(), 3);
}
