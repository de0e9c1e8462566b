//! Servers that die or pause while gateways use them.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use oncegate_testing::{Upstream, ask, eventually, post, soon};
use tokio::{sync::watch, task::JoinSet, time::Instant};

use crate::support::{Deployment, Ensemble, KazooClient, Which, show};

/// Gateways whose requests and leases outlast several failed elections.
async fn patient(upstream: &Upstream) -> Deployment {
    Deployment::alone(upstream.address).await.session_timeout("1m").ledger("timeout: 50s")
}

// CURATOR-652: after an election there were two leaders.
#[tokio::test]
async fn a_leader_killed_under_load_costs_no_request_and_repeats_none() {
    const WORKERS: usize = 16;
    let upstream = Upstream::start();
    let deployment = patient(&upstream).await.sessions(2);
    let gateways =
        [deployment.gateway().await, deployment.gateway().await, deployment.gateway().await];
    let is_over = Arc::new(AtomicBool::new(false));
    let (asked, answered) = (Arc::<AtomicUsize>::default(), watch::Sender::new(0));
    let mut workers = JoinSet::new();
    for worker in 0..WORKERS {
        let address = gateways[worker % 3].address;
        let (is_over, asked) = (Arc::clone(&is_over), Arc::clone(&asked));
        let answered = answered.clone();
        workers.spawn(async move {
            while !is_over.load(Ordering::Relaxed) {
                let number = asked.fetch_add(1, Ordering::Relaxed);
                let answer = ask(address, &post(&format!("k-{number}"))).await;
                assert_eq!(answer.status, 201, "{answer:?}");
                assert!(!answer.is_replay());
                answered.send_modify(|count| *count += 1);
            }
        });
    }
    let mut counts = answered.subscribe();
    let mut reaches = async |count: usize| {
        drop(soon("answers under load", counts.wait_for(|now| *now >= count)).await.unwrap());
    };
    reaches(200).await;
    let leader = deployment.ensemble.leader().await;
    let silence = async {
        let (mut counts, mut longest) = (answered.subscribe(), Duration::ZERO);
        let goal = *counts.borrow_and_update() + 500;
        let mut last = Instant::now();
        while *counts.borrow() < goal {
            counts.changed().await.unwrap();
            longest = longest.max(last.elapsed());
            last = Instant::now();
            counts.mark_unchanged();
        }
        longest
    };
    let silence = soon("answers after the leader's end", silence);
    let (silence, ()) = tokio::join!(silence, deployment.ensemble.kill(leader));
    show(&format!("leader killed: nobody was answered for {silence:?}"));
    is_over.store(true, Ordering::Relaxed);
    soon("the workers", workers.join_all()).await;

    let keys = asked.load(Ordering::Relaxed);
    assert_eq!(upstream.count(), keys);
    let answer = gateways[0].ask(&post("k-0")).await;
    assert!(answer.is_replay());
    let mut peer = KazooClient::of(&deployment.ensemble);
    assert_eq!(deployment.locks(&mut peer).await, <[String; 0]>::default());
}

#[tokio::test]
async fn a_leader_killed_while_upstreams_work_costs_no_request() {
    let upstream = Upstream::holding();
    let deployment = patient(&upstream).await.rules("in_progress: { wait: 60s }");
    let (holder, others) =
        (deployment.gateway().await, [deployment.gateway().await, deployment.gateway().await]);
    let mut client = holder.send(&post("k")).await;
    upstream.received(1).await;
    let mut waiters = Vec::new();
    for other in &others {
        let waiter = other.send(&post("k")).await;
        waiters.push(waiter);
    }
    let mut peer = KazooClient::of(&deployment.ensemble);
    eventually("the waiters' nodes", async || deployment.locks(&mut peer).await.len() >= 3).await;
    let leader = deployment.ensemble.leader().await;
    deployment.ensemble.kill(leader).await;
    upstream.go();

    assert_eq!(client.answer().await.status, 201);
    for waiter in &mut waiters {
        let answer = waiter.answer().await;
        assert_eq!((answer.status, answer.is_replay()), (201, true), "{answer:?}");
    }
    assert_eq!(upstream.count(), 1);
}

/// A new key waits for `ledger.timeout`. A running request waits for as long as its lease.
#[tokio::test]
async fn servers_that_pause_for_less_than_the_lease_only_delay() {
    let upstream = Upstream::holding();
    let (ensemble, _wires) = Ensemble::own_with("maxSessionTimeout=30000", &[]).await;
    let deployment =
        Deployment::on(ensemble, upstream.address).session_timeout("30s").ledger("timeout: 6s");
    let gateway = deployment.gateway().await;
    gateway.ready().await;
    let mut running = gateway.send(&post("running")).await;
    upstream.received(1).await;
    deployment.ensemble.pause(Which::All).await;
    upstream.go();
    // This tests the pause itself, so there is no event to wait for. Only the running request waits for
    // longer than `ledger.timeout`.
    tokio::time::sleep(Duration::from_millis(5500)).await;
    let mut new = gateway.send(&post("new")).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    deployment.ensemble.resume(Which::All).await;
    upstream.go();

    assert_eq!(running.answer().await.status, 201);
    assert_eq!(new.answer().await.status, 201);
    assert_eq!(upstream.executions("running"), 1);
    assert_eq!(upstream.executions("new"), 1);
}

#[tokio::test]
async fn a_leader_paused_for_longer_than_the_lease_costs_what_is_in_flight() {
    let upstream = Upstream::holding();
    let deployment = Deployment::alone(upstream.address).await;
    let gateway = deployment.gateway().await;
    gateway.ready().await;
    let mut client = gateway.send(&post("k")).await;
    upstream.received(1).await;
    let leader = deployment.ensemble.leader().await;
    deployment.ensemble.pause(leader).await;

    let answer = client.answer().await;
    assert_eq!((answer.status, answer.code()), (503, "session-lost".into()));
    assert_eq!(answer.json()["outcome"], "unknown");

    deployment.ensemble.resume(leader).await;
    upstream.go();
    let retry = deployment.gateway().await.ask(&post("k")).await;
    assert_eq!((retry.status, retry.code()), (409, "outcome-unknown".into()));
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn nothing_is_sent_without_servers_and_everything_works_when_they_return() {
    let upstream = Upstream::holding();
    let deployment = Deployment::alone(upstream.address).await.ledger("timeout: 3s").sessions(2);
    let gateway = deployment.gateway().await;
    gateway.ready().await;
    let mut running = gateway.send(&post("running")).await;
    upstream.received(1).await;
    deployment.ensemble.kill(Which::All).await;

    let answer = running.answer().await;
    assert_eq!((answer.status, answer.code()), (503, "session-lost".into()));
    assert_eq!(answer.json()["outcome"], "unknown");
    let answer = gateway.ask(&post("new")).await;
    assert_eq!((answer.status, answer.code()), (503, "ledger-unavailable".into()));
    assert_eq!(answer.json()["outcome"], "not_sent");
    assert_eq!(gateway.ask_admin("/readyz").await.status, 503);
    upstream.now(|_| oncegate_testing::answer("201 Created", "", "new"));
    assert_eq!(gateway.ask(&oncegate_testing::get("/plain")).await.status, 201);

    deployment.ensemble.restart(Which::All).await;
    gateway.ready().await;
    assert_eq!(gateway.ask(&post("new")).await.status, 201);
    assert_eq!(upstream.executions("running"), 1);
    assert_eq!(upstream.executions("new"), 1);
}
