//! Templates and lists protect exactly the paths that they name.

use oncegate_testing::{Config, Gateway, Home, Request, Upstream, post, run};
use rustix::process::Signal;

use crate::shadow::counted;

const RULES: &str = "idempotency: { scope: [X-Api-Key], namespace: shop }";

fn config(upstream: &Upstream) -> Config {
    Config::to(upstream.address)
        .route("name: search, match: { path: /orders/search }")
        .route(&format!("name: pay, match: {{ path: [/pay, '/pay/{{id}}/refund'] }}, {RULES}"))
        .route(&format!("name: orders, match: {{ path: [/orders/:id] }}, {RULES}"))
        .route(&format!("name: old, match: {{ path_prefix: [/a, /b] }}, {RULES}"))
        .route("name: jobs, match: { path: /jobs/:id:cancel }, idempotency: { mode: watch, scope: none }")
}

#[tokio::test]
async fn the_named_operations_run_once_and_their_neighbours_pass() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&config(&upstream)).await;
    for (paths, executions) in [
        ("/pay /pay/ /pay/P1/refund /orders/7 /a /b/1", 1),
        ("/pay/P1/cancel /orders/search /orders /jobs/1:cancel /jobs/1:Cancel", 2),
        ("/Pay /pay/P1/refund.json /pay/P1/refund;x=1 /B/1", 0),
    ] {
        for path in paths.split(' ') {
            let request = post(&path.replace(';', "-")).to(path);
            let before = upstream.count();
            for _ in 0..2 {
                let status = gateway.ask(&request).await.status;
                assert_eq!(status, if executions == 0 { 400 } else { 201 }, "{path}");
            }
            assert_eq!(upstream.count() - before, executions, "{path}");
        }
    }
    gateway.metric_is("oncegate_requests_total", &[("route", "jobs")], 2.0).await;
}

#[tokio::test]
async fn a_path_can_be_added_or_moved_within_a_namespace_but_not_dropped() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&config(&upstream).durable()).await;
    let refund = post("k").to("/pay/1/refund");
    assert_eq!(gateway.ask(&refund).await.status, 201);

    home.change("'/pay/{id}/refund'", "/payouts");
    home.change("[/orders/:id]", "[/orders/:id, /pay/:payment/refund]");
    gateway.signal(Signal::HUP);
    gateway.logged("configuration reloaded").await;
    assert!(gateway.ask(&refund).await.is_replay());
    gateway.signal(Signal::TERM);
    assert_eq!(gateway.exit_code().await, 0);

    let text = std::fs::read_to_string(home.file()).unwrap();
    let (code, log) = home.fail_with(&text.replace(", /pay/:payment/refund", "")).await;
    assert!(code == 1 && log.contains("route `plain` gets requests of route `orders`"), "{log}");
    assert!(home.start_with(&text).await.ask(&refund).await.is_replay());
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn check_tells_what_happens_to_a_request() {
    let (upstream, home) = (Upstream::start(), Home::new());
    home.write(&config(&upstream));
    let file = home.file();
    let protected = "route      pay\nupstream   payments\nprotected  yes\n\
                     key        header idempotency-key\ncaller     x-api-key\nnamespace  shop\n\
                     kind       the client's key\n\
                     recovery   after a lost response, a retry is refused until an operator decides\n";
    for (request, code, text) in [
        ("POST /pay/p1/refund", 0, protected),
        ("post https://api.test/pay?a=b", 0, protected),
        ("PUT /pay", 0, "doesn't name PUT"),
        ("POST /orders/search", 0, "has no `idempotency`"),
        ("POST /jobs/1:cancel", 0, "only watched"),
        ("POST /Pay", 1, "bad-request"),
        ("/pay", 2, "write a method and a path"),
    ] {
        let output =
            run(&["check", "--config", file.to_str().unwrap(), "--request", request]).await;
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(
            output.status.code() == Some(code) && printed.contains(text),
            "{request}: {printed}"
        );
    }
}

#[tokio::test]
async fn odd_slashes_are_forwarded_unchanged_unless_a_reading_is_protected() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&config(&upstream)).await;
    for (method, paths, passes) in [
        ("GET", "/files/a%2Fb.pdf //health // /v1/charges/a%2fb /to/https://a.test/b", true),
        ("POST", "/files/a%2Fb.pdf //health /files//pay /files/v1%2Fcharges", true),
        ("POST", "//pay /pay// /%2Fpay //host/pay ///host/Pay.json //a.test//b.test/pay", false),
        ("POST", "/V1%2Fcharges /v1;x//charges /v1/charges/a%2Fb /Pay/a%2Fb/refund", false),
        ("post", "//Pay /v1/charges//1", false),
        ("GET", "//pay /orders/a%2Fb /v1/charges/a%2Fb?_method=POST //Pay?_method=patch", false),
        ("GET", r"/x/..%2Fy /x//../y /x%2F%252e /x//..;/y /x//y\..\z /x//%c0%ae%c0%ae/y", false),
    ] {
        for path in paths.split(' ') {
            let before = upstream.count();
            let status = gateway.ask(&post("k").method(method).to(path)).await.status;
            let expected = if passes { (201, before + 1) } else { (400, before) };
            assert_eq!((status, upstream.count()), expected, "{method} {path}");
            assert!(!passes || upstream.last().target == path, "{path}");
        }
    }
}

