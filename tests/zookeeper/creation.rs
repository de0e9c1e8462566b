//! By default, a wrong place or a wiped ensemble runs no key again.

use oncegate::IdempotencyLayer;
use oncegate_testing::{Home, Upstream, post, run};
use tokio::join;

use crate::{
    doctor::examine,
    loss::{ACCEPT, command, pay},
    support::{Deployment, Ensemble, Fate, KazooClient, Kind, Link},
};

const INIT: &[&str] = &["ledger", "init"];
const MISSING: &str = "there is no ledger";

/// Checks that a gateway with this file doesn't start, and that its error has all `words`.
async fn refuses_to_start(text: &str, words: &[&str]) {
    let (code, log) = Home::new().fail_with(text).await;
    assert!(code == 1 && log.contains(MISSING), "{log}");
    assert!(words.iter().all(|word| log.contains(word)), "{words:?}: {log}");
}

#[tokio::test]
async fn a_typo_or_a_chroot_runs_no_key_again_and_creates_nothing() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await.needing_init();
    let (right, root) = (deployment.plan().text(), &deployment.root);
    command(&deployment, INIT, 0, "-").await;
    pay(&deployment.gateway().await, "paid").await;

    let (typo, chroot) = (format!("{root}-typo"), format!("{root}-chroot"));
    let last = deployment.ensemble.servers().last().unwrap().to_string();
    let mistyped = right.replace(root, &typo);
    let chrooted = right.replace(&format!("'{last}'"), &format!("'{last}{chroot}'"));
    refuses_to_start(&mistyped, &[&typo, &last]).await;
    refuses_to_start(&chrooted, &[&format!("{chroot}{root}"), &last]).await;

    let home = Home::new();
    std::fs::write(home.file(), &mistyped).unwrap();
    let (code, said) = home.rebind().await;
    assert!(code == 1 && said.contains(MISSING), "{said}");
    let report = examine(&mistyped).await;
    report.says("ledger id", "FAIL", &[MISSING, &typo]);
    assert_eq!(report.code, Some(1));

    let mut peer = KazooClient::of(&deployment.ensemble);
    assert!(peer.get(&typo).await.is_err() && peer.get(&chroot).await.is_err());
    assert!(deployment.gateway().await.ask(&post("paid")).await.is_replay());
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn ledger_init_goes_on_after_a_lost_request_or_reply() {
    let upstream = Upstream::start();
    for (flags, fate) in [(&[][..], Fate::ReplyLost), (&["--importing"][..], Fate::RequestLost)] {
        let deployment = Deployment::to(upstream.address).await.needing_init();
        let (link, home) = (Link::to(&deployment.ensemble).await, Home::new());
        let file = home.file();
        std::fs::write(&file, deployment.plan().via(&link).text()).unwrap();
        link.next(Kind::Write, fate);

        let output = run(&[INIT, flags, &["--config", file.to_str().unwrap()]].concat()).await;
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        link.happened().await;
        if flags.is_empty() {
            pay(&deployment.gateway().await, "paid").await;
        }
    }
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn another_ensemble_or_a_wipe_runs_no_key_again_and_the_runbook_reopens_the_ledger() {
    let upstream = Upstream::start();
    let (own, other) = join!(Ensemble::single(""), Ensemble::shared());
    let deployment =
        Deployment::on(own, upstream.address).short_session().timeout("3s").needing_init();
    // A start must have the time to find out that the ledger is missing.
    let patient = || deployment.plan().timeout("20s");
    let home = Home::new();
    let first = home.start_under(&patient().text(), &[("FLAGS", "--init".to_owned())]).await;
    pay(&first, "paid").await;

    let elsewhere = other.servers()[0].to_string();
    refuses_to_start(&patient().at(other.servers()).text(), &[&elsewhere]).await;
    assert!(KazooClient::of(&other).get(&deployment.root).await.is_err());

    // A gateway runs through this wipe. Its `--init` was only for its start.
    deployment.ensemble.wipe().await;
    first.logged("ledger stopped, because it has vanished from ZooKeeper").await;
    first.says("ZooKeeper has lost data").await;
    let second = deployment.plan().start_without_session().await;
    assert_eq!(second.ask(&post("paid")).await.status, 503);
    first.metric_is("oncegate_ledger_stopped", &[], 1.0).await;
    assert_eq!(upstream.count(), 1);
    command(&deployment, ACCEPT, 0, "accepted the loss").await;
    join!(pay(&first, "next-1"), pay(&second, "next-2"));

    // No gateway runs through this one.
    first.kill();
    second.kill();
    deployment.ensemble.wipe().await;
    refuses_to_start(&patient().text(), &[&deployment.root, "wiped"]).await;
    command(&deployment, ACCEPT, 1, "stop the waiting gateways").await;
    assert!(KazooClient::of(&deployment.ensemble).get(&deployment.root).await.is_err());
    command(&deployment, INIT, 0, "-").await;
    command(&deployment, ACCEPT, 0, "accepted the loss").await;
    pay(&deployment.gateway().await, "last").await;
    assert_eq!((upstream.executions("paid"), upstream.count()), (1, 4));
}

#[tokio::test]
async fn a_file_that_creates_ledgers_gets_advice_and_a_hot_restart_applies_it() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let (home, old) = (Home::new(), deployment.plan().text());
    let gateway = home.start_with(&old).await;
    pay(&gateway, "paid").await;
    let report = examine(&old).await;
    report.says("create", "warn", &["remove `create: true`"]);
    assert_eq!(report.code, Some(0));

    let deployment = deployment.needing_init();
    std::fs::write(home.file(), deployment.plan().text()).unwrap();
    command(&deployment, &["doctor"], 0, "no gateway starts without").await;
    let refusal = gateway.reload().await.to_string();
    assert!(refusal.contains("restart to apply"), "{refusal}");
    let _replacement = gateway.replace().await;
    assert_eq!(gateway.process_ended().await, 0);
    assert!(gateway.ask(&post("paid")).await.is_replay());
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_layer_is_built_only_after_its_init() {
    let ensemble = Ensemble::shared().await;
    let root = format!("/layer-{}", uuid::Uuid::new_v4());
    let builder = IdempotencyLayer::builder("payments")
        .scope(["x-api-key"])
        .zookeeper(ensemble.servers().iter().map(ToString::to_string), &root)
        .set("ledger.timeout", "1m")
        .set("ledger.zookeeper.session_timeout", "30s")
        .set("ledger.zookeeper.tick_time", "500ms");
    let error = builder.clone().build().await.unwrap_err().to_string();
    assert!(error.contains(MISSING) && error.contains(&root), "{error}");
    assert!(KazooClient::of(&ensemble).get(&root).await.is_err());

    builder.init().await.unwrap();
    builder.build().await.unwrap().shutdown().await.unwrap();
}
