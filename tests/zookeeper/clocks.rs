//! Wrong wall clocks, and keys that expire.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Clock, Timestamp};
use oncegate_testing::{Answer, Gateway, Upstream, answer, ask, eventually, keyless::click, post};
use rustix::process::Signal;
use tokio::{sync::Semaphore, task::JoinSet};
use uuid::Uuid;

use crate::support::{Deployment, Ensemble, KazooClient, ServerClocks, WallClock};

const RETENTION: Duration = Duration::from_hours(24);

/// Whether the answer expires `retention` after some moment from `before` until now.
fn expires_after(answer: &Answer, before: Timestamp, retention: Duration) -> bool {
    let seconds = Clock::system().wall().since(before).as_secs() + 1;
    let possible = |second| before.after(retention + Duration::from_secs(second)).to_string();
    (0..=seconds).any(|second| answer.header("idempotency-expires") == Some(&possible(second)))
}

/// Checks that a new key's answer has its expiry by the machine's clock.
async fn ask_new(gateway: &Gateway, key: &str, retention: Duration) -> Answer {
    let before = Clock::system().wall();
    let answer = gateway.ask(&post(key)).await;
    assert_eq!((answer.status, answer.is_replay()), (201, false), "{answer:?}");
    assert!(expires_after(&answer, before, retention), "{answer:?}");
    answer
}

/// Pays with new keys until the gateway sees that the leader's clock is `seconds` ahead.
async fn sees_leader_ahead(gateway: &Gateway, seconds: u64) {
    eventually("a stamp of the leader", async || {
        let before = Clock::system().wall();
        let answer = gateway.ask(&post(&Uuid::new_v4().to_string())).await;
        expires_after(&answer, before, RETENTION + Duration::from_secs(seconds))
    })
    .await;
}

/// Off by more than an answer is kept. The wrong gateway stores its answers for that much `longer`.
async fn decides_nothing(offset: &str, longer: Duration) {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await.rules("retention: { completed: 24h }");
    let clock = WallClock::off_by(offset);
    let right = deployment.gateway().await;
    let by_right = ask_new(&right, "by-right", RETENTION).await;
    right.signal(Signal::TERM);
    assert_eq!(right.exit_code().await, 0);
    // It is the only gateway, so it is elected to sweep.
    let wrong = deployment.plan().under(&clock).start().await;
    let by_wrong = ask_new(&wrong, "by-wrong", RETENTION + longer).await;

    wrong.metric_is("oncegate_sweep_stopped", &[], 1.0).await;
    wrong.logged("clock differs too much from the ZooKeeper servers', keys expire late").await;
    wrong.logged("swept").await;
    let right = deployment.gateway().await;

    let mut peer = KazooClient::of(&deployment.ensemble);
    for key in ["by-right", "by-wrong"] {
        assert!(peer.get(&deployment.record(key)).await.is_ok(), "{offset}: {key} was swept");
    }
    for (gateway, key, answer) in [(&wrong, "by-right", &by_right), (&right, "by-wrong", &by_wrong)]
    {
        let replay = gateway.ask(&post(key)).await;
        assert!(replay.is_replay(), "{offset}: {key}");
        assert_eq!(replay.lasting(), answer.lasting(), "{offset}: {key}");
    }
    ask_new(&wrong, "later", RETENTION + longer).await;
    assert_eq!(upstream.count(), 3);
}

#[tokio::test]
async fn a_wall_clock_25_hours_ahead_is_reported_and_expires_nothing_early() {
    decides_nothing("+25h", Duration::from_hours(25)).await;
}

#[tokio::test]
async fn a_wall_clock_25_hours_behind_is_reported_and_expires_nothing_early() {
    decides_nothing("-25h", Duration::ZERO).await;
}

