//! Usual mistakes in a first setup get a message with the cause, and without a secret.

use std::{env, fs, process::Command};

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as BASE64};
use oncegate_testing::{Config, Home, Upstream, run, unix_time};
use serde_json::{Value, json};

use crate::tokens::pay;

/// Returns all output of a command for the file in `home`.
async fn command(words: &str, home: &Home) -> String {
    let file = home.file();
    let words: Vec<_> = words.split(' ').chain(["--config"]).chain(file.to_str()).collect();
    let output = run(&words).await;
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

fn with_key(api: &Upstream, home: &Home, key: &Value) -> Config {
    home.save("jwks", json!({ "keys": [key] }).to_string());
    let jwt = format!("issuer: id, audience: pay, jwks: '{}/jwks'", home.path().display());
    Config { rules: "verifier: v, scope: ['claim:sub']".into(), ..Config::to(api.address) }
        .top(&format!("verifiers: {{ v: {{ timeout: 50s, jwt: {{ {jwt} }} }} }}"))
}

fn rsa(bits: usize) -> Value {
    json!({ "kty": "RSA", "kid": "1", "n": BASE64.encode(vec![255; bits / 8]), "e": "AQAB" })
}

#[tokio::test]
async fn what_stands_in_the_place_of_a_secret_is_masked() {
    let (api, home) = (Upstream::start(), Home::new());
    let config = || Config::to(api.address);
    let mut files = vec![config().admin("operators: { Summer2026 }")];
    for headers in [
        "team=Summer2026",
        "[team=Summer2026]",
        "{ team=Summer2026 }",
        "{ team:Summer2026 }",
        "{ 'team Summer2026': a }",
        "team: Summer2026",
        "'team=Summer2026",
        "{ team: Summer2026é, team: a }",
    ] {
        files.push(config().top(&format!("tracing:\n  headers: {headers}")));
        files.push(config().rules(&format!("probe: {{ headers: {headers} }}")));
    }
    for verifier in [
        "webhook: Summer2026",
        "webhook: [Summer2026]",
        "webhook: @Summer2026",
        "jwt: Summer2026",
        "Summer2026",
    ] {
        files.push(config().top(&format!("verifiers:\n  v:\n    {verifier}")));
    }
    for file in files {
        home.write(&file);
        let text = command("check", &home).await;
        assert!(text.contains(" error") && !text.contains("Summer"), "{text}");
    }
}

#[tokio::test]
async fn check_warns_about_a_jwks_without_a_usable_key() {
    let (api, home) = (Upstream::start(), Home::new());
    for (key, is_usable) in [
        (rsa(2048), true),
        (rsa(1024), false),
        (json!({ "kty": "oct", "k": "AAAA" }), false),
        (json!({ "kty": "EC", "crv": "P-256", "x": "AAAA", "y": "AAAA" }), false),
    ] {
        home.write(&with_key(&api, &home, &key));
        let text = command("check", &home).await;
        assert_eq!(text.contains("[jwks-unusable]"), !is_usable, "{key}: {text}");
    }
}

#[tokio::test]
async fn the_log_has_a_remedy_for_tokens_that_can_never_pass() {
    let (api, home) = (Upstream::start(), Home::new());
    let gateway = home.start(&with_key(&api, &home, &rsa(2048))).await;
    for (algorithm, claims, remedy) in [
        ("RS256", json!({}), "`ISSUER`"),
        ("RS256", json!({ "iss": "id" }), "`AUDIENCE`"),
        ("HS256", json!({}), "`secrets`"),
        ("PS256", json!({ "iss": "id", "aud": "pay", "exp": unix_time() + 3600 }), "`alg`"),
    ] {
        let parts = [json!({ "alg": algorithm, "kid": "1" }), claims, json!("signature")];
        let token = parts.map(|part| BASE64.encode(part.to_string())).join(".");
        assert_eq!(gateway.ask(&pay(&token)).await.status, 401);
        gateway.logged_where(remedy, |event| event["remedy"].to_string().contains(remedy)).await;
    }
    assert_eq!(api.count(), 0);
}

async fn init_all_writes(home: &Home, paths: &Value) -> String {
    home.save("api", json!({ "openapi": "3.0.3", "paths": paths }).to_string());
    let init = "init --upstream http://127.0.0.1:9000 --caller X-Api-Key --all-writes --openapi";
    command(&format!("{init} {}/api", home.path().display()), home).await
}

#[tokio::test]
async fn all_writes_leaves_out_a_login() {
    let home = Home::new();
    let paths = json!({
        "/login": { "post": { "security": [] } },
        "/{order}": { "post": {} },
        "/guest/pay": { "post": { "security": [{}, { "token": [] }] } },
    });
    let text = init_all_writes(&home, &paths).await;
    assert!(text.contains("skipped: POST /login") && text.contains("2 protected"), "{text}");
    assert!(fs::read_to_string(home.file()).unwrap().contains("post-first1-no-key"));
}

#[tokio::test]
async fn an_invisible_character_in_the_path_of_an_operation_is_refused() {
    let home = Home::new();
    let text = init_all_writes(&home, &json!({ "/v1\u{200b}/pay": { "post": {} } })).await;
    assert!(text.contains("U+200B") && !home.file().exists(), "{text}");
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn a_comma_in_an_audience_that_is_typed_at_the_prompt_gets_a_warning() {
    let home = Home::new();
    home.save("typed", "a,b\n\n\n\n");
    let init = "\"$ONCEGATE\" init --upstream http://127.0.0.1:9000 --path /pay --caller claim:sub \
                --issuer https://127.0.0.1:9001";
    let mut terminal = Command::new("script");
    terminal
        .args(["-qec", init, "/dev/null"])
        .env("ONCEGATE", env::var_os("CARGO_BIN_EXE_oncegate").unwrap())
        .current_dir(home.path());
    let output =
        terminal.stdin(fs::File::open(home.path().join("typed")).unwrap()).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("is one name"), "{output:?}");
}

#[tokio::test]
async fn all_writes_names_each_operation_without_security_that_it_protects() {
    let mut paths: Value = (0..5).map(|at| (format!("/open{at}"), json!({ "post": {} }))).collect();
    paths["/pay"] = json!({ "post": { "security": [{ "token": [] }] } });
    let text = init_all_writes(&Home::new(), &paths).await;
    for at in 0..5 {
        assert!(text.contains(&format!("note: POST /open{at}: has no `security`")), "{text}");
    }
    assert!(!text.contains("POST /pay") && text.contains("6 protected"), "{text}");
}
