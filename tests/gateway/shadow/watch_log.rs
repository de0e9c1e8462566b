//! The log of shadow mode names each request that protection would refuse, as the access log does.

use oncegate_testing::{Config, Gateway, Home, Request, Upstream, eventually, get, post};
use serde_json::Value;

use crate::{
    callers::{accounts, by_account},
    operator::{SECRET, find},
};

const REFUSED: &str = "would have refused";

fn watching(upstream: &Upstream) -> Config {
    Config::to(upstream.address).rules("mode: watch, max_request_body: 1KiB")
}

/// Sends the first request of a test, and waits until its key is stored.
async fn use_key(gateway: &Gateway, request: &Request) {
    gateway.ask(request).await;
    let is_stored = async || gateway.ask_api("/api/v1/keys").await["keys"][0].is_object();
    eventually("the first key", is_stored).await;
}

/// One request for each reason of a refusal, with the field and the value that name it.
fn refused_at(path: &str) -> [(Request, &'static str, &'static str); 5] {
    let target = format!("{path}?token=in-the-query");
    [
        (post("").without("Idempotency-Key").to(&target), "kind", "without_key"),
        (post("a").without("X-Api-Key").to(&target).method("PATCH"), "kind", "without_scope"),
        (post("b").body([b'x'; 1025]).to(&target), "reason", "max_request_body"),
        (post("c").to(&format!("/{target}")), "reason", "path"),
        (post("used").to(&target), "differs", "path"),
    ]
}

/// Sends a request, and returns its line of shadow mode. That must agree with the access log.
async fn line_of(gateway: &Gateway, request: &Request) -> Value {
    let response = gateway.ask(request).await;
    assert_eq!(response.status, 201);
    let id = response.header("x-request-id").unwrap();
    let is_own = |line: &Value, message: &str| {
        line["request_id"] == id && line["message"].as_str().unwrap().contains(message)
    };
    let line = gateway.logged_where("the refusal", |it| is_own(it, REFUSED)).await;
    let access = gateway.logged_where("the request", |it| is_own(it, "request ended")).await;
    assert_eq!((&line["method"], &line["path"]), (&access["method"], &access["path"]));
    line
}

#[tokio::test]
async fn each_refusal_names_its_method_its_path_and_its_client_but_no_query() {
    let upstream = Upstream::start();
    let config = watching(&upstream).listen("trusted_proxies: [127.0.0.1/32]");
    let (gateway, _home) = Gateway::start(&config).await;
    use_key(&gateway, &post("used")).await;

    for (request, field, value) in refused_at("/v1/charges/search") {
        let line = line_of(&gateway, &request.header("X-Forwarded-For", "192.0.2.7")).await;

        assert_eq!(line[field], value, "{line}");
        assert_eq!(line["client"], "192.0.2.7", "{line}");
        assert!(line["path"].as_str().unwrap().ends_with("/v1/charges/search"), "{line}");
    }
    assert_eq!(upstream.count(), 6);
    assert!(!gateway.log_text().contains("in-the-query"));
}

#[tokio::test]
async fn each_line_names_its_caller_by_the_digest_that_a_reference_has() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).top(SECRET);
    let config = config.rules("store_key: always, references: { caller: scope }");
    let (protecting, _home) = Gateway::start(&config).await;
    protecting.ask(&post("stored")).await;
    let digest = &find(&protecting, "stored").await.1["keys"][0]["references"]["caller"];
    let (gateway, _home) = Gateway::start(&watching(&upstream).top(SECRET)).await;
    use_key(&gateway, &post("used")).await;

    for (request, _, value) in refused_at("/v1/charges/search") {
        let line = line_of(&gateway, &request).await;

        assert_eq!(line["caller"].is_string(), value != "without_scope", "{line}");
        assert!(line["caller"].is_null() || line["caller"] == *digest, "{line}");
    }
}

#[tokio::test]
async fn a_line_never_has_the_text_of_a_claim() {
    let (upstream, accounts) = (Upstream::start(), accounts());
    let config =
        by_account(&upstream, &accounts).rules("mode: watch, references: { caller: scope }");
    let (gateway, _home) = Gateway::start(&config.top(SECRET)).await;
    use_key(&gateway, &post("used").caller("northwind-1")).await;

    gateway.ask(&post("used").caller("northwind-2")).await;

    let line = gateway.logged("a duplicate ran that protection would have stopped").await;
    assert!(line["caller"].as_str().unwrap().starts_with('#'), "{line}");
    assert!(!gateway.log_text().contains("northwind"));
}

#[tokio::test]
async fn the_verifier_names_the_caller_of_a_request_without_a_valid_key() {
    let (upstream, accounts) = (Upstream::start(), accounts());
    let config = by_account(&upstream, &accounts).rules("mode: watch");
    let (gateway, _home) = Gateway::start(&config.top(SECRET)).await;
    use_key(&gateway, &post("used").caller("northwind-1")).await;
    let reused = line_of(&gateway, &post("used").caller("northwind-2").body("amount=6")).await;

    for request in [post("").without("Idempotency-Key"), post("\"")] {
        let asked = accounts.count();

        let line = line_of(&gateway, &request.caller("northwind-3")).await;

        assert_eq!(line["kind"], "without_key");
        assert!(line["caller"].is_string() && line["caller"] == reused["caller"], "{line}");
        assert_eq!(accounts.count(), asked + 1);
    }
}

#[tokio::test]
async fn a_long_path_or_method_is_cut_and_each_line_stays_json() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&watching(&upstream)).await;
    use_key(&gateway, &post("used")).await;
    let start = "/v1/charges/\"},{\"%E2%80%A8\u{85}\u{9b}2J\u{2028}\u{202e}";

    for (request, ..) in refused_at(&format!("{start}{}", "é".repeat(15_000))) {
        let line = line_of(&gateway, &request).await;

        let path = line["path"].as_str().unwrap();
        assert!(path.contains(start) && path.ends_with("é…") && path.len() < 1030, "{path}");
    }
    let line = line_of(&gateway, &get("/files/../a").method(&"M".repeat(1000))).await;
    assert_eq!(line["method"], format!("{}…", "M".repeat(32)));
    let log = gateway.log_text();
    assert!(log.lines().all(|line| serde_json::from_str::<Value>(line).is_ok()), "{log}");
    assert!(!log.contains(['\u{85}', '\u{9b}', '\u{2028}', '\u{202e}']), "{log}");
}

#[tokio::test]
async fn an_order_with_white_space_is_logged_with_the_path_that_was_sent() {
    let upstream = Upstream::start();
    let config = watching(&upstream).rules("key: { from: 'path:cart', client_key: ignore }");
    let home = Home::new();
    let text = config.text("").replace("path_prefix: /v1/charges", "path: /carts/:cart");
    let gateway = home.start_with(&text).await;
    use_key(&gateway, &post("a").to("/carts/7")).await;

    let line = line_of(&gateway, &post("b").to("/carts/7%20").body("amount=6")).await;

    assert_eq!(line["path"], "/carts/7%20");
}
