//! Ordinary requests that must not get past their key.

use oncegate_testing::{Config, Gateway, Upstream, post};

#[tokio::test]
async fn an_optional_key_in_a_misspelled_header_is_refused() {
    for from in ["", "key: { from: /id }"] {
        let api = Upstream::start();
        let config = Config::to(api.address).rules(&format!("required: false, {from}"));
        let (gateway, _home) = Gateway::start(&config).await;
        let keyless = post("").without("Idempotency-Key").body("{}");
        for name in ["Idempotency_Key", "idempotency.key"] {
            let refused = gateway.ask(&keyless.clone().header(name, "k")).await;
            assert_eq!((refused.status, &*refused.code()), (400, "key-invalid"), "{from}");
        }
        assert_eq!(api.count(), 0);
        let elsewhere = keyless.clone().header("Idempotency_Key", "k");
        let both = post("k").header("Idempotency_Key", "k").body(r#"{"id":"k"}"#);
        for request in [keyless, elsewhere.method("PUT"), both] {
            assert_eq!(gateway.ask(&request).await.status, 201, "{from}");
        }
    }
}

#[tokio::test]
async fn a_request_that_overrides_its_method_with_a_protected_one_is_refused() {
    let api = Upstream::start();
    let route = "name: orders, match: { path: /orders, methods: [PATCH] }, \
                 idempotency: { scope: [X-Api-Key], required: false }";
    let (gateway, _home) = Gateway::start(&Config::to(api.address).route(route)).await;
    let order = post("k").to("/orders");
    for request in [
        order.clone().header("X-HTTP-Method-Override", "PATCH"),
        order.clone().header("X_HTTP_Method", "put, patch"),
        order.clone().to("/orders?a=1&_method=PATCH"),
        order.clone().to("/Orders?%5Fmethod=%50atch"),
        post("k").method("GET").header("X-Method-Override", "POST"),
    ] {
        assert_eq!(gateway.ask(&request).await.code(), "bad-request", "{request:?}");
    }
    assert_eq!(api.count(), 0);
    for request in [
        order.clone().to("/orders?_method=PATCH").without("Idempotency-Key"),
        order.clone().to("/orders?_method=PATCH").method("OPTIONS"),
        order.clone().to("/other?_method=PATCH"),
        order.header("X-HTTP-Method-Override", "PUT"),
        post("k").header("X-HTTP-Method-Override", "PATCH"),
    ] {
        assert_eq!(gateway.ask(&request).await.status, 201, "{request:?}");
    }
}

#[tokio::test]
async fn another_format_of_a_protected_path_is_refused_and_another_case_of_an_escape_is_not() {
    let api = Upstream::start();
    let own = "name: csv, match: { path: /a/Messages.csv }, idempotency: { scope: [X-Api-Key] }";
    let route = "name: send, match: { path: [/a/Messages.json, /caf%C3%A9] }, \
                 idempotency: { scope: [X-Api-Key] }";
    let (gateway, _home) = Gateway::start(&Config::to(api.address).route(route).route(own)).await;
    assert_eq!(gateway.ask(&post("k").to("/a/Messages.xml")).await.code(), "bad-request");
    assert_eq!(gateway.ask(&post("k").to("/caf%c3%a9")).await.status, 201);
    assert!(gateway.ask(&post("k").to("/caf%c3%a9")).await.is_replay());
    assert_eq!((api.count(), &*api.last().target), (1, "/caf%c3%a9"));
    assert_eq!(gateway.ask(&post("k").to("/a/Messages.csv")).await.status, 201);
}

#[tokio::test]
async fn a_reused_key_gets_the_status_that_the_route_names() {
    let api = Upstream::start();
    let (gateway, _home) =
        Gateway::start(&Config::to(api.address).rules("reused_status: 409")).await;
    gateway.ask(&post("k")).await;
    let refused = gateway.ask(&post("k").body("amount=6")).await;
    assert_eq!((refused.status, &*refused.code()), (409, "key-reused"));
    assert_eq!(refused.json()["status"], 409);
    assert_eq!((refused.header("x-should-retry"), api.count()), (Some("false"), 1));
}
