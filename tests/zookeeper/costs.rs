//! What requests cost the servers.

use std::ops::Range;

use oncegate_testing::{Client, Gateway, Upstream, ask, post, soon};
use tokio::{task::JoinSet, time::Instant};

use crate::{
    duplicates::wait_together,
    support::{Deployment, Ensemble, KazooClient, Kind, Link, show},
};

/// How many new keys in a row a gateway reads before it leaves out the read.
const READ_FIRST: usize = 64;

/// What a gateway sent to the servers.
#[derive(Debug, PartialEq)]
struct Sent {
    reads: usize,
    begins: usize,
    commits: usize,
    /// What only a key that exists can cost.
    contentions: usize,
}

/// Sends requests with these keys, one after the other.
async fn sent(gateway: &Gateway, link: &Link, keys: Range<usize>, is_replay: bool) -> Sent {
    let counts = || {
        [Kind::Read, Kind::Begin, Kind::Commit, Kind::BeginUnderLock, Kind::Contend]
            .map(|kind| link.passed(kind))
    };
    let before = counts();
    for number in keys {
        let answer = gateway.ask(&post(&format!("k-{number}"))).await;
        assert_eq!((answer.status, answer.is_replay()), (201, is_replay), "{answer:?}");
    }
    let after = counts();
    let [reads, begins, commits, under_lock, contend] =
        std::array::from_fn(|n| after[n] - before[n]);
    Sent { reads, begins, commits, contentions: under_lock + contend }
}

#[tokio::test]
async fn a_new_key_costs_two_transactions_and_at_first_one_read() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let (first, second) =
        (Link::to(&deployment.ensemble).await, Link::to(&deployment.ensemble).await);
    // The first gateway is elected to sweep, and reads keys in the background.
    let _sweeper = deployment.gateway().await;
    let executing = deployment.gateway_via(&first).await;
    let replaying = deployment.gateway_via(&second).await;
    // A first request costs more, so it does not count.
    executing.ask(&post("warm")).await;
    replaying.ask(&post("warm")).await;
    let new = |reads, keys| Sent { reads, begins: keys, commits: keys, contentions: 0 };

    assert_eq!(sent(&executing, &first, 0..10, false).await, new(10, 10));
    let rest = READ_FIRST - 11;
    assert_eq!(sent(&executing, &first, 10..READ_FIRST - 1, false).await, new(rest, rest));
    assert_eq!(sent(&executing, &first, 100..110, false).await, new(0, 10));
    // A replay costs one read.
    let replays = Sent { reads: 10, begins: 0, commits: 0, contentions: 0 };
    assert_eq!(sent(&replaying, &second, 0..10, true).await, replays);

    // A key of another gateway is refused once, and the keys after it are read again.
    assert_eq!(sent(&replaying, &second, 200..201, false).await, new(1, 1));
    let refused = sent(&executing, &first, 200..201, true).await;
    assert_eq!((refused.begins, refused.commits, refused.contentions), (1, 0, 0), "{refused:?}");
    assert_eq!(sent(&executing, &first, 300..310, false).await, new(10, 10));
    assert_eq!(upstream.count(), 1 + READ_FIRST - 1 + 10 + 1 + 10);
}

/// Starts a gateway that is elected to sweep, which costs requests, and three others behind these links.
async fn behind_a_sweeper(deployment: &Deployment, links: [&Link; 3]) -> (Gateway, [Gateway; 3]) {
    let sweeper = deployment.gateway().await;
    let via = async |number: usize| deployment.gateway_via(links[number]).await;
    (sweeper, [via(0).await, via(1).await, via(2).await])
}

/// Leaves out the estimate of the heap, whose reads depend on the time. `benches/heap.sh` counts those.
fn requests_through(link: &Link) -> i64 {
    i64::try_from(link.passed_except(Kind::Estimate)).unwrap()
}

/// How many requests the servers received from this gateway's session.
pub(crate) async fn received_from(ensemble: &Ensemble, gateway: &Gateway) -> i64 {
    let opened = gateway.logged("session opened").await;
    ensemble.received_from(opened["session_id"].as_str().unwrap()).await
}

