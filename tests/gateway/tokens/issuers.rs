//! Tokens, keys and responses as real issuers and proxies write them.

use oncegate_testing::{
    Config, Gateway, Home, Upstream, answer, json_answer, post, run, unix_time,
};
use serde_json::{Value, json};

use super::{Issuer, pay};

fn verified(api: &Upstream, scope: &str, verifier: &str) -> Config {
    Config { rules: format!("verifier: shops, scope: [{scope}]"), ..Config::to(api.address) }
        .top(&format!("verifiers: {{ shops: {{ timeout: 50s, {verifier} }} }}"))
}

/// A gateway that takes each response of `service` for the claims of a token.
async fn introspecting(api: &Upstream, service: &Upstream, scope: &str) -> (Gateway, Home) {
    let verifier = format!(
        "introspection: {{ url: 'http://{}/', audience: [app, pay], client_id: a, client_secret: b }}",
        service.address
    );
    Gateway::start(&verified(api, scope, &verifier)).await
}

async fn status_with(gateway: &Gateway, service: &Upstream, claims: &Value) -> u16 {
    let mut active = json!({ "active": true, "aud": "pay", "sub": "shop" });
    active.as_object_mut().unwrap().extend(claims.as_object().unwrap().clone());
    service.now(move |_| json_answer(&active));
    gateway.ask(&pay("opaque")).await.status
}

#[tokio::test]
async fn an_active_token_must_also_be_a_current_access_token() {
    let (api, service) = (Upstream::start(), Upstream::start());
    let (gateway, _home) = introspecting(&api, &service, "'claim:sub'").await;
    let (past, future) = (unix_time() - 600, unix_time() + 600);
    for (claims, status) in [
        (json!({ "cnf": null, "exp": null, "token_type": "Bearer" }), 201),
        (json!({ "exp": future, "nbf": past, "token_type": "access_token" }), 201),
        (json!({ "exp": past }), 401),
        (json!({ "exp": past.to_string() }), 401),
        (json!({ "nbf": future }), 401),
        (json!({ "token_type": "refresh_token" }), 401),
        (json!({ "token_type": "Bearer", "token_use": "refresh_token" }), 401),
        (json!({ "typ": "Refresh" }), 401),
    ] {
        assert_eq!(status_with(&gateway, &service, &claims).await, status, "{claims}");
    }
    assert_eq!(api.count(), 1);
}

#[tokio::test]
async fn an_optional_claim_of_another_shape_is_not_taken_for_an_absent_one() {
    let (api, service) = (Upstream::start(), Upstream::start());
    let scope = "'claim:sub', 'optional:claim:/org/id'";
    let (gateway, _home) = introspecting(&api, &service, scope).await;
    for (org, status) in [
        (json!(null), 201),
        (json!([]), 201),
        (json!({ "name": "a" }), 201),
        (json!([{ "id": "a" }]), 400),
        (json!("a"), 400),
    ] {
        assert_eq!(status_with(&gateway, &service, &json!({ "org": org })).await, status, "{org}");
    }
    assert_eq!(api.count(), 1);
}

#[tokio::test]
async fn without_a_verifier_a_renewed_token_gets_no_replay_and_does_not_pay_again() {
    let api = Upstream::scripted(|received| match received.header("authorization") {
        Some("Bearer expired") => answer("401 Unauthorized", "", ""),
        _ => answer("201 Created", "", "paid"),
    });
    let rules = "scope: none, key: { format: uuid }, fingerprint: { headers: [Authorization] }";
    let config = Config { rules: rules.into(), ..Config::to(api.address) }.allow("scope-none");
    let (gateway, _home) = Gateway::start(&config).await;
    let pay = async |key: &str, token: &str| {
        let request = post(key).without("X-Api-Key");
        gateway.ask(&request.header("Authorization", format!("Bearer {token}"))).await
    };
    let key = "3f0c1d52-7b6e-4c1a-9d43-5e8f2a6b7c90";

    assert_eq!(pay(key, "expired").await.status, 401);
    assert_eq!(pay(key, "first").await.status, 201);
    assert!(pay(key, "first").await.is_replay());
    assert_eq!(pay(key, "renewed").await.code(), "key-reused");
    assert_eq!(pay("order-1", "first").await.status, 400);
    assert_eq!(api.count(), 2);
}

