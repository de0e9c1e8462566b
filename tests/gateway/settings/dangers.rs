//! A dangerous file starts no gateway and changes none, but it stops no command that helps in an emergency.

use oncegate_testing::{Config, Gateway, Home, Upstream, post, run, run_with};
use oncegate_tower::IdempotencyLayer;
use rustix::process::Signal;

/// Adds a route whose callers renew their tokens.
fn dangerous(config: Config) -> Config {
    config.route("name: tokens, match: { path: /tokens }, idempotency: { scope: [Authorization] }")
}

#[tokio::test]
async fn a_start_gets_every_error_at_once() {
    let (upstream, home) = (Upstream::start(), Home::new());
    let text = dangerous(Config::to(upstream.address)).text("");
    let (code, log) = home.fail_with(&text.replace("admin-without-token", "")).await;
    assert_eq!(code, 2, "{log}");
    for name in ["[admin-without-token]", "[scope-authorization]"] {
        assert!(log.contains(name), "{log}");
    }
}

#[tokio::test]
async fn a_refused_reload_or_hot_restart_leaves_the_gateway_as_it_was() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).durable();
    let (gateway, home) = Gateway::start(&config).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    home.write(&dangerous(config.clone()));

    let refusal = gateway.reload().await;
    assert!(refusal["reason"].to_string().contains("[scope-authorization]"), "{refusal}");
    gateway.signal(Signal::USR2);
    gateway.logged("the new process ended before it could take over, this one keeps running").await;
    assert!(gateway.ask(&post("k")).await.is_replay());
    // The new route would refuse a request without `Authorization`.
    assert_eq!(gateway.ask(&post("other").to("/tokens")).await.status, 201);

    home.write(&dangerous(config).allow("scope-authorization"));
    assert_eq!(gateway.reload().await["message"], "configuration reloaded");
    assert_eq!(upstream.executions("k"), 1);
}

#[tokio::test]
async fn the_check_before_a_reload_refuses_only_what_the_running_binary_would() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address)).await;
    home.write(&dangerous(Config::to(upstream.address)));
    let file = home.file();
    // The test's own process stands for a gateway with another binary.
    for (pid, code) in [(gateway.pid(), 2), (std::process::id(), 0)] {
        let check = ["check", "--config", file.to_str().unwrap()];
        let output = run_with(&check, &[("MAINPID", &pid.to_string())], "").await;
        let said = String::from_utf8(output.stdout).unwrap();
        assert_eq!(output.status.code(), Some(code), "{said}");
        assert!(said.contains("[scope-authorization]"), "{said}");
    }
}

#[tokio::test]
async fn commands_that_serve_nothing_take_a_dangerous_file() {
    let (upstream, home) = (Upstream::start(), Home::new());
    home.write(&dangerous(Config::to(upstream.address).durable()));
    let file = home.file();
    for command in [&["ledger", "init"][..], &["keys", "rebind"], &["doctor"]] {
        let output = run(&[command, &["--config", file.to_str().unwrap()]].concat()).await;
        assert!(output.status.success(), "{output:?}");
        let is_named = format!("{output:?}").contains("[scope-authorization]");
        assert_eq!(is_named, command == ["doctor"], "{output:?}");
    }
}

#[tokio::test]
async fn the_layer_is_built_only_with_the_statement() {
    let builder = IdempotencyLayer::builder("payments").scope(["x-account-id"]).memory();
    let error = builder.clone().build().await.unwrap_err().to_string();
    assert!(error.contains("[scope-forgeable]") && error.contains(r#".set("allow""#), "{error}");
    builder.set("allow", ["scope-forgeable"]).build().await.unwrap().shutdown().await.unwrap();
}