/// Starts a gateway whose route `repos` has an optional key, and these further rules.
async fn with_optional_key(upstream: &Upstream, rules: &str) -> (Gateway, Home) {
    let config = config(upstream)
        .route(&format!("name: merge, match: {{ path: '/repos/{{name}}/merge' }}, {RULES}"))
        .route(&format!(
            "name: delete, match: {{ path_prefix: /repos, methods: [DELETE] }}, {RULES}"
        ))
        .route(&format!(
            "name: repos, match: {{ path_prefix: /repos }}, \
             idempotency: {{ scope: [X-Api-Key], required: false, {rules} }}"
        ));
    Gateway::start(&config).await
}

fn without_key(path: &str) -> Request {
    Request::new("POST", path).body("amount=5")
}

#[tokio::test]
async fn odd_slashes_are_forwarded_if_the_request_has_no_key_and_needs_none() {
    for mode in ["protect", "retire", "bypass"] {
        let upstream = Upstream::start();
        let (gateway, _home) = with_optional_key(&upstream, &format!("mode: {mode}")).await;
        let paths =
            ["/repos/a/branches/feature%2Fx", "/repos/a//b", "/repos/a%2fb/c?_method=PATCH"];
        for path in paths {
            assert_eq!(gateway.ask(&without_key(path)).await.status, 201, "{mode}: {path}");
            assert_eq!(upstream.last().target, path);
            for header in ["Idempotency-Key", "Idempotency_Key"] {
                for request in [without_key(path), without_key("/Repos/a%2Fb")] {
                    let refused = gateway.ask(&request.header(header, "k")).await;
                    assert_eq!(refused.status, 400, "{mode}: {path} with {header}");
                }
            }
        }
        for request in [
            without_key("/repos/a%2Fmerge"),
            without_key("/repos/a//merge"),
            without_key("/repos/a%2FMerge.json"),
            without_key("//repos/pay"),
            without_key("/repos%2Fa"),
            without_key("/repos/a%2F..%2F..%2Fpay"),
            without_key("/repos/a%2Fb?_method=DELETE"),
            without_key("/repos/a%2Fb").header("X-HTTP-Method-Override", "DELETE"),
            without_key("/repos/a%2Fb?_method=POST").method("GET").header("Idempotency-Key", "k"),
            without_key("/repos/a%2Fb?_method=POST").method("GET").header("Idempotency_Key", "k"),
        ] {
            assert_eq!(gateway.ask(&request).await.status, 400, "{mode}: {request:?}");
        }
        assert_eq!(upstream.count(), paths.len(), "{mode}");
    }
}

#[tokio::test]
async fn odd_slashes_are_refused_if_a_request_is_protected_without_the_header() {
    for rules in [
        "key: { from: 'form:amount' }",
        "key: { from: 'query:id' }",
        "key: { from: 'form:amount' }, mode: retire",
        "key: { from: 'form:amount', client_key: ignore }",
    ] {
        let upstream = Upstream::start();
        let (gateway, _home) = with_optional_key(&upstream, rules).await;
        for path in ["/repos/a%2Fb?id=1", "/repos/a//b?id=1", "/Repos/a%2Fb?id=1"] {
            assert_eq!(gateway.ask(&without_key(path)).await.status, 400, "{rules}: {path}");
        }
        assert_eq!(upstream.count(), 0, "{rules}");
    }
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).rules("keyless: { window: 10s }");
    let (gateway, _home) = Gateway::start(&config).await;
    assert_eq!(gateway.ask(&without_key("/v1/charges/a%2Fb")).await.status, 400);
    assert_eq!(upstream.count(), 0);
}

#[tokio::test]
async fn shadow_mode_counts_odd_slashes_as_refused_only_with_a_key() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).rules("mode: watch, required: false");
    let (gateway, _home) = Gateway::start(&config).await;
    let request = without_key("/v1/charges/a%2Fb");
    gateway.ask(&request).await;
    gateway.ask(&request.clone().header("Idempotency_Key", "k")).await;
    gateway.ask(&request.header("Idempotency-Key", "k")).await;
    counted(&gateway, &[("would_refuse", 2)]).await;
    assert_eq!(upstream.count(), 3);
}
