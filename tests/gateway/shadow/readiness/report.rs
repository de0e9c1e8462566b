//! Which requests keep a route from being ready.

use std::fmt::Write;

use oncegate_testing::{Gateway, Home, eventually, get, post};
use rustix::process::Signal;

use super::{api, has_rows, keyless, pay_and_wait, reload, rows, shadow, watching};
use crate::{shadow::counted, telemetry::printed};

#[tokio::test]
async fn each_row_is_a_request_that_protection_refuses_and_the_api_accepts() {
    let api = api();
    let (watched, _home) = Gateway::start(&watching(&api)).await;
    let protecting = watching(&api).text("").replace("mode: watch", "mode: protect");
    let home = Home::new();
    let protected = home.start_with(&protecting).await;
    pay_and_wait(&watched, &post("a")).await;
    protected.ask(&post("a")).await;

    for request in [
        keyless("/v1/charges/search?card=4242"),
        keyless("/v1/charges/ch_1/capture").header("X-Status", "303"),
        keyless("/v1/charges/ch_2/capture/"),
        post("\""),
        post("b").without("X-Api-Key"),
        post("a").body("amount=6"),
        post("c").body([b'x'; 2049]),
        post("d").to("/V1/charges"),
        get("/v1/charges?_method=POST"),
    ] {
        assert!(watched.ask(&request).await.status < 400);
        assert!(protected.ask(&request).await.status >= 400);
    }

    let wanted = [
        "1 GET /v1/charges ambiguous",
        "1 POST /V1/charges spelling",
        "1 POST /v1/charges key-invalid",
        "1 POST /v1/charges key-reused",
        "1 POST /v1/charges scope-missing",
        "1 POST /v1/charges too-large",
        "1 POST /v1/charges/search key-missing",
        "2 POST /v1/charges/…/capture key-missing",
    ];
    has_rows(&watched, &wanted).await;
    assert_eq!(api.count(), 2 + 9);
    let text = printed(&watched).await;
    let start = "Route charges is not ready for protection. It has been watched for ";
    assert!(text.starts_with(start) && text.contains("In the last 24 hours"), "{text}");
    assert!(
        text.contains("`POST /v1/charges/…/capture`: 2 requests had no key, last seen 20"),
        "{text}"
    );
    assert!(text.contains("Raise `max_request_body` to at least 3KiB."), "{text}");
    assert!(!text.contains("ch_1") && !text.contains("4242"), "{text}");
}

#[tokio::test]
async fn a_route_is_ready_after_a_hundred_good_requests_whatever_the_api_has_refused() {
    let api = api();
    let (gateway, home) = Gateway::start(&watching(&api)).await;
    assert_eq!(shadow(&gateway).await["verdict"], "too-few-requests");
    pay_and_wait(&gateway, &post("first")).await;
    for status in ["400", "403", "404", "500"] {
        for request in [
            keyless("/v1/charges/admin"),
            post("b").without("X-Api-Key"),
            post("first").body("amount=6"),
            post("c").body([b'x'; 1025]),
            post("d").to("//v1/charges"),
        ] {
            gateway.ask(&request.header("X-Status", status)).await;
        }
    }
    counted(&gateway, &[("without_key", 4), ("mismatches", 4), ("would_refuse", 8)]).await;
    for number in 2..100 {
        gateway.ask(&post(&format!("k{number}"))).await;
    }
    eventually("99 requests", async || shadow(&gateway).await["succeeded"] == 99).await;
    assert_eq!(shadow(&gateway).await["verdict"], "too-few-requests");

    gateway.ask(&post("last")).await;

    eventually("the verdict", async || shadow(&gateway).await["verdict"] == "ready").await;
    let text = printed(&gateway).await;
    assert!(text.starts_with("Route charges is ready for protection."), "{text}");

    // The requests speak for looser settings, but not for others.
    for (from, to, verdict) in [
        ("1KiB", "1KiB, required: false", "ready"),
        ("1KiB", "1KiB, header: X-Key", "too-few-requests"),
    ] {
        home.change(from, to);
        assert_eq!(reload(&gateway, &[]).await.0, 0);
        assert_eq!(shadow(&gateway).await["verdict"], verdict, "{to}");
    }
}

#[tokio::test]
async fn an_optional_key_in_a_misspelled_header_is_a_row() {
    let api = api();
    let (gateway, _home) = Gateway::start(&watching(&api).rules("required: false")).await;

    gateway.ask(&keyless("/v1/charges")).await;
    gateway.ask(&keyless("/v1/charges").header("Idempotency_Key", "k")).await;

    assert_eq!(rows(&gateway).await, ["1 POST /v1/charges key-invalid"]);
}

#[tokio::test]
async fn the_rows_survive_a_restart_and_the_ledger_has_no_id_or_query() {
    let (api, home) = (api(), Home::new());
    let config = watching(&api).durable();
    let gateway = home.start(&config).await;
    gateway.ask(&keyless("/v1/charges/cus_8ann/x?mail=ann%40example.com")).await;
    gateway.signal(Signal::TERM);
    assert_eq!(gateway.exit_code().await, 0);

    let stored = String::from_utf8_lossy(&std::fs::read(home.ledger()).unwrap()).into_owned();
    let gateway = home.start(&config).await;

    assert_eq!(rows(&gateway).await, ["1 POST /v1/charges/…/x key-missing"]);
    assert!(
        stored.contains("/v1/charges/…/x") && !stored.contains("8ann") && !stored.contains("mail=")
    );
}

#[tokio::test]
async fn paths_beyond_the_limit_are_one_row() {
    let api = api();
    let (gateway, _home) = Gateway::start(&watching(&api)).await;
    for letter in 'a'..='z' {
        gateway.ask(&keyless(&format!("/v1/charges/{letter}"))).await;
    }
    gateway.ask(&keyless(&format!("/v1/charges{}", "/long".repeat(40)))).await;

    let rows = rows(&gateway).await;

    assert_eq!((rows.len(), rows.last().unwrap().as_str()), (21, "7 - - key-missing"));
    assert!(printed(&gateway).await.contains("Other paths: 7 requests had no key"));
}

#[tokio::test]
async fn each_of_many_routes_has_its_verdict_and_those_that_are_not_ready_come_first() {
    let (api, home) = (api(), Home::new());
    let mut routes = String::new();
    for number in 0..50 {
        let rules = "upstream: payments, idempotency: { scope: [X-Api-Key], mode: watch }";
        writeln!(routes, "  - {{ name: r{number}, match: {{ path: /r{number} }}, {rules} }}")
            .unwrap();
    }
    let text = watching(&api).text("").replace(super::ROUTE, &(routes + super::ROUTE));
    let gateway = home.start_with(&text).await;
    gateway.ask(&keyless("/r49")).await;

    let text = printed(&gateway).await;

    assert!(text.starts_with("Route r49 is not ready"), "{text}");
    assert_eq!(text.matches("has had too few requests to tell").count(), 50, "{text}");
}
