//! Verifiers that call a service for each request: what they send, and what its responses mean.

use std::net::SocketAddr;

use base64::{Engine, prelude::BASE64_STANDARD};
use oncegate_testing::{
    Answer, Balancer, Config, Gateway, Refusing, Script, Step, Upstream, answer,
    certificates::Authority, json_answer, post,
};
use serde_json::json;

use crate::proxy::server;

/// Believes an `X-Account-Id` in the request, as a service that echoes headers does.
const NGINX: &str = r#"
daemon off; user root; error_log stderr; pid pid;
events {}
http {
    access_log off; client_body_temp_path body; proxy_temp_path proxy;
    underscores_in_headers on;
    map $http_x_api_key $owner { old alice; new alice; other bob; }
    map $http_x_account_id $account { "" $owner; default $http_x_account_id; }
    server {
        listen 80;
        add_header X-Account-Id $account;
        add_header WWW-Authenticate ApiKey always;
        if ($http_x_api_key = blocked) { return 403; }
        if ($account = "") { return 401; }
        return 204;
    }
}"#;

fn config(api: &Upstream, claim: &str, verifier: &str) -> Config {
    let rules = format!("verifier: accounts, scope: ['claim:{claim}']");
    Config { rules, ..Config::to(api.address) }
        .top(&format!("verifiers: {{ accounts: {{ {verifier} }} }}"))
}

fn forwarding(api: &Upstream, service: SocketAddr, timeout: &str) -> Config {
    let verifier = format!("timeout: {timeout}, forward_auth: {{ url: 'http://{service}/who' }}");
    config(api, "X-Account-Id", &verifier)
}

fn alice(lines: &str) -> Script {
    answer("200 OK", &format!("X-Account-Id: alice\r\n{lines}"), "")
}

fn assert_unavailable(refused: &Answer) {
    assert_eq!((refused.status, &*refused.code()), (503, "verifier-unavailable"));
    assert_eq!(refused.json()["outcome"], "not_sent");
}

#[tokio::test]
#[ignore = "needs nginx: run tests/run.sh"]
async fn nginx_maps_two_api_keys_to_one_account_that_no_client_can_choose() {
    let nginx = Balancer::start("nginx", &["-p", ".", "-c"], &[], |address| {
        (NGINX.into(), "listen 80;".into(), format!("listen {address};"))
    });
    let api = Upstream::start();
    let (gateway, _home) = Gateway::start(&forwarding(&api, nginx.address, "50s")).await;
    assert_eq!(gateway.ask(&post("k").caller("old")).await.status, 201);
    assert!(gateway.ask(&post("k").caller("new")).await.is_replay());
    assert_eq!(gateway.ask(&post("k").caller("blocked")).await.code(), "caller-forbidden");
    let posing = post("k").header("X-Account-Id", "alice").header("X_Account_Id", "alice");
    let refused = gateway.ask(&posing).await;
    assert_eq!((refused.status, refused.header("www-authenticate")), (401, Some("ApiKey")));
    assert_eq!(api.count(), 1);
    assert!(!gateway.ask(&posing.caller("other")).await.is_replay());
    drop(nginx);
    assert_unavailable(&gateway.ask(&post("k").caller("old")).await);
    assert_eq!(api.count(), 2);
}

#[tokio::test]
async fn the_service_sees_the_credentials_and_the_real_target_but_no_payment() {
    let (api, service) = (Upstream::start(), Upstream::always(alice("")));
    let config = forwarding(&api, service.address, "50s").listen("trusted_proxies: [127.0.0.0/8]");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut request = post("k").to("/v1/charges?a=é").header("Connection", "X-Hop");
    for name in ["Content-Type", "If-Match", "Range", "X-Original-Url", "X-Forwarded-Uri", "X-Hop"]
    {
        request = request.header(name, "withheld");
    }
    assert_eq!(gateway.ask(&request).await.status, 201);
    let call = service.last();
    assert_eq!((&*call.method, &*call.target, call.key(), call.body.len()), ("GET", "/who", "", 0));
    assert!(call.headers.iter().all(|(_, value)| value != b"withheld"), "{call:?}");
    for (name, value) in [
        ("host", &*service.address.to_string()),
        ("x-api-key", "alice-secret"),
        ("x-forwarded-method", "POST"),
        ("x-forwarded-uri", "/v1/charges?a=é"),
        ("x-forwarded-host", "api.test"),
        ("x-forwarded-proto", "http"),
        ("cache-control", "no-cache, no-store"),
    ] {
        assert_eq!(call.header(name), Some(value), "{name}");
    }
    assert_eq!(api.last().header("if-match"), Some("withheld"));
}

