//! A ledger file that is missing, emptied or replaced never goes unnoticed.

use std::{fs, path::Path};

use oncegate_testing::{Config, Gateway, Home, Upstream, post};
use rustix::process::Signal;

#[tokio::test]
async fn a_start_warns_if_it_creates_a_ledger() {
    let upstream = Upstream::start();
    let (config, home) = (Config::to(upstream.address).durable(), Home::new());
    let warns = async || home.start(&config).await.log_text().contains("created a new ledger");

    let log = home.start(&config).await.log_text();
    let first = log.lines().find(|line| line.contains("created a new ledger")).unwrap();
    assert!(first.contains("normal at the first start") && !first.contains("run again"), "{first}");
    assert!(!warns().await);
    fs::write(home.ledger(), "").unwrap();
    assert!(warns().await);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_gateway_that_lost_its_file_runs_no_key_and_is_not_replaced() {
    let accidents: [fn(&Path, &Path); 4] = [
        |file, _| fs::remove_file(file).unwrap(),
        |file, _| fs::write(file, "").unwrap(),
        |file, backup| fs::rename(backup, file).unwrap(),
        |file, backup| fs::write(file, fs::read(backup).unwrap()).unwrap(),
    ];
    let suffer = |accident: fn(&Path, &Path)| async move {
        let upstream = Upstream::start();
        let (gateway, home) = Gateway::start(&Config::to(upstream.address).durable()).await;
        let backup = home.path().join("backup");
        fs::copy(home.ledger(), &backup).unwrap();
        assert_eq!(gateway.ask(&post("before")).await.status, 201);

        accident(&home.ledger(), &backup);
        let left = fs::read(home.ledger()).ok();

        assert_eq!(gateway.ask(&post("after")).await.status, 503);
        assert_eq!(gateway.ask_admin("/readyz").await.status, 503);
        gateway.logged("ledger file is gone, refusing new keys").await;
        gateway.signal(Signal::USR2);
        gateway.logged("no process replaces this one, because it would run retries again").await;
        assert!(gateway.ask(&post("before")).await.is_replay());
        assert_eq!(upstream.count(), 1);
        gateway.signal(Signal::TERM);
        assert_eq!(gateway.exit_code().await, 0);
        let is_untouched = fs::read(home.ledger()).ok() == left;
        assert!(is_untouched);
    };
    // Each gateway waits for seconds, so they run side by side.
    for case in accidents.map(|accident| tokio::spawn(suffer(accident))) {
        case.await.unwrap();
    }
}

#[tokio::test]
async fn a_file_that_is_moved_away_and_back_loses_no_response() {
    let upstream = Upstream::holding();
    let config = Config::to(upstream.address).durable();
    let (gateway, home) = Gateway::start(&config).await;
    let mut running = gateway.send(&post("k")).await;
    upstream.received(1).await;
    let moved = home.path().join("moved");

    fs::rename(home.ledger(), &moved).unwrap();
    assert_eq!(gateway.ask_admin("/readyz").await.status, 503);
    upstream.go();
    assert_eq!(running.answer().await.status, 201);
    fs::rename(&moved, home.ledger()).unwrap();

    assert_eq!(gateway.ask_admin("/readyz").await.status, 200);
    let metric = "oncegate_ledger_created_timestamp_seconds";
    let created = gateway.metric(metric, &[]).await;
    assert!(created > 0.0);
    gateway.kill();
    let gateway = home.start(&config).await;
    gateway.metric_is(metric, &[], created).await;
    assert!(gateway.ask(&post("k")).await.is_replay());
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_file_that_is_deleted_during_a_hot_restart_is_not_created_again() {
    let upstream = Upstream::holding();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address).durable()).await;
    let mut running = gateway.send(&post("k")).await;
    upstream.received(1).await;
    let _replacement = gateway.replace().await;

    fs::remove_file(home.ledger()).unwrap();
    upstream.go();

    assert_eq!(running.answer().await.status, 201);
    drop(running);
    gateway.logged("ledger file can't be opened, retrying").await;
    assert!(!home.ledger().exists());
}
