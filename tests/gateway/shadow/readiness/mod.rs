//! The report says whether a watched route is ready for protection, and the switch listens to it.

mod cures;
mod report;
mod switch;

use oncegate_testing::{Config, Gateway, Home, Request, Upstream, answer, eventually, post, run};
use serde_json::Value;

use crate::telemetry::report;

const ROUTE: &str = "  - name: charges\n";

/// Responds with the status that a request asks for, or else with 201.
fn api() -> Upstream {
    Upstream::scripted(|request| {
        answer(&format!("{} Any", request.header("x-status").unwrap_or("201")), "", "")
    })
}

fn watching(api: &Upstream) -> Config {
    Config::to(api.address).rules("mode: watch, max_request_body: 1KiB")
}

fn keyless(path: &str) -> Request {
    post("").without("Idempotency-Key").to(path)
}

async fn shadow(gateway: &Gateway) -> Value {
    report(gateway).await["shadow"]["charges"].take()
}

/// Like `2 POST /v1/charges key-missing`, sorted.
async fn rows(gateway: &Gateway) -> Vec<String> {
    let line = |row: &Value| {
        let [method, path, reason] =
            ["method", "path", "reason"].map(|it| row[it].as_str().unwrap_or("-"));
        format!("{} {method} {path} {reason}", row["count"])
    };
    let mut rows: Vec<_> =
        shadow(gateway).await["fix_first"].as_array().unwrap().iter().map(line).collect();
    rows.sort();
    rows
}

/// Shadow mode compares some requests only after their response.
async fn has_rows(gateway: &Gateway, wanted: &[&str]) {
    eventually(&format!("the rows {wanted:?}"), async || rows(gateway).await == wanted).await;
}

async fn pay_and_wait(gateway: &Gateway, request: &Request) {
    let keys = async || gateway.ask_api("/api/v1/keys").await["keys"].as_array().unwrap().len();
    let before = keys().await;
    assert_eq!(gateway.ask(request).await.status, 201);
    eventually("the key", async || keys().await > before).await;
}

/// Runs `oncegate reload`, and returns its exit code and its errors.
async fn reload(gateway: &Gateway, flags: &[&str]) -> (i32, String) {
    let admin = format!("http://{}", gateway.admin);
    let output = run(&[&["reload", "--admin", &admin], flags].concat()).await;
    (output.status.code().unwrap(), String::from_utf8(output.stderr).unwrap())
}

/// Reloads a file that the gateway applies without a word about shadow mode.
async fn reload_calmly(gateway: &Gateway) {
    let (code, errors) = reload(gateway, &[]).await;
    assert!(code == 0 && !errors.contains("route `"), "{errors}");
}

/// Pastes each route that a text offers above the route `charges`.
fn paste_routes(home: &Home, text: &str) {
    let routes = text.split("\n\n").filter(|paragraph| paragraph.starts_with("  - name:"));
    let routes: Vec<_> = routes.collect();
    assert!(!routes.is_empty(), "{text}");
    home.change(ROUTE, &format!("{}\n{ROUTE}", routes.join("\n")));
}
