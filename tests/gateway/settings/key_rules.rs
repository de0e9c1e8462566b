//! A ledger file refuses a configuration by which retries would run again.

use std::{
    io::Write,
    process::{Command, Stdio},
};

use oncegate_testing::{Config, Gateway, Home, Step, Upstream, post, run, with_statements};
use rustix::process::Signal;

async fn stop(gateway: Gateway) {
    gateway.signal(Signal::TERM);
    assert_eq!(gateway.exit_code().await, 0);
}

#[tokio::test]
async fn a_gateway_with_other_keys_does_not_start_until_an_operator_says_so() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).durable();
    let (gateway, home) = Gateway::start(&config).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    stop(gateway).await;
    let text = std::fs::read_to_string(home.file()).unwrap();
    let changed = with_statements(&text.replacen("scope: [X-Api-Key]", "scope: [Host]", 1));
    let secret = format!("{text}\nkey_secret: correct-horse\n");
    for (text, conflict) in
        [(&changed, "route `charges` has another `scope`"), (&secret, "`key_secret` has changed")]
    {
        let (code, log) = home.fail_with(text).await;
        assert_eq!(code, 1, "{log}");
        assert!(log.contains(conflict) && log.contains("oncegate keys rebind"), "{log}");
    }
    // What a reload can change, a restart can change, too.
    let longer = text.replacen("scope:", "retention: { completed: 1h }, scope:", 1);
    let gateway = home.start_with(&longer).await;
    assert!(gateway.ask(&post("k")).await.is_replay());

    std::fs::write(home.file(), &changed).unwrap();
    let (code, error) = home.rebind().await;
    assert!(code == 1 && error.contains("in use by another process; stop the gateway"), "{error}");
    stop(gateway).await;
    let (code, error) = home.rebind().await;
    assert!(code == 0 && error.contains("up to 1 keys lose their protection"), "{error}");

    let gateway = home.start_with(&changed).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn only_a_file_that_looks_like_a_trial_is_offered_for_deletion() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).durable();
    let refusal = async |home: &Home, config: &Config| {
        let text = config.text(home.ledger().to_str().unwrap());
        let (code, log) =
            home.fail_with(&with_statements(&text.replacen("[X-Api-Key]", "[Host]", 1))).await;
        assert!(code == 1 && log.contains("has another `scope`"), "{log}");
        log
    };
    let (gateway, home) = Gateway::start(&config).await;
    let id = gateway.logged("ledger identified").await["ledger_id"].clone();
    for key in 0..50 {
        assert_eq!(gateway.ask(&post(&key.to_string())).await.status, 201);
    }
    stop(gateway).await;
    let log = refusal(&home, &config).await;
    let advice = format!("delete {} to start afresh", home.ledger().display());
    assert!(log.contains(&advice) && log.contains("forgets its 50 keys"), "{log}");
    let pinned = config.clone().ledger(&format!("id: {id}"));
    assert!(!refusal(&home, &pinned).await.contains("afresh"));

    let gateway = home.start(&config).await;
    assert!(gateway.ask(&post("0")).await.is_replay());
    assert_eq!(gateway.ask(&post("one-more")).await.status, 201);
    stop(gateway).await;
    assert!(!refusal(&home, &config).await.contains("afresh"));
    assert_eq!(upstream.count(), 51);

    let broken = Upstream::always(vec![Step::Reset]);
    let (gateway, home) = Gateway::start(&Config::to(broken.address).durable()).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 502);
    stop(gateway).await;
    assert!(!refusal(&home, &config).await.contains("afresh"));
}

#[tokio::test]
async fn a_route_that_a_reload_has_added_is_remembered() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address).durable()).await;
    let refunds = "\nroutes:\n  - { name: refunds, match: { path_prefix: /v1/refunds }, upstream: \
                   payments, idempotency: { scope: [X-Api-Key] } }";
    home.change("\nroutes:", refunds);
    gateway.signal(Signal::HUP);
    gateway.logged("configuration reloaded").await;
    let refund = post("k").to("/v1/refunds");
    assert_eq!(gateway.ask(&refund).await.status, 201);
    stop(gateway).await;

    home.change("scope: [X-Api-Key]", "scope: [Host]");
    let text = std::fs::read_to_string(home.file()).unwrap();

    let (code, log) = home.fail_with(&text).await;
    assert!(code == 1 && log.contains("route `refunds` has another `scope`"), "{log}");
}