#[tokio::test]
async fn a_leader_that_is_45_seconds_ahead_after_a_step_or_an_election_ends_no_window_early() {
    let (upstream, clocks) = (Upstream::start(), ServerClocks::new());
    let (ensemble, _wires) = Ensemble::own_with("", &clocks.environment()).await;
    let deployment = Deployment::on(ensemble, upstream.address)
        .session_timeout("40s")
        .rules("retention: { completed: 24h }, keyless: { window: 40s }");
    // The retries go to the gateway that has no response in its memory.
    let (first, other) = tokio::join!(deployment.gateway(), deployment.gateway());
    let mut executions = Vec::new();

    for (body, is_elected) in [("step", false), ("election", true)] {
        clocks.step(|_| "+0");
        tokio::join!(sees_leader_ahead(&first, 0), sees_leader_ahead(&other, 0));
        let (form, leader) = (click().body(body), deployment.ensemble.leader().await);
        assert_eq!(first.ask(&form).await.status, 201);
        // A response that a gateway first notices after the step would count as a late one.
        sees_leader_ahead(&other, 0).await;

        clocks.step(|server| if (server == leader) == is_elected { "+0" } else { "+45" });
        if is_elected {
            deployment.ensemble.kill(leader).await;
        }
        sees_leader_ahead(&other, 45).await;

        eventually("a response", async || other.ask(&form).await.status == 201).await;
        executions.push(upstream.all().iter().filter(|it| it.body == body.as_bytes()).count());
    }
    assert_eq!(executions, [1, 1]);
}

#[tokio::test]
async fn all_that_expired_is_swept_although_two_clocks_differ_by_an_hour() {
    const KEYS: usize = 300;
    let clock = WallClock::off_by("+0h");
    let (ensemble, _wires) = Ensemble::own_with("", &clock.environment()).await;
    // Leaves three of ten keys unknown.
    let upstream = Upstream::scripted(|received| {
        let is_unknown = received.key().ends_with(['0', '3', '6']);
        answer(if is_unknown { "502 Bad Gateway" } else { "201 Created" }, "", "answered")
    });
    let deployment = Deployment::on(ensemble, upstream.address)
        .session_timeout("40s")
        .rules("retention: { completed: 1h, unknown: 2h }, circuit_breaker: false");
    let writing = deployment.plan().under(&clock).start().await;
    writing.ready().await;
    let (address, at_once) = (writing.address, Arc::new(Semaphore::new(32)));
    let mut clients = JoinSet::new();
    for number in 0..KEYS {
        let at_once = Arc::clone(&at_once);
        clients.spawn(async move {
            let _permit = at_once.acquire().await.unwrap();
            ask(address, &post(&format!("k-{number}"))).await
        });
    }
    let answers = clients.join_all().await;
    let count = |status| answers.iter().filter(|answer| answer.status == status).count();
    assert_eq!((count(201), count(502)), (KEYS * 7 / 10, KEYS * 3 / 10));
    let mut peer = KazooClient::of(&deployment.ensemble);
    let nodes = deployment.key_nodes(&mut peer).await;
    assert_eq!(nodes.len(), 2 * KEYS, "a key's node and its record");
    // A search can also leave a hint for a key that was just being completed.
    assert!(deployment.hints(&mut peer).await >= KEYS * 3 / 10);
    writing.signal(Signal::TERM);
    assert_eq!(writing.exit_code().await, 0);

    let stepped = Clock::system().wall().after(Duration::from_hours(4));
    clock.step("+4h");
    eventually("the leader's new time", async || peer.stamp().await >= stepped).await;
    let wrong_clock = WallClock::off_by("+5h");
    let sweeping = deployment.plan().under(&wrong_clock).start().await;
    let swept = sweeping.logged("swept").await;

    // The line counts only its own pass, and a server that stalls can have interrupted an earlier one.
    if !sweeping.log_text().contains("sweep interrupted") {
        assert!(swept.to_string().contains(&format!("deleted: {KEYS}")), "{swept}");
    }
    let left = deployment.key_nodes(&mut peer).await;
    assert!(left.is_empty(), "{left:?}");
    eventually("the end of all hints", async || deployment.hints(&mut peer).await == 0).await;
    // The key has expired, so it is new again.
    assert_eq!(sweeping.ask(&post("k-1")).await.status, 201);
    assert_eq!(upstream.executions("k-1"), 2);
}