#[tokio::test]
async fn a_scope_that_does_not_tell_callers_apart_is_refused() {
    let (api, home) = (Upstream::start(), Home::new());
    for (scope, warning) in [
        ("'claim:aud'", "[scope-none]"),
        ("'claim:/aud/0'", "[scope-none]"),
        ("'claim:iss', 'optional:claim:org'", "[scope-none]"),
        ("'optional:claim:org', X-Account", "[scope-forgeable]"),
        ("'claim:iss', X-Account", "[scope-forgeable]"),
        ("'claim:iss', 'claim:sub', X-Account", ""),
        ("'optional:claim:sub', 'optional:claim:azp'", ""),
    ] {
        let jwt = "jwt: { issuer: id, audience: pay, jwks: 'https://id.test/' }";
        home.write(&verified(&api, scope, jwt));
        let output = run(&["check", "--config", home.file().to_str().unwrap()]).await;
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(text.matches("[scope-").count(), usize::from(!warning.is_empty()), "{text}");
        assert!(output.status.success() == warning.is_empty() && text.contains(warning), "{text}");
    }
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn each_spelling_of_the_issuer_and_each_audience_is_the_same_caller() {
    let (mut issuer, api) = (Issuer::start(), Upstream::start());
    let first = issuer.sign(json!({}), json!({})).await;
    let second = issuer.sign(json!({}), json!({ "iss": "id.test", "aud": "app" })).await;
    let foreign = issuer.sign(json!({}), json!({ "iss": "http://id.test" })).await;
    issuer.publish();
    let single = Config {
        rules: "verifier: shops, scope: ['claim:iss', 'claim:sub']".into(),
        ..issuer.config(&api, "")
    };
    let (gateway, home) = Gateway::start(&single).await;
    assert_eq!(gateway.ask(&pay(&first)).await.status, 201);

    home.change(
        "'https://id.test', audience: payments",
        "['https://id.test', id.test], audience: [payments, app]",
    );
    assert_eq!(gateway.reload().await["message"], "configuration reloaded");

    assert!(gateway.ask(&pay(&second)).await.is_replay());
    assert_eq!((gateway.ask(&pay(&foreign)).await.status, api.count()), (401, 1));
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn empty_members_of_a_key_count_as_absent_and_bearer_is_skipped_in_any_header() {
    let (mut issuer, api) = (Issuer::start(), Upstream::start());
    let token = issuer.sign(json!({}), json!({})).await;
    (issuer.keys[0]["alg"], issuer.keys[0]["key_ops"]) = (json!(null), json!([]));
    issuer.publish();
    let (gateway, _home) = Gateway::start(&issuer.config(&api, "header: X-Signed")).await;
    assert_eq!(gateway.ask(&post("k").header("X-Signed", &token)).await.status, 201);
    assert!(
        gateway.ask(&post("k").header("X-Signed", format!("Bearer {token}"))).await.is_replay()
    );
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn a_file_of_keys_is_read_in_any_encoding_and_again_at_a_reload() {
    let (mut issuer, api, home) = (Issuer::start(), Upstream::start(), Home::new());
    let old = issuer.sign(json!({ "alg": "ES256", "kid": "old" }), json!({})).await;
    let new = issuer.sign(json!({ "alg": "ES256", "kid": "new" }), json!({})).await;
    let text = format!("\u{feff}{}", json!({ "keys": issuer.keys }));
    home.save("jwks", text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>());
    let file = home.path().join("jwks");
    let jwt = json!({ "issuer": "https://id.test", "audience": "payments", "jwks": file });
    let gateway = home.start(&verified(&api, "'claim:sub'", &format!("jwt: {jwt}"))).await;
    assert_eq!(gateway.ask(&pay(&old)).await.status, 201);

    let rest = format!("\", \"keys\": [{}] }}", issuer.keys[1]);
    home.save("jwks", [b"{ \"note\": \"caf\xe9", rest.as_bytes()].concat());
    assert_eq!(gateway.reload().await["message"], "configuration reloaded");

    assert_eq!(gateway.ask(&pay(&old)).await.status, 401);
    assert!(gateway.ask(&pay(&new)).await.is_replay());
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn a_shared_secret_checks_only_tokens_that_it_has_signed() {
    let (mut issuer, api) = (Issuer::start(), Upstream::start());
    let [old, new, foreign] = ["old", "new", "foreign"].map(|it| format!("{it:-<32}"));
    let jwt = json!({ "issuer": "https://id.test", "audience": "payments", "secrets": [old, new] });
    let (gateway, _home) =
        Gateway::start(&verified(&api, "'claim:sub'", &format!("jwt: {jwt}"))).await;
    for (secret, header, claims, status) in [
        (Some(&*old), json!({ "alg": "HS256" }), json!({}), 201),
        (Some(&new), json!({ "alg": "HS512", "kid": null }), json!({}), 201),
        (Some(&new), json!({ "alg": "HS256" }), json!({ "token_type": "refresh" }), 401),
        (Some(&foreign), json!({ "alg": "HS256", "kid": null }), json!({}), 401),
        (None, json!({ "alg": "RS256" }), json!({}), 401),
        (None, json!({ "alg": "none" }), json!({}), 401),
    ] {
        let token = issuer.sign_with(secret, header.clone(), claims).await;
        assert_eq!(gateway.ask(&pay(&token)).await.status, status, "{header}");
    }
    assert_eq!(api.count(), 1);
    assert!(!gateway.ask_api("/api/v1/config").await.to_string().contains(&old));
}

#[tokio::test]
async fn forward_auth_sees_what_only_a_trusted_proxy_says_and_its_login_page_means_401() {
    let (api, service) =
        (Upstream::start(), Upstream::always(answer("302 Found", "Location: /login\r\n", "")));
    let verifier = format!("forward_auth: {{ url: 'http://{}/' }}", service.address);
    let request = post("k")
        .header("X-Forwarded-Proto", "https")
        .header("X-Forwarded-Host", "forged.test, shop.test");
    for (listen, wanted) in
        [("trusted_proxies: [127.0.0.0/8]", ["https", "shop.test"]), ("", ["http", "api.test"])]
    {
        let (gateway, _home) =
            Gateway::start(&verified(&api, "'claim:X-Id'", &verifier).listen(listen)).await;
        let refused = gateway.ask(&request).await;
        assert_eq!((refused.status, &*refused.code()), (401, "credentials-invalid"));
        let call = service.last();
        assert_eq!(
            ["x-forwarded-proto", "x-forwarded-host"].map(|it| call.header(it).unwrap()),
            wanted
        );
    }
    assert_eq!(api.count(), 0);
}
