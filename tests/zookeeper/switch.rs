//! Gateways change the scope and `key_secret` while payments go on.

use std::cell::Cell;

use oncegate_testing::{
    Config, Gateway, Home, Request, Upstream, eventually, poll_interval, post, run, run_with,
    with_statements,
};
use rustix::process::Signal;
use serde_json::Value;
use tokio::join;

use crate::support::{Database, Deployment, KazooClient, WallClock};

const RELOADED: &str = "configuration reloaded";
const SWITCHED: &str = "key ids switched";
const WAITS: &str = "switch of key ids waits for gateways to be reloaded or upgraded";

const SESSIONS: usize = 2;

/// The payments before the change.
const BATCH: usize = 20;

fn payment(number: usize) -> Request {
    post(&format!("k{number}")).header("X-Account", "alice")
}

fn changed(old: &str) -> String {
    with_statements(
        &old.replace("scope: [X-Api-Key]", "scope: [X-Account], previous_scope: [X-Api-Key]"),
    ) + "key_secret: correct-horse-battery-staple-1234\nprevious_key_secret: none\n"
}

async fn reload(home: &Home, gateway: &Gateway, text: &str) {
    std::fs::write(home.file(), text).unwrap();
    gateway.signal(Signal::HUP);
    let verdict = gateway.logged_where("the end of the reload", |event| {
        let message = event["message"].as_str().unwrap_or_default();
        message == RELOADED || message.starts_with("reload refused")
    });
    let verdict = verdict.await;
    assert_eq!(verdict["message"], RELOADED, "{verdict}");
}

#[tokio::test]
async fn no_key_runs_twice_while_three_gateways_switch_and_one_is_paused() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await.short_session().sessions(SESSIONS);
    Box::pin(switch_under_load(&deployment, &upstream, false)).await;
}

#[tokio::test]
async fn no_key_in_the_record_store_runs_twice_during_a_switch() {
    let (upstream, database) = (Upstream::start(), Database::new().await);
    let records = database.records(&[1, 2], "").replace("max_waiting: 20", "max_waiting: 5000");
    let deployment =
        Deployment::to(upstream.address).await.short_session().sessions(SESSIONS).ledger(records);
    Box::pin(switch_under_load(&deployment, &upstream, true)).await;
}

async fn switch_under_load(deployment: &Deployment, upstream: &Upstream, has_store: bool) {
    let old = deployment.plan().text();
    let new = changed(&old);
    let homes = [Home::new(), Home::new(), Home::new()];
    // Only the elected gateway switches. That is the one whose first session is the oldest.
    let sweeper = homes[0].start_with(&old).await;
    let is_candidate = |event: &Value| event["message"] == "session opened" && event["slot"] == 0;
    sweeper.logged_where("its session in the election", is_candidate).await;
    let second = homes[1].start_with(&old).await;
    let paused = homes[2].start_with(&old).await;
    let mut peer = KazooClient::of(&deployment.ensemble);
    for number in 0..BATCH {
        pay(&sweeper, number).await;
    }
    if has_store {
        let has_left = async || peer.get(&deployment.record("k0")).await.is_err();
        eventually("a record leaves ZooKeeper", has_left).await;
    }

    let (paid, is_over) = (Cell::new(BATCH), Cell::new(false));
    let load = async {
        while !is_over.get() {
            join!(pay(&sweeper, paid.get()), pay(&second, paid.get()));
            paid.set(paid.get() + 1);
            poll_interval().await;
        }
    };
    let change = async {
        reload(&homes[2], &paused, &new).await;
        reload(&homes[0], &sweeper, &new).await;
        sweeper.logged(WAITS).await;
        pay(&paused, paid.get()).await;
        let have_announced = async || announcements(deployment, &mut peer).await == 2 * SESSIONS;
        eventually("the announcements of two gateways", have_announced).await;
        paused.signal(Signal::STOP);
        reload(&homes[1], &second, &new).await;
        sweeper.logged(SWITCHED).await;
        // This key has the new id, and the paused gateway still believes in the old one.
        let late = paid.get() + 1;
        eventually("payments after the switch", async || paid.get() > late).await;
        let mut client = paused.send(&payment(late)).await;
        paused.signal(Signal::CONT);
        let answer = client.answer().await;
        assert!(answer.is_replay() || answer.status == 503, "{answer:?}");
        is_over.set(true);
        late
    };
    let ((), late) = join!(load, change);

    for number in 0..paid.get() {
        pay(&paused, number).await;
        assert_eq!(upstream.executions(&format!("k{number}")), 1, "k{number}");
    }
    assert!(paused.ask(&payment(late).caller("renewed")).await.is_replay());
    let (code, log) = Home::new().fail_with(&old).await;
    assert!(code == 1 && log.contains("`key_secret`"), "{log}");
}