/// The work of a gateway's session and of all servers.
#[derive(Debug)]
struct Cost {
    requests: i64,
    transactions: i64,
    /// Heartbeats and other work in the background.
    beside: i64,
}

/// Measures requests with each key in turn.
async fn cost(
    ensemble: &Ensemble,
    (gateway, link): (&Gateway, &Link),
    keys: i64,
    is_replay: bool,
) -> Cost {
    let counts = async || (requests_through(link), ensemble.zxid().await);
    let (started, before) = (Instant::now(), counts().await);
    for number in 0..keys {
        let answer = gateway.ask(&post(&format!("k-{number}"))).await;
        assert_eq!((answer.status, answer.is_replay()), (201, is_replay), "{answer:?}");
    }
    let (taken, after) = (started.elapsed(), counts().await);
    let (requests, transactions) = (after.0 - before.0, after.1 - before.1);
    let what = if is_replay { "replays" } else { "new keys" };
    show(&format!("{keys} {what}: {requests} requests, {transactions} transactions in {taken:?}"));
    // Each of four sessions sends less than one heartbeat per second.
    let beside = 4 * i64::try_from(taken.as_secs()).unwrap() + keys / 10;
    Cost { requests, transactions, beside }
}

#[tokio::test]
async fn the_servers_count_two_transactions_for_a_key_and_one_read_for_a_replay() {
    const KEYS: i64 = 300;
    let upstream = Upstream::start();
    // Without `heap`, the estimate would begin after a minute, and so only on a slow machine.
    let deployment = Deployment::alone(upstream.address).await.zookeeper("heap: 128MiB");
    let ensemble = &deployment.ensemble;
    let links = [&Link::to(ensemble).await, &Link::to(ensemble).await, &Link::to(ensemble).await];
    let (_sweeper, [executing, replaying, _]) = behind_a_sweeper(&deployment, links).await;

    let new = cost(ensemble, (&executing, links[0]), KEYS, false).await;
    let replayed = cost(ensemble, (&replaying, links[1]), KEYS, true).await;

    let reads = i64::try_from(READ_FIRST).unwrap();
    for (cost, requests, transactions) in [(new, 2 * KEYS + reads, 2 * KEYS), (replayed, KEYS, 0)] {
        let is_about = |counted, exact| (exact..=exact + cost.beside).contains(&counted);
        assert!(is_about(cost.requests, requests), "{cost:?}");
        assert!(is_about(cost.transactions, transactions), "{cost:?}");
    }
    assert_eq!(upstream.count(), usize::try_from(KEYS).unwrap());
}

#[tokio::test]
async fn an_answer_that_was_stored_or_found_is_replayed_from_memory_from_then_on() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let (first, second) =
        (Link::to(&deployment.ensemble).await, Link::to(&deployment.ensemble).await);
    let (executing, finding) =
        (deployment.gateway_via(&first).await, deployment.gateway_via(&second).await);
    assert_eq!(executing.ask(&post("k")).await.status, 201);
    assert!(finding.ask(&post("k")).await.is_replay());

    for (gateway, link) in [(&executing, &first), (&finding, &second)] {
        let reads = link.passed(Kind::Read);
        for _ in 0..20 {
            assert!(gateway.ask(&post("k")).await.is_replay());
        }
        // The gateway that is elected to sweep reads the key in the background, too.
        assert!(link.passed(Kind::Read) < reads + 10, "not from memory");
    }
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_thousand_waiters_over_three_gateways_cost_one_notification_for_each_release() {
    const WAITERS: usize = 1000;
    let upstream = Upstream::holding();
    let deployment = Deployment::alone(upstream.address)
        .await
        .rules("in_progress: { wait: 60s }")
        .limits("max_waiters_per_key: 1000, max_in_flight_per_scope: 5000");
    let ensemble = &deployment.ensemble;
    let link = Link::to(ensemble).await;
    let (_sweeper, gateways) = behind_a_sweeper(&deployment, [&link; 3]).await;
    let watches = ensemble.sum("zk_watch_count").await;
    let mut holder = Client::connect(gateways[0].address).await;
    holder.send(&post("k")).await;
    upstream.received(1).await;
    let mut waiters = JoinSet::new();
    for number in 0..WAITERS {
        let address = gateways[number % 3].address;
        waiters.spawn(async move { ask(address, &post("k")).await });
    }
    wait_together(&gateways, u32::try_from(WAITERS).unwrap() - 2).await;
    // Each other gateway has one lock node, and watches the node before it.
    ensemble.sum_is("zk_watch_count", |now| now == watches + 2).await;
    let mut peer = KazooClient::of(ensemble);
    let locks = deployment.locks(&mut peer).await;
    assert_eq!(locks.len(), gateways.len(), "{locks:?}");
    drop(peer);
    let counts =
        async || (requests_through(&link), ensemble.sum("zk_sum_node_deleted_watch_count").await);
    let before = counts().await;
    let started = Instant::now();
    upstream.go();
    assert_eq!(holder.answer().await.status, 201);

    let answers = soon("all answers", waiters.join_all()).await;

    let taken = started.elapsed();
    ensemble.sum_is("zk_watch_count", |now| now <= watches).await;
    let after = counts().await;
    let (requests, notified) = (after.0 - before.0, after.1 - before.1);
    show(&format!(
        "{WAITERS} waiters answered in {taken:?}: {requests} requests, {notified} notifications for \
         the end of the holder's lock and of another that was waited for"
    ));
    assert!(answers.iter().all(|answer| answer.status == 201 && answer.is_replay()));
    assert_eq!(upstream.count(), 1);
    assert_eq!(notified, 2, "one for each lock with a waiter behind it");
    // One commit, a read and a deletion for each other gateway, heartbeats and pings.
    assert!(requests < 100, "{requests} requests for one release");
}