#[tokio::test]
async fn an_outage_runs_nothing_and_leaves_the_key_free() {
    let (api, service) = (Upstream::start(), Refusing::new());
    let (gateway, _home) = Gateway::start(&forwarding(&api, service.address, "50s")).await;
    assert_unavailable(&gateway.ask(&post("k")).await);
    assert_eq!(gateway.logged("a verifier's source failed").await["verifier"], "accounts");
    let service = service.listen();
    for script in [
        answer("500 Oops", "", "alice-secret"),
        answer("301 Moved", &format!("Location: http://{}/\r\n", api.address), ""),
        answer("200 OK", "X-Account-Id: alice\r\n", vec![0; 256 * 1024 + 1]),
        alice("Age: 1\r\n"),
        vec![Step::Reset],
    ] {
        service.now(move |_| script.clone());
        assert_unavailable(&gateway.ask(&post("k")).await);
    }
    service.now(|_| alice("X-Account-Id: bob\r\n"));
    assert_eq!(gateway.ask(&post("k")).await.code(), "scope-missing");
    assert_eq!(api.count(), 0);
    service.now(|_| alice("Age: 0\r\n"));
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    assert!(!gateway.log_text().contains("alice"));
}

#[tokio::test]
async fn a_silent_service_is_an_outage() {
    let (api, service) = (Upstream::start(), Upstream::holding());
    let (gateway, _home) = Gateway::start(&forwarding(&api, service.address, "100ms")).await;
    assert_unavailable(&gateway.ask(&post("k")).await);
    assert_eq!(api.count(), 0);
}

#[tokio::test]
async fn calls_reuse_connections_over_https_and_survive_one_that_closes() {
    let (api, ca) = (Upstream::start(), Authority::new());
    let service = Upstream::always(alice("")).secure(server(&ca.sign("id", "DNS:id.test"), None));
    let start = async |name: &str| {
        let tls = json!({ "ca": ca.certificate(), "server_name": name });
        let url = format!("https://{}/", service.address);
        let verifier = format!("timeout: 50s, tls: {tls}, forward_auth: {{ url: '{url}' }}");
        Gateway::start(&config(&api, "X-Account-Id", &verifier)).await
    };
    let (gateway, _home) = start("other.test").await;
    assert_unavailable(&gateway.ask(&post("k")).await);
    let (gateway, _home) = start("id.test").await;
    for _ in 0..20 {
        assert_eq!(gateway.ask(&post("k")).await.status, 201);
    }
    assert!(service.connections() < 10);
    let closing = std::sync::Mutex::new(Some(vec![Step::Close]));
    service.now(move |_| closing.lock().unwrap().take().unwrap_or_else(|| alice("")));
    assert!(gateway.ask(&post("k")).await.is_replay());
    assert_eq!((api.count(), service.count()), (1, 22));
}

#[tokio::test]
async fn introspection_accepts_only_an_active_token_for_its_audience() {
    let (api, issuer) = (Upstream::start(), Upstream::start());
    let verifier = format!(
        "timeout: 50s, introspection: {{ url: 'http://{}/', audience: pay, client_id: 'the:gate', \
         client_secret: 'hush+hush' }}",
        issuer.address
    );
    let (gateway, _home) = Gateway::start(&config(&api, "sub", &verifier)).await;
    let request = post("k").header("Authorization", "bearer opaque&a=b");
    for (script, status) in [
        (json_answer(&json!({ "active": true, "aud": "pay", "sub": 42 })), 201),
        (json_answer(&json!({ "active": true, "aud": ["pay"], "sub": "42" })), 201),
        (json_answer(&json!({ "active": false, "aud": "pay", "sub": 42 })), 401),
        (json_answer(&json!({ "active": true, "sub": 42 })), 401),
        (json_answer(&json!({ "active": true, "aud": "pay", "cnf": { "x5t#S256": "AA" } })), 401),
        (json_answer(&json!({ "active": "opaque" })), 503),
        (answer("401 Unauthorized", "", r#"{"active":false}"#), 503),
    ] {
        issuer.now(move |_| script.clone());
        assert_eq!(gateway.ask(&request).await.status, status);
    }
    assert_eq!(api.count(), 1);
    let basic = format!("Basic {}", BASE64_STANDARD.encode("the%3Agate:hush%2Bhush"));
    assert_eq!(issuer.last().header("authorization"), Some(&*basic));
    assert_eq!(issuer.last().body, b"token=opaque%26a%3Db&token_type_hint=access_token");
    gateway.logged("a verifier's source failed").await;
    assert!(["opaque", "hush"].iter().all(|secret| !gateway.log_text().contains(secret)));
}
