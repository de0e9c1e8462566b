//! A gateway with `ledger.id` uses that file and no other.

use std::fs;

use oncegate_testing::{Config, Gateway, Home, Upstream, ask, get, post, run};
use rustix::process::Signal;

const OTHER: &str = "6f1c2a9e-4b7d-4e0a-9c35-d81f0b62a7e4";

async fn id_of(gateway: &Gateway) -> String {
    gateway.logged("ledger identified").await["ledger_id"].as_str().unwrap().to_owned()
}

async fn doctor(home: &Home) -> String {
    let output = run(&["doctor", "--config", home.file().to_str().unwrap()]).await;
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().find(|line| line.contains("  ledger id")).unwrap().to_owned()
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_missing_empty_or_other_file_is_refused() {
    let upstream = Upstream::start();
    let any = Config::to(upstream.address).durable();
    let (gateway, home) = Gateway::start(&any).await;
    let id = id_of(&gateway).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    gateway.signal(Signal::TERM);
    assert_eq!(gateway.exit_code().await, 0);
    assert!(doctor(&home).await.contains(&id));

    let (pinned, elsewhere) = (any.clone().ledger(&format!("id: {id}")), Home::new());
    let refuses = async |reason: &str| {
        for (code, log) in [elsewhere.fail(&pinned).await, elsewhere.rebind().await] {
            assert!(code == 1 && log.contains(reason) && log.contains(&id), "{log}");
        }
        let line = doctor(&elsewhere).await;
        assert!(line.starts_with("FAIL") && line.contains(reason), "{line}");
    };
    refuses("there is no ledger").await;
    assert!(!elsewhere.ledger().exists());
    fs::write(elsewhere.ledger(), "").unwrap();
    refuses("there is no ledger").await;
    assert_eq!(fs::metadata(elsewhere.ledger()).unwrap().len(), 0);
    elsewhere.start(&any).await.kill();
    refuses("the ledger has id").await;

    fs::rename(home.ledger(), elsewhere.ledger()).unwrap();
    let gateway = elsewhere.start(&pinned).await;
    assert!(gateway.ask(&post("k")).await.is_replay());
    let effective = get("/api/v1/config").without("Host").header("Host", "127.0.0.1");
    assert_eq!(ask(gateway.admin, &effective).await.json()["ledger"]["id"], id);
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_hot_restart_accepts_only_the_right_id() {
    let upstream = Upstream::start();
    let any = Config::to(upstream.address).durable();
    let (gateway, home) = Gateway::start(&any).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);

    home.write(&any.ledger(&format!("id: {OTHER}")));
    gateway.signal(Signal::HUP);
    gateway.logged("reload refused, the old configuration stays in effect").await;
    gateway.signal(Signal::USR2);
    gateway.logged("no process replaces this one, because it would run retries again").await;
    assert!(!doctor(&home).await.starts_with("ok"));

    home.change(OTHER, &id_of(&gateway).await);
    let _replacement = gateway.replace().await;
    assert_eq!(gateway.process_ended().await, 0);
    assert!(gateway.ask(&post("k")).await.is_replay());
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn an_id_that_would_guard_nothing_is_an_error() {
    let memory = Config::to(([127, 0, 0, 1], 1).into()).ledger(&format!("id: {OTHER}"));
    for (file, reason) in [
        (memory.clone().durable().ledger("id: payments"), "is not a ledger id"),
        (memory, "in memory has no id"),
    ] {
        let (_, errors) = Home::new().fail(&file).await;
        assert!(errors.contains("ledger.id") && errors.contains(reason), "{errors}");
    }
}
