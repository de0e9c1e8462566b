//! The way to production: `init --production`, and the three commands that it prints.

use std::process::{Command, Stdio};

use oncegate_testing::{Gateway, Home, Upstream, post};

use crate::support::Ensemble;

const PROGRAM: &str = env!("CARGO_BIN_EXE_oncegate");

/// The gateways share a machine, so each needs ports of its own.
const FREE_PORT: &str = "127.0.0.1:0";

/// Runs a script in the folder. Returns whether it has succeeded, and all that it has printed.
pub(crate) async fn shell(home: &Home, script: &str) -> (bool, String) {
    let mut command = Command::new("sh");
    command.args(["-ec", script]).env("PROGRAM", PROGRAM);
    command.current_dir(home.path()).stdin(Stdio::null());
    let output = tokio::task::spawn_blocking(move || command.output()).await.unwrap().unwrap();
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

pub(crate) async fn succeeds(home: &Home, script: &str) -> String {
    let (has_succeeded, said) = shell(home, script).await;
    assert!(has_succeeded, "{script}: {said}");
    said
}

/// Runs `serve` with the folder's file.
pub(crate) fn serve(home: &Home) -> Gateway {
    home.spawn(&[("LISTEN", FREE_PORT.to_owned()), ("ADMIN", FREE_PORT.to_owned())])
}

#[tokio::test]
async fn four_commands_protect_two_paths_at_two_gateways_without_an_edit() {
    let (upstream, ensemble, home) =
        (Upstream::start(), Ensemble::with_defaults().await, Home::new());
    let servers: Vec<_> = ensemble.servers().iter().map(ToString::to_string).collect();
    let init = format!(
        "\"$PROGRAM\" init --production --recipe keys --upstream http://{} --path /v1/charges \
         --path /v1/refunds --caller X-Api-Key --order /order --ledger zookeeper --store {} --heap 64MiB",
        upstream.address,
        servers.join(",")
    );
    let printed = succeeds(&home, &init).await;
    let commands: Vec<_> = printed.lines().filter_map(|line| line.strip_prefix("  ")).collect();
    let [create, doctor, start, list, ..] = commands[..] else { panic!("{printed}") };

    assert_eq!(serve(&home).exit_code().await, 1, "no gateway creates the ledger");
    succeeds(&home, create).await;
    let examined = succeeds(&home, doctor).await;
    let summary = examined.lines().last().unwrap();
    let (_, subjects) = summary.split_once("settings that you must check yourself (see ").unwrap();
    assert!(summary.starts_with("0 failures, "), "{examined}");
    for line in examined.lines().filter(|line| line.contains("which doctor can't see")) {
        assert!(subjects.contains(line.split_whitespace().nth(1).unwrap()), "{examined}");
    }
    assert!(start.ends_with(" serve"), "{start}");
    let mut gateways = [serve(&home), serve(&home)];
    for gateway in &mut gateways {
        gateway.learn_addresses().await;
        gateway.ready().await;
    }

    // A refund may have the key of its charge.
    for (path, [first, second], runs) in [("/v1/charges", [0, 1], 1), ("/v1/refunds", [1, 0], 2)] {
        let payment = post("k").to(path).header("Content-Type", "application/json");
        let payment = payment.body(r#"{"order": "17"}"#);
        assert_eq!(gateways[first].ask(&payment).await.status, 201);
        assert!(gateways[second].ask(&payment).await.is_replay());
        assert_eq!(upstream.executions("k"), runs);
    }

    for path in ["/metrics", "/livez", "/readyz"] {
        assert_eq!(gateways[0].ask_admin(path).await.status, 200, "{path}");
    }
    succeeds(&home, &format!("ADMIN={} {list}", gateways[0].admin)).await;

    home.change("root: /dedup ", "root: /typo ");
    assert_eq!(serve(&home).exit_code().await, 1, "a typo starts no gateway");
}
