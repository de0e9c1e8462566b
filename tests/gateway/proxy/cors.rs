//! The CORS headers of a route. `tests/console/cors.test.mjs` shows what a browser makes of them.

use oncegate_testing::{Answer, Config, Gateway, Home, Request, Step, Upstream, answer, get, post};

const SHOP: &str = "https://shop.example";
const APP: &str = "https://app.example";
const OTHER: &str = "https://shop.example.test";

fn config(upstream: &Upstream, origins: &str, rules: &str) -> Config {
    Config::to(upstream.address).route(&format!(
        "name: pay, match: {{ path_prefix: /pay }}, cors_origins: [{origins}], \
         idempotency: {{ scope: [X-Api-Key], {rules} }}"
    ))
}

fn pay(key: &str, origin: &str) -> Request {
    post(key).to("/pay").header("Origin", origin)
}

/// The origin that may read the response, and whether it may send credentials.
fn allowed(answer: &Answer) -> (Option<&str>, bool) {
    let credentials = answer.header("access-control-allow-credentials");
    (answer.header("access-control-allow-origin"), credentials == Some("true"))
}

#[tokio::test]
async fn errors_name_only_a_listed_origin_and_always_vary() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&config(&upstream, SHOP, "")).await;
    for (request, origin) in [
        (pay("", SHOP), Some(SHOP)),
        (pay("k", SHOP).to("/pay//1"), Some(SHOP)),
        (pay("", OTHER), None),
        (pay("", "null"), None),
        (pay("", SHOP).header("Origin", OTHER), None),
        (pay("", SHOP).without("Origin"), None),
    ] {
        let refusal = gateway.ask(&request).await;
        assert_eq!((refusal.status, refusal.header("vary")), (400, Some("Origin")));
        assert_eq!(allowed(&refusal), (origin, origin.is_some()), "{request:?}");
    }
    let elsewhere = gateway.ask(&post("").header("Origin", SHOP)).await;
    assert_eq!((allowed(&elsewhere), elsewhere.header("vary")), ((None, false), None));
    assert_eq!(upstream.count(), 0);
}

#[tokio::test]
async fn a_request_that_joins_another_gets_its_own_origin_and_the_lists_of_the_api() {
    let lines = format!(
        "Access-Control-Allow-Origin: {SHOP}\r\nVary: Accept\r\nVary: origin\r\n\
         Access-Control-Expose-Headers: Receipt\r\n"
    );
    let upstream = Upstream::always([vec![Step::Wait], answer("200 OK", &lines, "")].concat());
    let config = config(&upstream, &format!("{SHOP}, {APP}"), "replay_header: Again");
    let (gateway, _home) = Gateway::start(&config).await;
    let first = gateway.send(&pay("k", SHOP)).await;
    upstream.received(1).await;
    let second = gateway.send(&pay("k", APP)).await;
    gateway.waiters(1).await;
    upstream.go();

    for (mut client, origin) in [(first, SHOP), (second, APP)] {
        let paid = client.answer().await;
        assert_eq!(allowed(&paid), (Some(origin), false));
        assert_eq!(paid.header("vary"), Some("Accept, origin"));
        let exposed = paid.header("access-control-expose-headers").unwrap();
        assert!(exposed.starts_with("Receipt, again, "), "{exposed}");
    }
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn the_wildcard_never_allows_credentials_and_no_grant_is_stored() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&config(&upstream, &format!("{SHOP}, '*'"), "")).await;
    assert_eq!(allowed(&gateway.ask(&pay("k", SHOP)).await), (Some(SHOP), true));
    assert_eq!(allowed(&gateway.ask(&pay("k", OTHER)).await), (Some("*"), false));
    assert_eq!(allowed(&gateway.ask(&post("k").to("/pay")).await), (None, false));
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn the_api_alone_decides_about_preflights_and_requests_without_a_key() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&config(&upstream, SHOP, "")).await;
    let preflight = Request::new("OPTIONS", "/pay").header("Access-Control-Request-Method", "POST");
    for request in [preflight, get("/pay")] {
        assert_eq!(allowed(&gateway.ask(&request.header("Origin", SHOP)).await), (None, false));
    }
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn a_watched_route_changes_only_the_errors_of_the_gateway() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&config(&upstream, SHOP, "mode: watch")).await;
    let paid = gateway.ask(&pay("k", SHOP)).await;
    assert!(!paid.headers.iter().any(|(name, _)| name == "vary" || name.starts_with("access-")));

    upstream.now(|_| vec![Step::Close]);
    let broken = gateway.ask(&pay("k", SHOP)).await;
    assert_eq!((broken.status, allowed(&broken)), (502, (Some(SHOP), true)));
}

#[tokio::test]
async fn a_route_that_no_browser_could_use_does_not_start() {
    let mut config = config(&Upstream::start(), "shop.example", "");
    config.routes = config.routes.replace("/pay", "/pay, methods: [POST, OPTIONS]");
    let (_, log) = Home::new().fail(&config).await;
    assert!(log.contains("is not an origin") && log.contains("a key in preflights"), "{log}");
}
