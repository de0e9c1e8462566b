//! Values from `${file:PATH}`, at the start and at a reload.

use std::{fs, os::unix::fs::symlink};

use base64::{Engine, prelude::BASE64_STANDARD};
use oncegate_testing::{Config, Home, PaymentApi, Upstream, ask, get, json_answer, post};
use serde_json::json;

use crate::lost_responses::lose;

const SECRET: &str = "correct-horse-battery-staple-0123456789";
const FROM_FILE: &str = "key_secret: '${file:key}'";
const APPLIED: &str = "configuration reloaded";

#[tokio::test]
async fn key_secret_moves_from_a_variable_to_a_file_which_then_cannot_change() {
    let (upstream, home) = (Upstream::start(), Home::new());
    let config = Config::to(upstream.address).durable().top("key_secret: '${KEY}'");
    let text = config.text(home.ledger().to_str().unwrap());
    let gateway = home.start_under(&text, &[("KEY", SECRET.into())]).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    gateway.kill();

    home.save("key", format!("{SECRET}\n"));
    let gateway = home.start_with(&text.replace("${KEY}", "${file:key}")).await;
    home.save("key", format!("{SECRET}0\n"));
    let refused = gateway.reload().await;
    assert!(refused["reason"].as_str().unwrap().contains("key_secret"), "{refused}");
    assert!(gateway.ask(&post("k")).await.is_replay());
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_broken_file_keeps_the_old_settings_with_one_log_line() {
    let (upstream, home) = (Upstream::start(), Home::new());
    let hooks = "verifiers: { hooks: { webhook: { sender: github, secrets: '${file:key}' } } }";
    let config = Config::to(upstream.address).top(FROM_FILE).top(hooks);
    home.save("key", SECRET);
    let gateway = home.start(&config).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);

    home.write(&config.clone().rules("max_request_body: 4B"));
    home.save("key", format!("{SECRET}\nmore\n"));
    let reason = gateway.reload().await["reason"].take();
    assert_eq!(reason.as_str().unwrap().matches("has more than one line").count(), 2);
    assert!(gateway.ask(&post("k")).await.is_replay());

    home.save("key", SECRET);
    assert_eq!(gateway.reload().await["message"], APPLIED);
    assert_eq!(gateway.ask(&post("k")).await.code(), "request-too-large");
    assert_eq!(gateway.events().iter().filter(|it| it["level"] == "ERROR").count(), 1);
    assert!(!gateway.log_text().contains("horse"));
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn the_effective_configuration_hides_each_value_from_a_file() {
    let (upstream, home) = (Upstream::start(), Home::new());
    home.save("key", SECRET);
    home.save("name", "horse");
    let rules = "namespace: 'a-${file:name}', drop_headers: 'X-${file:name}', key: { from: ['/${file:name}'] }";
    let gateway = home.start(&Config::to(upstream.address).top(FROM_FILE).rules(rules)).await;
    let request = get("/api/v1/config").without("Host").header("Host", "localhost");
    let shown = ask(gateway.admin, &request).await.json();
    assert_eq!(shown["routes"][0]["idempotency"]["namespace"], "<hidden>");
    assert!(!shown.to_string().contains("horse"), "{shown}");
}

#[tokio::test]
async fn a_reload_follows_the_links_of_a_kubernetes_secret_to_a_new_client_secret() {
    let claims = json!({ "active": true, "aud": "payments", "sub": "alice" });
    let (api, issuer) = (Upstream::start(), Upstream::always(json_answer(&claims)));
    let home = Home::new();
    let at = |name: &str| home.path().join(name);
    let publish = |secret: &str| {
        fs::create_dir(at(secret)).unwrap();
        home.save(&format!("{secret}/client"), secret);
        symlink(secret, at("..new")).unwrap();
        fs::rename(at("..new"), at("..data")).unwrap();
    };
    publish("first");
    symlink("..data/client", at("client")).unwrap();
    let verifier = format!(
        "verifiers: {{ shops: {{ timeout: 50s, introspection: {{ url: 'http://{}/', \
         audience: payments, client_id: gate, client_secret: '${{file:client}}' }} }} }}",
        issuer.address
    );
    let rules = "verifier: shops, scope: ['claim:sub']".to_owned();
    let gateway = home.start(&Config { rules, ..Config::to(api.address) }.top(&verifier)).await;
    let is_sent = async |secret: &str| {
        assert_eq!(gateway.ask(&post("k").header("Authorization", "Bearer t")).await.status, 201);
        let basic = format!("Basic {}", BASE64_STANDARD.encode(format!("gate:{secret}")));
        assert_eq!(issuer.last().header("authorization"), Some(&*basic));
    };
    is_sent("first").await;
    publish("second");
    assert_eq!(gateway.reload().await["message"], APPLIED);
    is_sent("second").await;
    assert_eq!(api.count(), 1);
}

#[tokio::test]
async fn the_probe_sends_its_new_token_after_a_reload() {
    let (api, home) = (PaymentApi::start(), Home::new());
    home.save("token", "first");
    let text = api.config().text("").replace("${PROBE_TOKEN:-probe-token}", "${file:token}");
    let gateway = home.start_with(&text).await;
    home.save("token", "probe-token");
    assert_eq!(gateway.reload().await["message"], APPLIED);
    lose(&gateway, "k").await;
    assert!(gateway.ask(&post("k")).await.is_replay());
    let search = api.upstream.all().into_iter().find(|it| it.method == "GET").unwrap();
    assert_eq!(search.header("authorization"), Some("Bearer probe-token"));
    assert_eq!(api.payments(), 1);
}