#[tokio::test]
async fn a_route_that_comes_back_must_give_the_same_keys_as_before() {
    let upstream = Upstream::start();
    let (first, home) = Gateway::start(&Config::to(upstream.address).durable()).await;
    stop(first).await;
    let text = std::fs::read_to_string(home.file()).unwrap();
    // Without a route that takes the requests meanwhile.
    let text = &with_statements(text.split_once("  - name: plain").unwrap().0);
    let gateway = home.start_with(text).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    let reload = async |text: &str, result: &str, count: f64| {
        std::fs::write(home.file(), text).unwrap();
        gateway.signal(Signal::HUP);
        gateway.metric_is("oncegate_config_reloads_total", &[("result", result)], count).await;
    };
    reload(&text.replace("charges", "refunds"), "applied", 1.0).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 404);

    reload(&with_statements(&text.replace("[X-Api-Key]", "[Host]")), "refused", 1.0).await;
    gateway.signal(Signal::USR2);
    gateway.logged("no process replaces this one, because it would run retries again").await;
    reload(text, "applied", 2.0).await;
    assert!(gateway.ask(&post("k")).await.is_replay());
    assert_eq!(upstream.count(), 1);
}

/// Trying out settings needs no operator.
#[tokio::test]
async fn a_file_without_keys_accepts_any_rules() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address).durable()).await;
    stop(gateway).await;
    home.change("scope: [X-Api-Key]", "scope: [Host]");
    let text = std::fs::read_to_string(home.file()).unwrap();

    assert_eq!(home.start_with(&text).await.ask(&post("k")).await.status, 201);
}

async fn doctor(home: &Home) -> String {
    let output = run(&["doctor", "--config", home.file().to_str().unwrap()]).await;
    String::from_utf8(output.stdout).unwrap()
}

fn rebind_at_a_terminal(home: &Home, typed: &str) -> String {
    let line = format!(
        "'{}' keys rebind --config '{}'",
        env!("CARGO_BIN_EXE_oncegate"),
        home.file().display()
    );
    let mut terminal = Command::new("script");
    terminal.args(["-qec", &line, "/dev/null"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut terminal = terminal.spawn().unwrap();
    terminal.stdin.take().unwrap().write_all(typed.as_bytes()).unwrap();
    String::from_utf8(terminal.wait_with_output().unwrap().stdout).unwrap()
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn rebind_counts_the_unknown_keys_and_asks_at_a_terminal() {
    let upstream = Upstream::always(vec![Step::Reset]);
    let (gateway, home) = Gateway::start(&Config::to(upstream.address).durable()).await;
    for key in ["one", "two"] {
        assert_eq!(gateway.ask(&post(key)).await.status, 502);
    }
    stop(gateway).await;
    assert_eq!(home.rebind().await, (0, String::new()));
    home.change("scope: [X-Api-Key]", "scope: [Host]");

    // The second is Ctrl-D.
    for (typed, is_rebound) in [("n\n", false), ("\u{4}", false), ("y\n", true)] {
        let shown = rebind_at_a_terminal(&home, typed);
        assert!(shown.contains("unknown outcome among them: 2"), "{shown}");
        assert_eq!(doctor(&home).await.contains("has another `scope`"), !is_rebound, "{shown}");
    }
}

#[tokio::test]
async fn keys_without_rules_are_a_warning() {
    const WARNING: &str = "has keys but no key rules";
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).durable();
    let (gateway, home) = Gateway::start(&config).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    assert!(!gateway.log_text().contains(WARNING));
    stop(gateway).await;
    let file = redb::Database::open(home.ledger()).unwrap();
    let change = file.begin_write().unwrap();
    let table = redb::TableDefinition::<&str, &[u8]>::new("oncegate");
    assert!(change.open_table(table).unwrap().remove("key rules").unwrap().is_some());
    change.commit().unwrap();
    drop(file);

    assert!(doctor(&home).await.contains(WARNING));
    let gateway = home.start(&config).await;
    gateway.says(WARNING).await;
    assert!(gateway.ask(&post("k")).await.is_replay());
}
