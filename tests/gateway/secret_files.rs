//! Values from `${file:PATH}`, at the start and at a reload.

use std::{collections::BTreeMap, fs, os::unix::fs::symlink};

use base64::{Engine, prelude::BASE64_STANDARD};
use oncegate::config;
use oncegate_testing::{Config, Home, PaymentApi, Upstream, ask, get, json_answer, post};
use rustix::fs::{CWD, Mode, mkfifoat};
use serde_json::json;

use crate::probe::lose;

const SECRET: &str = "correct-horse-battery-staple-0123456789";
const FROM_FILE: &str = "key_secret: '${file:key}'";
const APPLIED: &str = "configuration reloaded";

/// Loads a configuration in `home`. Returns its `key_secret`, or its errors.
fn key_secret(home: &Home, written: &str) -> Result<String, String> {
    home.write(&Config::to(([127, 0, 0, 1], 1).into()).top(&format!("key_secret: '{written}'")));
    let environment = BTreeMap::from([("NAME".to_owned(), "${file:key}".to_owned())]);
    match config::load(&home.file(), &environment) {
        Ok(loaded) => {
            Ok(String::from_utf8_lossy(loaded.config.key_secret.unwrap().expose()).into())
        }
        Err(errors) => Err(config::render_errors(&errors)),
    }
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

#[test]
fn editors_and_shells_save_the_same_secret() {
    let (home, marked) = (Home::new(), format!("\u{feff}{SECRET}\r\n"));
    for contents in [
        SECRET.into(),
        format!("{SECRET}\n").into(),
        format!("{SECRET}\r\n").into(),
        utf16(&marked, u16::to_le_bytes),
        utf16(&marked, u16::to_be_bytes),
        marked.clone().into_bytes(),
    ] {
        home.save("key", &contents);
        assert_eq!(key_secret(&home, "${file:key}").unwrap(), SECRET, "{contents:?}");
    }
}

#[test]
fn a_file_is_inserted_as_it_is_and_the_older_forms_keep_their_meaning() {
    let home = Home::new();
    home.save("key", "[${NAME},${file:key},$${,'#]\n");
    let absolute = format!("<${{file:{}/key}}>", home.path().display());
    for (written, value) in [
        (&*absolute, "<[${NAME},${file:key},$${,'#]>"),
        ("${file:-key}", "key"),
        ("$${file:key}", "${file:key}"),
        ("${NAME}", "${file:key}"),
    ] {
        assert_eq!(key_secret(&home, written).unwrap(), value);
    }
}

#[test]
fn an_unusable_file_gets_an_error_with_its_name_and_without_its_contents() {
    let home = Home::new();
    let refused = |name: &str, wrong: &str| {
        let error = key_secret(&home, &format!("${{file:{name}}}")).unwrap_err();
        assert!(error.contains(&format!("{name}` {wrong}; ")), "{error}");
        assert!(!error.contains("horse"), "{error}");
    };
    for (contents, wrong) in [
        (Vec::new(), "is empty"),
        ("\u{feff} \r\n".into(), "is empty"),
        (format!("{SECRET}\n\n").into(), "has more than one line"),
        (format!("{SECRET} \r\n").into(), "has a space at the start or the end of its line"),
        (utf16(SECRET, u16::to_le_bytes), "is not text"),
        (b"horse\xe9".to_vec(), "is not text"),
        (b"\xff\xfeh\0o".to_vec(), "is not text"),
        (SECRET.repeat(2000).into(), "is over 64 KiB"),
    ] {
        home.save("key", contents);
        refused("key", wrong);
    }
    refused("missing", "does not exist");
    mkfifoat(CWD, home.path().join("pipe"), Mode::RWXU).unwrap();
    fs::create_dir(home.path().join("folder")).unwrap();
    for name in ["pipe", "folder", "/dev/zero"] {
        refused(name, "is a folder, a pipe or a device");
    }
    for written in ["${file:}", "${file:key:-default}", "${file:${NAME}}"] {
        assert!(key_secret(&home, written).unwrap_err().contains("needs a plain path"));
    }
}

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
