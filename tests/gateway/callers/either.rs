//! With `either:`, a caller sends exactly one of several credentials.

use oncegate_testing::{
    Config, Gateway, Home, Request, Upstream, json_answer, post, run, run_with,
};
use serde_json::json;

use super::Issuer;
use crate::shadow::counted;

const TOKEN_OR_KEY: &str = "'either:claim:sub', 'either:X-Api-Key'";

const JWT: &str = "jwt: { issuer: id, audience: pay, jwks: 'https://id.test/' }";

fn verified(api: &Upstream, scope: &str, verifier: &str) -> Config {
    Config { rules: format!("verifier: shops, scope: [{scope}]"), ..Config::to(api.address) }
        .top(&format!("verifiers: {{ shops: {{ timeout: 50s, {verifier} }} }}"))
}

fn with_issuer(api: &Upstream, issuer: &Issuer, scope: &str) -> Config {
    let address = issuer.server.address;
    let jwt = format!("jwt: {{ issuer: first, audience: api, jwks: 'http://{address}/' }}");
    verified(api, scope, &jwt)
}

/// Each `number` gives another token.
fn by_token(issuer: &Issuer, subject: &str, number: u32) -> Request {
    issuer.pay("first", json!({ "sub": subject, "jti": number })).without("X-Api-Key")
}

fn by_key(api_key: &str) -> Request {
    post("k").caller(api_key)
}

fn by_nobody() -> Request {
    post("k").without("X-Api-Key")
}