// CURATOR-107: watches on deleted nodes stayed on the servers.
#[tokio::test]
async fn thousands_of_locks_that_were_waited_for_leave_no_watch_and_no_node() {
    const AT_ONCE: usize = 16;
    let cycles = std::env::var("ONCEGATE_TEST_CYCLES");
    let cycles: usize = cycles.map_or(1000, |cycles| cycles.parse().unwrap());
    let upstream = Upstream::holding();
    let deployment = Deployment::alone(upstream.address).await.sessions(2);
    let gateways =
        [deployment.gateway().await, deployment.gateway().await, deployment.gateway().await];
    let addresses = [0, 1, 2].map(|number: usize| gateways[number].address);
    let ensemble = &deployment.ensemble;
    // Each server counts, for each gateway, the heartbeats of two sessions and a candidate.
    let at_rest = async || {
        ensemble.sum_is("zk_ephemerals_count", |now| now == 3 * 3 * (2 + 1)).await;
        ensemble.sum_is("zk_watch_count", |now| now == 0).await;
    };
    at_rest().await;
    let mut held = 0;
    for (round, first) in (0..cycles).step_by(AT_ONCE).enumerate() {
        let keys = first..cycles.min(first + AT_ONCE);
        let mut requests = JoinSet::new();
        for number in keys.clone() {
            requests.spawn(async move {
                let request = post(&format!("k-{number}"));
                let [one, two, three] = addresses.map(|address| ask(address, &request));
                let answers = <[_; 3]>::from(tokio::join!(one, two, three));
                assert!(answers.iter().all(|answer| answer.status == 201), "{answers:?}");
                assert_eq!(answers.iter().filter(|answer| !answer.is_replay()).count(), 1);
            });
        }
        // In every other round, both duplicates of each key have set their watch before the holder
        // ends. In the rest, they race with it.
        if round % 2 == 0 {
            let watches = i64::try_from(2 * keys.len()).unwrap();
            ensemble.sum_is("zk_watch_count", |now| now >= watches).await;
            held += keys.len();
        }
        keys.for_each(|_| upstream.go());
        // Each answer has its own time limit.
        requests.join_all().await;
    }

    assert_eq!(upstream.count(), cycles);
    let mut notified = 0.0;
    for gateway in &gateways {
        notified += gateway.metric("zk_watch_notifications_total", &[]).await;
    }
    show(&format!("{cycles} keys at three gateways each: {notified} notifications"));
    assert!(notified >= f64::from(u32::try_from(held).unwrap()), "{notified} for {held} keys");
    at_rest().await;
    let mut peer = KazooClient::of(ensemble);
    assert_eq!(deployment.locks(&mut peer).await, <[String; 0]>::default());
}
