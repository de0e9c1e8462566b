//! A ledger file that is missing, emptied or replaced never goes unnoticed.

use std::{fs, path::Path};

use oncegate_testing::{Config, Gateway, Home, Upstream, post, run};
use rustix::process::Signal;

/// Runs a command with the home's file. Returns its exit code and all that it prints.
async fn command(home: &Home, words: &str) -> (i32, String) {
    let file = home.file();
    let words: Vec<_> = words.split(' ').chain(["--config", file.to_str().unwrap()]).collect();
    let done = run(&words).await;
    (done.status.code().unwrap(), String::from_utf8([done.stdout, done.stderr].concat()).unwrap())
}

#[tokio::test]
async fn without_its_file_no_gateway_starts_and_no_command_creates_one() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).durable();
    let (gateway, home) = Gateway::start(&config).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    gateway.kill();
    let unmounted = home.path().join("unmounted");
    fs::rename(home.ledger(), &unmounted).unwrap();

    let refuses = async || {
        let before = fs::read(home.ledger()).ok();
        for words in ["serve", "doctor", "keys rebind"] {
            let (code, said) = command(&home, words).await;
            let causes = ["volume is mounted", "very first start"].map(|it| said.find(it));
            assert!(code == 1 && causes[0].is_some() && causes[0] < causes[1], "{words}: {said}");
        }
        let (code, said) = command(&home, "ledger import").await;
        assert!(code == 1 && fs::read(home.ledger()).ok() == before, "{said}");
    };
    refuses().await;
    fs::write(home.ledger(), "").unwrap();
    refuses().await;

    fs::rename(&unmounted, home.ledger()).unwrap();
    assert!(home.start(&config).await.ask(&post("k")).await.is_replay());
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn whatever_creates_a_file_says_so() {
    let upstream = Upstream::start();
    let home = Home::new();
    home.write(&Config::to(upstream.address).durable());
    for is_new in [true, false] {
        let (code, said) = command(&home, "ledger init").await;
        assert!(code == 0 && said.contains("created an empty ledger") == is_new, "{said}");
    }

    fs::write(home.ledger(), "").unwrap();
    for is_new in [true, false] {
        let mut gateway = home.spawn(&[("WITHOUT_INIT", "yes".into()), ("FLAGS", "--init".into())]);
        gateway.learn_addresses().await;
        assert_eq!(gateway.log_text().contains("created a new ledger"), is_new);
        assert_eq!(gateway.ask(&post("k")).await.is_replay(), !is_new);
    }
    assert_eq!(upstream.count(), 1);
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
    let home = Home::new();
    let text = Config::to(upstream.address).durable().text(home.ledger().to_str().unwrap());
    // The new process inherits the flag.
    let gateway = home.start_under(&text, &[("FLAGS", "--init".into())]).await;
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