async fn check(config: &Config, more: &[&str]) -> (bool, String) {
    let home = Home::new();
    home.write(config);
    let file = home.file();
    let output = run(&[&["check", "--config", file.to_str().unwrap()], more].concat()).await;
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[tokio::test]
async fn a_token_and_an_api_key_with_the_same_text_are_two_callers() {
    let (api, issuer) = (Upstream::start(), Issuer::start());
    let config = with_issuer(&api, &issuer, TOKEN_OR_KEY)
        .rules("store_key: always, references: { caller: scope, user: 'claim:sub' }")
        .top("key_secret: 0123456789abcdef0123456789abcdef");
    let (gateway, _home) = Gateway::start(&config).await;
    for request in [by_token(&issuer, "ann", 1), by_key("ann"), by_key("bob")] {
        let first = gateway.ask(&request).await;
        assert!(first.status == 201 && !first.is_replay());
        assert!(gateway.ask(&request).await.is_replay());
    }
    let renewed = by_token(&issuer, "ann", 2);
    assert!(gateway.ask(&renewed).await.is_replay());
    assert!(gateway.ask(&renewed.header("X-Api-Key", "")).await.is_replay());
    assert_eq!(api.count(), 3);

    let admin = format!("http://{}", gateway.admin);
    let words =
        ["keys", "lookup", "k", "--route", "charges", "--scope-from", "-", "--admin", &admin];
    for (scope, has_user) in [("claim:sub: ann\n", true), ("X-Api-Key: ann\n", false)] {
        let found = run_with(&words, &[], scope).await;
        assert!(found.status.success(), "{found:?}");
        assert_eq!(String::from_utf8(found.stdout).unwrap().contains(" ann"), has_user);
    }
    let both = run_with(&words, &[], "claim:sub: ann\nX-Api-Key: ann\n").await;
    assert!(String::from_utf8(both.stderr).unwrap().contains("several are there"));
}

#[tokio::test]
async fn both_or_neither_get_400_and_a_bad_token_gets_401() {
    let (api, issuer) = (Upstream::start(), Issuer::start());
    let (gateway, _home) = Gateway::start(&with_issuer(&api, &issuer, TOKEN_OR_KEY)).await;
    let nameless = issuer.pay("first", json!({}));
    for (request, cause) in [
        (by_token(&issuer, "ann", 1).caller("ann"), "several are there"),
        (by_key("ann").header("Authorization", "Bearer bad"), "several are there"),
        (by_key("ann").header("Authorization", ""), "several are there"),
        (nameless.clone(), "several are there"),
        (nameless.without("X-Api-Key"), "none is there"),
        (by_nobody(), "none is there"),
        (by_key(""), "none is there"),
    ] {
        let refused = gateway.ask(&request).await;
        assert_eq!((refused.status, &*refused.code()), (400, "scope-missing"));
        let detail = refused.json()["detail"].to_string();
        let names = "a token in authorization (claim:sub) or the header x-api-key";
        assert!(detail.contains(names) && detail.contains(cause), "{detail}");
    }
    for token in ["Bearer bad", "Basic YTpi", ""] {
        assert_eq!(gateway.ask(&by_nobody().header("Authorization", token)).await.status, 401);
    }
    assert_eq!(api.count(), 0);
}

#[tokio::test]
async fn the_verifier_is_asked_only_about_a_token() {
    let api = Upstream::start();
    let service =
        Upstream::always(json_answer(&json!({ "active": true, "aud": "pay", "sub": "a" })));
    let verifier = format!(
        "introspection: {{ url: 'http://{}/', audience: pay, client_id: a, client_secret: b }}",
        service.address
    );
    let (gateway, _home) = Gateway::start(&verified(&api, TOKEN_OR_KEY, &verifier)).await;
    assert_eq!(gateway.ask(&by_key("a")).await.status, 201);
    assert_eq!(service.count(), 0);
    assert_eq!(gateway.ask(&by_nobody().header("Authorization", "Bearer a")).await.status, 201);
    assert_eq!((service.count(), api.count()), (1, 2));
}

#[tokio::test]
async fn users_who_share_an_api_key_do_not_get_each_others_responses() {
    let api = Upstream::start();
    let jwt = JWT.replace("jwt: {", "jwt: { header: X-Token,");
    let (gateway, _home) = Gateway::start(&verified(&api, TOKEN_OR_KEY, &jwt)).await;
    let of_user = |token| by_key("shared").header("Authorization", token);
    assert_eq!(gateway.ask(&of_user("Bearer ann")).await.status, 201);
    assert_eq!(gateway.ask(&of_user("Bearer bob")).await.code(), "key-reused");
    assert!(gateway.ask(&of_user("Bearer ann")).await.is_replay());
    assert_eq!(api.count(), 1);
}

#[tokio::test]
async fn an_alternative_cookie_names_no_user_of_the_api_key() {
    let api = Upstream::start();
    let rules = "scope: ['either:cookie:sessionid', 'either:X-Api-Key']".to_owned();
    let (gateway, _home) = Gateway::start(&Config { rules, ..Config::to(api.address) }).await;
    let by_user = |token| by_key("shop").header("Authorization", token);
    assert_eq!(gateway.ask(&by_user("Bearer ann")).await.status, 201);

    assert_eq!((gateway.ask(&by_user("Bearer bob")).await.status, api.count()), (422, 1));
}

#[tokio::test]
async fn a_retired_route_does_not_run_a_stored_key_again_for_a_second_credential() {
    let (api, issuer) = (Upstream::start(), Issuer::start());
    let config = with_issuer(&api, &issuer, TOKEN_OR_KEY).rules("mode: protect");
    let (gateway, home) = Gateway::start(&config).await;
    assert_eq!(gateway.ask(&by_key("ann")).await.status, 201);
    home.change("mode: protect", "mode: retire");
    assert_eq!(gateway.reload().await["message"], "configuration reloaded");

    for retry in
        [by_token(&issuer, "ann", 1).caller("ann"), by_key("ann").header("Authorization", "")]
    {
        assert_eq!((gateway.ask(&retry).await.status, api.count()), (400, 1));
    }
}

#[tokio::test]
async fn headers_and_cookies_are_alternatives_beside_other_parts() {
    let api = Upstream::start();
    let scope =
        "scope: ['either:X-Api-Key', 'either:cookie:sessionid', X-Account-Id, 'optional:X-Tenant']";
    let (gateway, _home) =
        Gateway::start(&Config { rules: scope.into(), ..Config::to(api.address) }).await;
    let ask = async |request: Request| gateway.ask(&request.header("X-Account-Id", "1")).await;
    let by_cookie = |cookie| by_nobody().header("Cookie", cookie);
    for request in [by_key("a"), by_cookie("sessionid=a"), by_key("a").header("X-Tenant", "t")] {
        assert!(!ask(request.clone()).await.is_replay());
        assert!(ask(request).await.is_replay());
    }
    for request in [
        by_cookie("sessionid=a").caller("a"),
        by_cookie("sessionid=a; sessionid=b").caller("a"),
        by_cookie("sessionid=a; sessionid=b"),
        by_cookie("other=a").header("X-Tenant", "t"),
    ] {
        assert_eq!(ask(request).await.code(), "scope-missing");
    }
    assert_eq!(gateway.ask(&by_key("a")).await.code(), "scope-missing");
    assert_eq!(api.count(), 3);
}

#[tokio::test]
async fn a_change_to_or_from_either_needs_previous_scope_and_then_runs_nothing_twice() {
    let (api, issuer) = (Upstream::start(), Issuer::start());
    let config = |scope: &str| match scope {
        "X-Api-Key" => Config::to(api.address).durable(),
        _ => with_issuer(&api, &issuer, scope).durable(),
    };
    for (old, new, request) in [
        ("X-Api-Key", TOKEN_OR_KEY, by_key("ann")),
        ("'claim:sub'", TOKEN_OR_KEY, by_token(&issuer, "ann", 1)),
        ("'optional:claim:sub', 'optional:X-Api-Key'", TOKEN_OR_KEY, by_token(&issuer, "ann", 1)),
        (TOKEN_OR_KEY, "'claim:sub'", by_token(&issuer, "ann", 1)),
        (TOKEN_OR_KEY, "'X-Api-Key'", by_key("ann")),
    ] {
        let (home, before) = (Home::new(), api.count());
        let gateway = home.start(&config(old)).await;
        assert_eq!(gateway.ask(&request).await.status, 201);
        gateway.kill();
        let (_, error) = home.fail(&config(new)).await;
        assert!(error.contains("has another `scope`"), "{error}");

        let gateway = home.start(&config(new).rules(&format!("previous_scope: [{old}]"))).await;
        assert!(gateway.ask(&request).await.is_replay(), "{old} to {new}");
        assert_eq!(api.count(), before + 1);
    }
}

#[tokio::test]
async fn shadow_mode_counts_what_protection_would_refuse() {
    let (api, issuer) = (Upstream::start(), Issuer::start());
    let config = with_issuer(&api, &issuer, TOKEN_OR_KEY).rules("mode: watch");
    let (gateway, _home) = Gateway::start(&config).await;
    let token = by_token(&issuer, "ann", 1);
    for request in [token.clone(), by_key("ann"), by_key("ann"), token.caller("ann"), by_nobody()] {
        assert_eq!(gateway.ask(&request).await.status, 201);
    }
    counted(&gateway, &[("requests", 5), ("without_scope", 2), ("duplicates", 1)]).await;
}

#[tokio::test]
async fn without_a_key_only_a_claim_joins_two_tokens() {
    let (api, issuer) = (Upstream::start(), Issuer::start());
    let config = with_issuer(&api, &issuer, TOKEN_OR_KEY).rules("keyless: { window: 1m }");
    let (gateway, _home) = Gateway::start(&config.allow("keyless-scope")).await;
    for (request, count) in [
        (by_token(&issuer, "ann", 1), 1),
        (by_token(&issuer, "ann", 2), 1),
        (by_key("ann"), 2),
        (by_key("ann"), 2),
    ] {
        assert_eq!(gateway.ask(&request.without("Idempotency-Key")).await.status, 201);
        assert_eq!(api.count(), count);
    }
}

#[tokio::test]
async fn a_scope_that_cannot_work_or_could_leak_is_refused() {
    let api = Upstream::start();
    let forward_auth = "forward_auth: { url: 'https://id.test/' }";
    let webhook = "webhook: { sender: github, secrets: [0123456789abcdef] }";
    for (scope, verifier, error) in [
        ("'either:claim:sub'", JWT, "only one part with `either:`"),
        ("'either:claim:sub', 'optional:X-Api-Key'", JWT, "only one part with `either:`"),
        ("'either:optional:claim:sub', 'either:X-Api-Key'", JWT, "two prefixes"),
        ("'either:claim:sub', 'either:claim:azp', 'either:X-Api-Key'", JWT, "the whole token"),
        ("'either:claim:sub', 'claim:org', 'either:X-Api-Key'", JWT, "the whole token"),
        ("'either:claim:sub', 'either:Authorization'", JWT, "the header of the verifier's token"),
        ("'either:claim:sub', 'either:Idempotency-Key'", JWT, "is the header of the key"),
        ("'either:claim:sub', 'either:X-Account-Id'", JWT, "[scope-forgeable]"),
        ("'either:claim:sub', 'either:X-Auth-Token'", JWT, "[scope-authorization]"),
        ("'either:claim:aud', 'either:X-Api-Key'", JWT, "[scope-none]"),
        (TOKEN_OR_KEY, forward_auth, "which requests are for `forward_auth`"),
        (TOKEN_OR_KEY, webhook, "a webhook has no claims"),
    ] {
        let config = verified(&api, scope, verifier);
        let config = Config { top: config.top.replace("timeout: 50s, ", ""), ..config };
        let (is_valid, text) = check(&config, &[]).await;
        assert!(!is_valid && text.contains(error), "{scope}: {text}");
    }
}

#[tokio::test]
async fn check_explains_the_alternatives_and_warns_that_an_optional_claim_needs_a_token() {
    let api = Upstream::start();
    for (scope, is_warned) in [
        ("'optional:claim:sub', 'optional:X-Api-Key'", true),
        ("'claim:cid', 'optional:claim:uid'", false),
        ("'either:claim:sub', 'optional:claim:org', 'either:X-Api-Key', X-Account-Id", false),
    ] {
        let config = verified(&api, scope, JWT);
        let (is_valid, text) = check(&config, &[]).await;
        assert!(is_valid && text.contains("[optional-claim]") == is_warned, "{scope}: {text}");
    }
    let config = verified(&api, TOKEN_OR_KEY, JWT);
    let (_, text) = check(&config, &["--request", "POST /v1/charges"]).await;
    assert!(text.contains("either claim:sub or x-api-key\n"), "{text}");
}
