//! Keys in queries, forms, integers, lists and `X-Request-Id`, and scopes with optional parts.

use oncegate::IdempotencyLayer;
use oncegate_testing::{
    Config, Gateway, Home, PaymentApi, Request, Upstream, answer, ask, post, run_with,
    service::Service,
};

use crate::shadow::counted;

const CONNECT: &str = "[X-Api-Key, \"optional:Stripe-Account\"]";

async fn start(rules: &str) -> (Upstream, Gateway, Home) {
    let upstream = Upstream::start();
    let config =
        Config::to(upstream.address).rules(rules).top("log: { level: debug, keys: hashed }");
    let (gateway, home) = Gateway::start(&config).await;
    (upstream, gateway, home)
}

async fn start_scoped(home: &Home, config: &Config, scope: &str) -> Gateway {
    home.start_with(&config.text(home.ledger().to_str().unwrap()).replace("[X-Api-Key]", scope))
        .await
}

fn pay(query: &str, body: &str) -> Request {
    post("").without("Idempotency-Key").to(&format!("/v1/charges?{query}")).body(body)
}

/// Settings, a request, its key, and a request whose key is unclear.
fn sources() -> [(&'static str, Request, &'static str, Request); 5] {
    let with_id = pay("", "").header("X-Request-Id", "order 1");
    let large = format!("note={}&id=order+1", "x".repeat(20_000));
    [
        (
            "key: { from: /id }",
            pay("", r#"{"id":90071992547409931}"#),
            "90071992547409931",
            pay("", "{"),
        ),
        ("key: { from: 'query:id' }", pay("id=order-1", ""), "order-1", pay("", "id=a")),
        ("key: { from: 'form:id' }", pay("", &large), "order 1", pay("id=b", "id=a")),
        (
            "key: { from: [/a, 'query:b'], max_length: 5 }",
            pay("b=1", r#"{"a":"order"}"#),
            "order/1",
            pay("b=1", ""),
        ),
        ("header: X-Request-Id", with_id.clone(), "order 1", with_id.header("X-Request-Id", "b")),
    ]
}

#[tokio::test]
async fn a_key_from_each_source_runs_once_can_be_looked_up_and_kept_out_of_the_log() {
    for (rules, request, key, unclear) in sources() {
        let (upstream, gateway, _home) = start(rules).await;
        assert_eq!(gateway.ask(&request).await.status, 201, "{rules}");
        assert!(gateway.ask(&request).await.is_replay(), "{rules}");
        assert_eq!(gateway.ask(&pay("", "")).await.code(), "key-missing", "{rules}");
        let refused = gateway.ask(&unclear).await;
        assert_eq!(
            (refused.status, &refused.json()["new_key_safe"]),
            (400, &false.into()),
            "{rules}"
        );
        assert_eq!(upstream.count(), 1, "{rules}");

        let admin = format!("http://{}", gateway.admin);
        let lookup =
            ["keys", "lookup", key, "--admin", &admin, "--route", "charges", "--scope-from", "-"];
        let shown = run_with(&lookup, &[], "X-Api-Key: alice-secret\n").await;
        assert!(String::from_utf8_lossy(&shown.stdout).contains("completed"), "{shown:?}");
        gateway.logged("request ended").await;
        assert!(!gateway.log_text().contains(key), "{rules}");
    }
}

#[tokio::test]
async fn only_a_request_that_clearly_has_no_key_passes_without_one() {
    for (rules, request, _, unclear) in sources() {
        let (upstream, gateway, _home) = start(&format!("{rules}, required: false")).await;
        upstream.now(|_| answer("201 Created", "Idempotency-Expires: forged\r\n", ""));
        for keyless in [pay("", ""), pay("", ""), pay("", "").without("X-Api-Key")] {
            let passed = gateway.ask(&keyless).await;
            assert_eq!((passed.status, passed.header("idempotency-expires")), (201, None));
            let sent = upstream.last();
            assert!(sent.header("via").is_some() && sent.header("idempotency-attempt").is_none());
            assert_eq!(sent.header("x-request-id").is_none(), rules.contains("X-Request-Id"));
        }
        gateway.counted("passed", 3).await;
        assert_eq!(gateway.ask(&unclear).await.status, 400, "{rules}");
        gateway.ask(&request).await;
        assert!(gateway.ask(&request).await.is_replay(), "{rules}");
        assert_eq!(gateway.ask(&request.without("X-Api-Key")).await.code(), "scope-missing");
        assert_eq!(upstream.count(), 4, "{rules}");
    }
}

#[tokio::test]
async fn a_key_in_a_header_that_the_route_does_not_read_is_reported() {
    let (upstream, gateway, _home) = start("key: { from: /id }, required: false").await;
    gateway.ask(&pay("", "{ }").header("X-Idempotency-Key", "k")).await;
    let event =
        gateway.logged("request has an idempotency key, but its route does not protect it").await;
    assert_eq!(event["path"], "/v1/charges");
    assert_eq!(&*upstream.last().body, b"{ }");
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_watched_route_counts_keys_from_each_source() {
    for (rules, request, _, unclear) in sources() {
        let (upstream, gateway, _home) =
            start(&format!("{rules}, required: false, mode: watch")).await;
        let nobody = request.clone().without("X-Api-Key");
        for request in [&pay("", "").without("X-Api-Key"), &request, &unclear, &nobody, &request] {
            gateway.ask(request).await;
        }
        counted(
            &gateway,
            &[("requests", 4), ("duplicates", 1), ("without_key", 1), ("without_scope", 1)],
        )
        .await;
        assert_eq!(upstream.count(), 5);
    }
}

#[tokio::test]
async fn a_redirect_is_followed_once_with_the_key_of_its_query() {
    let (upstream, gateway, _home) = start("key: { from: 'query:id' }").await;
    upstream.now(|received| match &*received.target {
        "/v1/charges?id=a" => crate::outcomes::moved("/v1/charges?id=a&hop"),
        "/v1/charges?id=b" => crate::outcomes::moved("/v1/charges?hop"),
        _ => answer("201 Created", "", ""),
    });
    for (query, status) in [("id=a", 307), ("id=a&hop", 201), ("id=b", 307), ("hop", 400)].repeat(2)
    {
        assert_eq!(gateway.ask(&pay(query, "")).await.status, status, "{query}");
    }
    assert_eq!(upstream.count(), 3);
    gateway
        .logged("a redirect drops the key from the query, so the next request can't be protected")
        .await;
}

#[tokio::test]
async fn each_combination_of_optional_parts_is_a_caller_of_its_own() {
    let either = "[\"optional:X-Api-Key\", \"optional:Stripe-Account\"]";
    for (scope, callers) in [(CONNECT, 3), (either, 4)] {
        let (upstream, home) = (Upstream::start(), Home::new());
        let config = Config::to(upstream.address).allow("scope-forgeable");
        let gateway = start_scoped(&home, &config, scope).await;
        let of = |account| post("k").header("Stripe-Account", account);
        for request in
            [post("k"), of(""), of("a"), of("b"), of("alice-secret").without("X-Api-Key")]
        {
            gateway.ask(&request).await;
            gateway.ask(&request).await;
        }
        assert_eq!(gateway.ask(&of("").without("X-Api-Key")).await.code(), "scope-missing");
        assert_eq!(upstream.count(), callers, "{scope}");
    }
}

#[tokio::test]
async fn a_probe_asks_for_the_key_of_the_query_with_the_parts_that_the_caller_sent() {
    let own =
        r#"headers: { X-Api-Key: "{scope.X-Api-Key}", Stripe-Account: "{scope.Stripe-Account}", "#;
    let probe = PaymentApi::PROBE.replace("caller: /account, ", "").replace("headers: { ", own);
    for account in [None, Some("a")] {
        let (api, home) = (PaymentApi::start(), Home::new());
        api.creates(|payment| payment["idempotency_key"] = "order 1".into());
        let config =
            Config::to(api.upstream.address).rules(&probe).rules("key: { from: 'query:id' }");
        let gateway = start_scoped(&home, &config, CONNECT).await;
        let request = pay("id=order+1", "").header("Stripe-Account", account.unwrap_or_default());
        assert_eq!(gateway.ask(&request).await.code(), "upstream-interrupted");
        assert!(gateway.ask(&request).await.is_replay());
        assert_eq!((api.payments(), api.upstream.last().header("stripe-account")), (1, account));
    }
}

#[tokio::test]
async fn the_layer_reads_the_same_sources_and_its_ledger_refuses_other_ones() {
    let (home, service) = (Home::new(), Service::default());
    let builder = IdempotencyLayer::builder("payments")
        .scope(["x-api-key", "optional:x-shop"])
        .key_from(["query:a", "query:b"])
        .set("idempotency.required", false)
        .file(home.ledger());
    builder.init().await.unwrap();
    let layer = builder.clone().build().await.unwrap();
    let server = service.with_axum(&layer).await;
    for query in ["a=1&b=2", "a=1&b=3", ""].repeat(2) {
        assert_eq!(ask(server, &pay(query, "7")).await.json(), 7);
    }
    assert_eq!(service.count(), 4);
    layer.shutdown().await.unwrap();

    for (changed, setting) in [
        (builder.clone().key_from(["query:b", "query:a"]), "`key.from`"),
        (builder.clone().key_from(["query:a", "form:b"]), "`key.from`"),
        (builder.scope(["x-api-key", "x-shop"]), "`scope`"),
    ] {
        let error = changed.build().await.unwrap_err().to_string();
        assert!(error.contains(setting), "{error}");
    }
}
