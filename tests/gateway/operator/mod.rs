//! How operators see keys and decide about them.

mod admin_tls;
mod cli;
mod console;
mod decisions;
mod double_charges;
mod fake_admin;
mod find;
mod find_amounts;
mod find_callers;
mod kept_names;
mod lists;
mod many_keys;
mod not_replayed;
mod numbers;
mod operator_file;
mod references;
mod roles;
mod scripts;
mod sso;
mod stored_failures;
mod verdicts;

use std::io::Write;

use oncegate_testing::{
    Answer, Config, Gateway, Home, Request, Step, Upstream, ask, get, post, run_with, soon,
};
use serde_json::Value;

pub(crate) const TOKEN: &str = "operator-token";

/// The exit code and the output of a command.
pub(crate) struct CommandOutput {
    pub(crate) code: i32,
    pub(crate) text: String,
    pub(crate) error: String,
}

/// Runs `oncegate keys` with these arguments against `gateway`.
pub(crate) async fn keys(gateway: &Gateway, words: &[&str], input: &str) -> CommandOutput {
    keys_as(gateway, TOKEN, words, input).await
}

pub(crate) async fn keys_as(
    gateway: &Gateway,
    token: &str,
    words: &[&str],
    input: &str,
) -> CommandOutput {
    let url = format!("http://{}", gateway.admin);
    let words = [&["keys"], words, &["--admin", &url]].concat();
    command(&words, &[("ONCEGATE_ADMIN_TOKEN", token), ("USER", "the-operator")], input).await
}

pub(crate) async fn command(
    words: &[&str],
    environment: &[(&str, &str)],
    input: &str,
) -> CommandOutput {
    let ended = run_with(words, environment, input).await;
    CommandOutput {
        code: ended.status.code().unwrap(),
        text: String::from_utf8(ended.stdout).unwrap(),
        error: String::from_utf8(ended.stderr).unwrap(),
    }
}

/// A gateway whose API needs a token, and an upstream that closes the connection after each
/// request.
pub(crate) async fn start(config: impl FnOnce(Config) -> Config) -> (Upstream, Gateway, Home) {
    let upstream = Upstream::always(vec![Step::Close]);
    let config = config(Config::to(upstream.address).admin(&format!("token: {TOKEN}")));
    let (gateway, home) = Gateway::start(&config).await;
    (upstream, gateway, home)
}

/// Makes the outcome of a key unknown and returns the id of the key.
pub(crate) async fn left_unknown(gateway: &Gateway, key: &str) -> String {
    assert_eq!(gateway.ask(&post(key)).await.code(), "upstream-interrupted");
    let words = ["lookup", key, "--route", "charges", "--scope-from", "-", "--json"];
    let found = keys(gateway, &words, "X-Api-Key: alice-secret\n").await;
    let found: Value = serde_json::from_str(&found.text).unwrap_or_else(|_| panic!("{found:?}"));
    assert_eq!(found["state"], "unknown");
    found["id"].as_str().unwrap().to_owned()
}

/// Runs `oncegate keys` at a terminal where somebody types `typed`.
pub(crate) async fn at_a_terminal(gateway: &Gateway, words: &[&str], typed: &str) -> String {
    let url = format!("http://{}", gateway.admin);
    let words = [&[env!("CARGO_BIN_EXE_oncegate"), "keys"], words, &["--admin", &url]].concat();
    let line = format!("'{}'", words.join("' '"));
    let mut process = std::process::Command::new("script")
        .args(["--quiet", "--return", "--command", &line, "/dev/null"])
        .env("ONCEGATE_ADMIN_TOKEN", TOKEN)
        .stdin(std::process::Stdio::piped())
        .stdout(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    process.stdin.take().unwrap().write_all(typed.as_bytes()).unwrap();
    let ended = tokio::task::spawn_blocking(move || process.wait_with_output());
    String::from_utf8(soon("the end of a command", ended).await.unwrap().unwrap().stdout).unwrap()
}

pub(crate) const SECRET: &str = "key_secret: 9f2c41d87be05a63c1d4e7f8092b3a5c";

/// Returns the exit code and the JSON.
pub(crate) async fn find(gateway: &Gateway, text: &str) -> (i32, Value) {
    let found = keys(gateway, &["find", text, "--json"], "").await;
    (found.code, serde_json::from_str(&found.text).unwrap_or_else(|_| panic!("{found:?}")))
}

pub(crate) async fn ask_as(gateway: &Gateway, token: &str, request: Request) -> Answer {
    ask(gateway.admin, &request.header("Authorization", format!("Bearer {token}"))).await
}

/// Returns the operator and the role, or the status and the code of a refusal.
pub(crate) async fn who_is(gateway: &Gateway, token: &str) -> String {
    let answer = ask_as(gateway, token, get("/api/v1/status")).await;
    let status = answer.json();
    match (status["operator"].as_str(), status["role"].as_str()) {
        (Some(operator), Some(role)) => format!("{operator} {role}"),
        _ => format!("{} {}", answer.status, answer.code()),
    }
}

pub(crate) fn decision(id: &str, action: &str, body: &Value) -> Request {
    Request::new("POST", &format!("/api/v1/keys/{id}/{action}"))
        .header("Content-Type", "application/json")
        .body(body.to_string())
}