/// Retries like a client, because a lost session refuses requests for a while.
async fn pay(gateway: &Gateway, number: usize) {
    eventually("a payment", async || gateway.ask(&payment(number)).await.status == 201).await;
}

#[tokio::test]
async fn a_session_that_announces_nothing_blocks_the_switch() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let (home, old) = (Home::new(), deployment.plan().text());
    let gateway = home.start_with(&old).await;
    let mut peer = KazooClient::of(&deployment.ensemble);
    let older = format!("{}/gateways/older-1", deployment.root);
    peer.create(&older).await.unwrap();

    reload(&home, &gateway, &changed(&old)).await;
    assert_eq!(gateway.logged(WAITS).await["sessions"], "older-1");
    pay(&gateway, 0).await;
    peer.get(&deployment.record("k0")).await.expect("the key has the old id");

    peer.delete(&older).await;
    gateway.logged(SWITCHED).await;
    for number in [0, 1] {
        pay(&gateway, number).await;
    }
    peer.get(&deployment.record("k1")).await.expect_err("the key has the new id");
    assert_eq!(upstream.count(), 2);
    let are_gone = async || announcements(&deployment, &mut peer).await == 0;
    eventually("the end of the announcements", are_gone).await;
}

#[tokio::test]
async fn an_operator_ends_the_wait_while_gateways_run() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let (homes, old) = ([Home::new(), Home::new()], deployment.plan().text());
    let new = changed(&old)
        .replace(", previous_scope: [X-Api-Key]", "")
        .replace("previous_key_secret: none\n", "");
    let with_both = homes[0].start_with(&old).await;
    pay(&with_both, 0).await;
    reload(&homes[0], &with_both, &changed(&old)).await;
    with_both.logged(SWITCHED).await;
    pay(&with_both, 1).await;
    let (code, log) = Home::new().fail_with(&new).await;
    assert!(code == 1 && log.contains("needs both values"), "{log}");

    let file = homes[0].file().display().to_string();
    let ended =
        run(&["keys", "rebind", "--forget-previous", "--yes", "--force", "--config", &file]).await;
    assert!(ended.status.success(), "{ended:?}");

    let with_new = homes[1].start_with(&new).await;
    for number in [1, 2] {
        pay(&with_both, number).await;
        assert!(with_new.ask(&payment(number)).await.is_replay(), "k{number}");
    }
    assert_eq!(upstream.count(), 3);
    let (code, log) = Home::new().fail_with(&old).await;
    assert!(code == 1 && log.contains("`key_secret`"), "{log}");
}

/// No gateway has moved the date, or has noticed the crash.
#[tokio::test]
async fn the_previous_values_outlive_their_date_while_the_key_of_a_crashed_gateway_is_unknown() {
    for (is_embedded, is_open) in [(false, true), (false, false), (true, true), (true, false)] {
        let (upstream, home) = (Upstream::holding(), Home::new());
        let deployment = Deployment::to(upstream.address).await.short_session();
        let embedded = Config::to(upstream.address).durable().text(home.ledger().to_str().unwrap());
        let old = if is_embedded { embedded } else { deployment.plan().text() };
        let gateway = home.start_with(&old).await;
        let mut client = gateway.send(&payment(0)).await;
        upstream.received(1).await;
        if !is_open {
            upstream.go();
            client.answer().await;
        }
        reload(&home, &gateway, &changed(&old)).await;
        if !is_embedded {
            gateway.logged(SWITCHED).await;
        }
        gateway.kill();

        let (file, later) = (home.file().display().to_string(), WallClock::off_by("+30d"));
        let environment = later.environment();
        let environment: Vec<_> = environment.iter().map(|(name, it)| (*name, &**it)).collect();
        let forget = ["keys", "rebind", "--forget-previous", "--yes", "--config", &file];
        let ended = run_with(&forget, &environment, "").await;

        let said = String::from_utf8_lossy(&ended.stderr);
        assert_eq!(said.contains("has an unknown key"), is_open, "{ended:?}");
        assert_eq!(ended.status.success(), !is_open, "{ended:?}");
    }
}

async fn announcements(deployment: &Deployment, peer: &mut KazooClient) -> usize {
    let nodes = peer.tree(&format!("{}/announced", deployment.root)).await;
    nodes.values().filter(|node| node.is_ephemeral).count()
}
