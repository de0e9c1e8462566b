//! An operator sees whether requests succeed.

use oncegate_testing::{Config, Gateway, Step, Upstream, get, post};
use serde_json::json;

use super::{answered, printed, report, shop, twice};
use crate::{
    orders::{ORDER, carts},
    webhooks,
};

async fn counts_are(gateway: &Gateway, route: &str, succeeded: u32, failed: u32) {
    for (result, count) in [("succeeded", succeeded), ("failed", failed)] {
        let labels = [("route", route), ("result", result)];
        gateway.metric_is("oncegate_attempts_total", &labels, count.into()).await;
    }
}

#[tokio::test]
async fn only_a_stored_2xx_or_3xx_that_the_api_has_run_is_a_success() {
    let upstream = shop();
    let unpaid = "{ status: 202, header: { Location: /unpaid }, then: release }";
    let rules = format!("{ORDER}, response_rules: [{unpaid}]");
    let (gateway, _home) = Gateway::start(&carts(&upstream, &rules)).await;
    counts_are(&gateway, "carts", 0, 0).await;
    twice(&gateway, &answered("1", "201")).await;
    twice(&gateway, &answered("2", "302")).await;
    gateway.ask(&get("/carts/3/complete")).await;
    twice(&gateway, &answered("3", "402")).await;
    assert_eq!(gateway.ask(&answered("4", "201").without("X-Api-Key")).await.status, 400);
    // This one is refused before it has a route.
    assert_eq!(gateway.ask(&post("k").to("/Carts/4/complete")).await.code(), "bad-request");
    gateway.ask(&answered("4", "202").header("X-Location", "/unpaid")).await;

    counts_are(&gateway, "carts", 2, 5).await;
    counts_are(&gateway, "charges", 0, 0).await;
    // A second report counts nothing again.
    for _ in 0..2 {
        let report = report(&gateway).await;
        let it = &report["attempts"]["carts"];
        let counts = json!([it["succeeded"], it["failed"], it["failed_since_success"]]);
        assert_eq!((counts, &it["last_cause"]), (json!([2, 5, 5]), &json!("202 released")));
        assert_eq!(it["refused"], json!({ "bad-request": 1, "scope-missing": 1 }));
        assert_eq!(report["attempts_complete"], true);
    }
}

#[tokio::test]
async fn unprotected_requests_count_by_their_status() {
    for rules in ["mode: watch", "mode: bypass", "mode: retire", "required: false"] {
        let upstream = shop();
        let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(rules)).await;
        for status in ["200", "303", "500"] {
            gateway.ask(&post("").without("Idempotency-Key").header("X-Status", status)).await;
        }
        counts_are(&gateway, "charges", 2, 1).await;
    }
}

#[tokio::test]
async fn a_refused_webhook_is_in_the_report() {
    let (_handler, gateway, _home) = webhooks::start("github", "").await;
    let code = gateway.ask(&webhooks::unsigned()).await.code();
    counts_are(&gateway, "charges", 0, 1).await;
    let text = printed(&gateway).await;
    assert!(
        text.contains("0 of 1 request got a 2xx or 3xx today. None has succeeded on charges."),
        "{text}"
    );
    assert!(text.contains(&format!("charges  1        {code}\n")), "{text}");
}

#[tokio::test]
async fn the_report_begins_with_what_has_happened() {
    let upstream = Upstream::scripted(|request| match request.header("x-lose") {
        Some(_) => vec![Step::Close],
        None => oncegate_testing::answer("201 Created", "", ""),
    });
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    twice(&gateway, &post("paid")).await;
    let text = printed(&gateway).await;
    let start = "No payment with a lost response is waiting for your decision. 1 of 1 request got";
    assert!(text.starts_with(start) && text.contains("\n1 duplicate stopped in 7 days."), "{text}");

    gateway.ask(&post("lost").header("X-Lose", "1")).await;
    let text = printed(&gateway).await;
    assert!(
        text.starts_with("Money at risk: 1 payment may have run") && !text.contains("No payment"),
        "{text}"
    );
}

#[tokio::test]
async fn requests_without_keys_are_not_called_duplicates() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).rules("keyless: { window: 1m }");
    let (gateway, _home) = Gateway::start(&config).await;
    twice(&gateway, &post("").without("Idempotency-Key")).await;
    let text = printed(&gateway).await;
    assert!(text.contains("\n1 equal request held back in 7 days"), "{text}");
    assert!(!text.contains("duplicate"), "{text}");
}

#[tokio::test]
async fn a_full_list_of_orders_is_not_complete_even_after_their_release() {
    let upstream = shop();
    let (gateway, _home) = Gateway::start(&carts(&upstream, ORDER)).await;
    twice(&gateway, &answered("0", "400")).await;
    assert!(printed(&gateway).await.starts_with("An order is blocked"));
    for cart in 1..12 {
        twice(&gateway, &answered(&cart.to_string(), "400")).await;
    }
    assert!(printed(&gateway).await.starts_with("At least 10 orders are blocked"));

    for key in report(&gateway).await["blocked_keys"].as_array().unwrap() {
        let id = key["id"].as_str().unwrap();
        gateway.keys(&format!("release {id} --completed --reason test --yes")).await;
    }

    let report = report(&gateway).await;
    assert!(report["blocked_keys_complete"] == false && report["last_blocked_at"].is_string());
    assert!(printed(&gateway).await.starts_with("More orders may be blocked"));
}

#[tokio::test]
async fn a_gauge_shows_a_refused_reload_until_a_good_one() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address);
    let (gateway, home) = Gateway::start(&config).await;
    gateway.metric_is("oncegate_reload_refused", &[], 0.0).await;
    for (file, refused) in [(config.clone().top("mistake: 1"), 1.0), (config, 0.0)] {
        home.write(&file);
        gateway.reload().await;
        gateway.metric_is("oncegate_reload_refused", &[], refused).await;
    }
}
