//! Sessions that end while an attempt holds a key.

use std::{collections::BTreeSet, time::Duration};

use oncegate_testing::{Answer, Client, Upstream, ask, eventually, post, soon};
use tokio::time::Instant;

use crate::support::{
    Deployment, Ensemble, Fate, Full, KazooClient, Kind, Link, SlowLink, hang_up, lapse,
    lost_sessions,
};

/// Waits until no node of a key is left.
async fn emptied(deployment: &Deployment, peer: &mut KazooClient) {
    eventually("the keys to be freed", async || deployment.key_nodes(peer).await.is_empty()).await;
}

/// Checks that the client is answered before the servers drop the lock of its request.
async fn answered_in_time(client: &mut Client, peer: &mut KazooClient, lock: &str) -> Answer {
    let cut_off = Instant::now();
    let answered = async {
        let answer = client.answer().await;
        (answer, Instant::now())
    };
    let dropped = async {
        peer.gone(lock).await;
        Instant::now()
    };
    let ((answer, answered), dropped) = tokio::join!(answered, dropped);
    assert!(
        answered < dropped,
        "answered {:?} and dropped {:?} after the cut",
        answered - cut_off,
        dropped - cut_off
    );
    answer
}

#[tokio::test]
async fn a_session_lost_before_the_first_byte_sends_nothing_and_frees_the_key() {
    let (upstream, full) = (Upstream::start(), Full::new().await);
    let deployment =
        Deployment::to(upstream.address).await.short_session().upstream("connect_timeout: 20s");
    let link = Link::to(&deployment.ensemble).await;
    let holder = deployment.plan().via(&link).to(full.address).start().await;
    let mut client = holder.send(&post("k")).await;
    link.passes(Kind::Begin, 1).await;
    link.stall();

    let answer = client.answer().await;
    assert_eq!((answer.status, answer.code()), (503, "session-lost".into()));
    assert_eq!(answer.json()["outcome"], "not_sent");

    link.flow();
    let mut peer = KazooClient::of(&deployment.ensemble);
    emptied(&deployment, &mut peer).await;
    let other = deployment.gateway().await;
    assert_eq!(other.ask(&post("k")).await.status, 201);
    assert_eq!(upstream.count(), 1);
}

/// The lock of the lost session must not vanish before its gateway is back in the queue. Otherwise the
/// retry would find an intent without a holder.
#[tokio::test]
async fn a_retry_at_another_gateway_runs_after_a_session_was_lost_before_the_first_byte() {
    let (upstream, full) = (Upstream::start(), Full::new().await);
    let deployment =
        Deployment::to(upstream.address).await.short_session().upstream("connect_timeout: 20s");
    let link = Link::to(&deployment.ensemble).await;
    let other = deployment.gateway().await;
    let holder = deployment.plan().via(&link).to(full.address).start().await;
    for number in 0..5 {
        let key = post(&format!("k-{number}"));
        let mut client = holder.send(&key).await;
        link.passes(Kind::Begin, number + 1).await;
        link.stall();
        let answer = client.answer().await;
        assert_eq!((answer.status, answer.code()), (503, "session-lost".into()));
        assert_eq!(answer.json()["outcome"], "not_sent");
        link.flow();

        let retry = other.ask(&key).await;

        assert_eq!((retry.status, upstream.count()), (201, number + 1), "{retry:?}");
        holder.ready().await;
    }
}

#[tokio::test]
async fn after_an_outage_a_retry_that_overtakes_the_undo_is_told_to_retry() {
    let upstream = Upstream::start();
    let deployment =
        Deployment::to(upstream.address).await.short_session().rules("in_progress: reject");
    let links = [Link::to(&deployment.ensemble).await, Link::to(&deployment.ensemble).await];
    let holder = deployment.plan().via(&links[0]).timeout("5s").start().await;
    let other = deployment.gateway_via(&links[1]).await;
    let mut peer = KazooClient::of(&deployment.ensemble);
    links[0].next(Kind::Begin, Fate::ReplyHeld);
    let mut client = holder.send(&post("k")).await;
    links[0].holds().await;
    for link in &links {
        link.stall();
    }
    assert_eq!(client.answer().await.json()["outcome"], "not_sent");
    lapse(&other).await;
    eventually("the lock to end", async || deployment.locks(&mut peer).await.is_empty()).await;
    links[1].flow();
    other.ready().await;

    let early = other.ask(&post("k")).await;

    assert_eq!((early.status, early.code()), (409, "in-progress".into()));
    links[0].let_go();
    links[0].flow();
    emptied(&deployment, &mut peer).await;
    assert_eq!((other.ask(&post("k")).await.status, upstream.count()), (201, 1));
}

#[tokio::test]
async fn an_answer_in_hand_is_stored_with_the_next_session() {
    for fate in [Fate::RequestHeld, Fate::ReplyHeld] {
        let upstream = Upstream::start();
        let deployment = Deployment::to(upstream.address).await.short_session();
        let link = Link::to(&deployment.ensemble).await;
        let (gateway, other) = (deployment.gateway_via(&link).await, deployment.gateway().await);
        link.next(Kind::Commit, fate);
        let mut client = gateway.send(&post("k")).await;
        link.holds().await;
        link.stall();
        gateway.logged("session lost").await;
        link.let_go();
        link.flow();

        let answer = client.answer().await;

        assert_eq!((answer.status, answer.is_replay()), (201, false), "{fate:?}: {answer:?}");
        other.ask(&post("k")).await.assert_replays_late_write(&answer);
        assert_eq!(upstream.count(), 1, "{fate:?}");
    }
}

#[tokio::test]
async fn with_retry_a_waiter_gets_an_answer_in_hand_and_does_not_run() {
    let upstream = Upstream::holding();
    let deployment =
        Deployment::to(upstream.address).await.short_session().rules("unknown_outcome: retry");
    let link = Link::to(&deployment.ensemble).await;
    let other_link = Link::to(&deployment.ensemble).await;
    let gateway = deployment.gateway_via(&link).await;
    let other = deployment.gateway_via(&other_link).await;
    let mut client = gateway.send(&post("k")).await;
    upstream.received(1).await;
    // The waiter comes before the commit, which the gateway soon repeats on another connection.
    let mut waiter = other.send(&post("k")).await;
    other_link.passes(Kind::Watch, 1).await;
    link.next(Kind::Commit, Fate::RequestHeld);
    upstream.go();
    link.holds().await;
    link.stall();
    lapse(&gateway).await;
    // The server never gets the first commit.
    link.flow();

    let (answer, retry) = (client.answer().await, waiter.answer().await);

    assert_eq!((answer.status, answer.is_replay()), (201, false), "{answer:?}");
    retry.assert_replays_late_write(&answer);
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn an_answer_in_hand_outlives_two_sessions() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await.short_session().timeout("60s");
    let link = Link::to(&deployment.ensemble).await;
    let (gateway, other) = (deployment.gateway_via(&link).await, deployment.gateway().await);
    link.next(Kind::Commit, Fate::RequestHeld);
    let mut client = gateway.send(&post("k")).await;
    for lost in 1..=2 {
        link.happened().await;
        link.stall();
        lost_sessions(&gateway, lost).await;
        if lost == 1 {
            link.next(Kind::Commit, Fate::RequestHeld);
        }
        link.flow();
    }
    link.let_go();

    let answer = client.answer().await;

    assert_eq!((answer.status, answer.is_replay()), (201, false), "{answer:?}");
    assert!(other.ask(&post("k")).await.is_replay());
    let mut peer = KazooClient::of(&deployment.ensemble);
    eventually("no hint of an unknown key", async || deployment.hints(&mut peer).await == 0).await;
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_begin_in_doubt_when_its_session_is_lost_is_undone() {
    for fate in [Fate::RequestHeld, Fate::ReplyHeld] {
        let upstream = Upstream::start();
        let deployment = Deployment::to(upstream.address).await.short_session().timeout("5s");
        let link = Link::to(&deployment.ensemble).await;
        let gateway = deployment.gateway_via(&link).await;
        link.next(Kind::Begin, fate);
        let mut client = gateway.send(&post("k")).await;
        link.holds().await;
        link.stall();

        let answer = client.answer().await;
        assert_eq!(answer.status, 503, "{fate:?}: {answer:?}");
        assert_eq!(answer.json()["outcome"], "not_sent", "{fate:?}");
        assert_eq!(upstream.count(), 0, "{fate:?}");

        link.let_go();
        link.flow();
        let mut peer = KazooClient::of(&deployment.ensemble);
        emptied(&deployment, &mut peer).await;
        assert_eq!(gateway.ask(&post("k")).await.status, 201, "{fate:?}");
        assert_eq!(upstream.count(), 1, "{fate:?}");
    }
}

#[tokio::test]
async fn a_holder_cut_off_from_the_servers_answers_before_they_drop_its_lock() {
    let upstream = Upstream::holding();
    let deployment =
        Deployment::to(upstream.address).await.short_session().rules("on_session_loss: abort");
    let link = Link::to(&deployment.ensemble).await;
    let (holder, other) = (deployment.gateway_via(&link).await, deployment.gateway().await);
    let mut peer = KazooClient::of(&deployment.ensemble);
    let mut client = holder.send(&post("k")).await;
    upstream.received(1).await;
    let [lock] = &deployment.locks(&mut peer).await[..] else { panic!("one lock") };
    link.stall();

    let answer = answered_in_time(&mut client, &mut peer, lock).await;

    assert_eq!((answer.status, answer.code()), (503, "session-lost".into()));
    assert_eq!(answer.json()["outcome"], "unknown");
    let retry = other.ask(&post("k")).await;
    assert_eq!((retry.status, retry.code()), (409, "outcome-unknown".into()));
    // The network works again, but the lost session stays lost.
    link.flow();
    upstream.go();
    let retry = other.ask(&post("k")).await;
    assert_eq!((retry.status, retry.code()), (409, "outcome-unknown".into()));
    assert_eq!(upstream.count(), 1);
}

/// A session that connects again gets the timeout of that server, and nobody tells the gateway.
#[tokio::test]
async fn a_holder_whose_session_became_shorter_answers_before_the_servers_drop_its_lock() {
    let upstream = Upstream::holding();
    let (ensemble, _wires) = Ensemble::own().await;
    let deployment = Deployment::on(ensemble, upstream.address)
        .session_timeout("30s")
        .rules("on_session_loss: abort");
    let link = Link::to_these(&deployment.ensemble.servers()[2..]).await;
    let holder = deployment.gateway_via(&link).await;
    deployment.ensemble.configure(3, "maxSessionTimeout=12000").await;
    holder.logged("session connected").await;
    let shorter = "lease shortened, because this server gives sessions a shorter timeout";
    holder.logged(shorter).await;
    holder.ready().await;
    let mut client = holder.send(&post("k")).await;
    upstream.received(1).await;
    let mut peer = KazooClient::of(&deployment.ensemble);
    let [lock] = &deployment.locks(&mut peer).await[..] else { panic!("one lock") };
    link.stall();

    let answer = answered_in_time(&mut client, &mut peer, lock).await;

    assert_eq!((answer.status, answer.code()), (503, "session-lost".into()));
}

/// A heartbeat renews the lease, however late its reply is.
#[tokio::test]
async fn a_session_survives_servers_that_reply_late() {
    let upstream = Upstream::holding();
    let (ensemble, _wires) = Ensemble::own().await;
    let deployment = Deployment::on(ensemble, upstream.address)
        .session_timeout("20s")
        .rules("on_session_loss: abort");
    let link = SlowLink::to(&deployment.ensemble).await;
    let gateway = deployment.plan().at(link.servers()).start().await;
    let mut client = gateway.send(&post("k")).await;
    upstream.received(1).await;

    link.delay(Duration::from_millis(3500));
    let late = tokio::time::timeout(Duration::from_secs(21), client.answer()).await;
    assert!(late.is_err(), "the call was aborted: {late:?}");
    link.delay(Duration::ZERO);
    upstream.go();

    assert_eq!(client.answer().await.status, 201);
}

#[tokio::test]
async fn a_waiter_whose_session_is_lost_gets_in_progress() {
    let upstream = Upstream::holding();
    let deployment =
        Deployment::to(upstream.address).await.short_session().rules("on_session_loss: abort");
    let link = Link::to(&deployment.ensemble).await;
    let (holder, other) = (deployment.gateway().await, deployment.gateway_via(&link).await);
    let mut client = holder.send(&post("k")).await;
    upstream.received(1).await;
    let mut peer = KazooClient::of(&deployment.ensemble);
    let [lock] = &deployment.locks(&mut peer).await[..] else { panic!("one lock") };
    let mut waiter = other.send(&post("k")).await;
    deployment.ensemble.watched(lock).await;
    link.stall();

    let answer = waiter.answer().await;
    assert_eq!((answer.status, answer.code()), (503, "session-lost".into()));
    assert_eq!(answer.json()["outcome"], "in_progress");
    upstream.go();
    assert_eq!(client.answer().await.status, 201);
    assert_eq!(upstream.count(), 1);
}

// kazoo#282: after a short disconnection, a waiter hung forever.
#[tokio::test]
async fn a_cut_shorter_than_the_lease_costs_no_request() {
    let upstream = Upstream::holding();
    let deployment = Deployment::to(upstream.address).await;
    let link = Link::to(&deployment.ensemble).await;
    let (holder, other) =
        (deployment.gateway_via(&link).await, deployment.gateway_via(&link).await);
    let mut client = holder.send(&post("k")).await;
    upstream.received(1).await;
    let (retry, address) = (post("k"), other.address);
    let waiter = tokio::spawn(async move { ask(address, &retry).await });
    link.passes(Kind::Watch, 1).await;
    let connections = link.connections();
    link.cut();
    link.connected(connections + 2).await;
    upstream.go();

    assert_eq!(client.answer().await.status, 201);
    let answer = soon("the waiter", waiter).await.unwrap();
    assert_eq!((answer.status, answer.is_replay()), (201, true));
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_waiter_that_gives_up_leaves_no_node() {
    let upstream = Upstream::holding();
    let deployment = Deployment::to(upstream.address).await.rules("in_progress: { wait: 300ms }");
    let (holder, other) = (deployment.gateway().await, deployment.gateway().await);
    let mut client = holder.send(&post("k")).await;
    upstream.received(1).await;

    let answer = other.ask(&post("k")).await;
    assert_eq!((answer.status, answer.code()), (409, "in-progress".into()));
    let waiting = other.send(&post("k")).await;
    hang_up(waiting);

    let mut peer = KazooClient::of(&deployment.ensemble);
    eventually("only the holder's lock", async || deployment.locks(&mut peer).await.len() <= 1)
        .await;
    upstream.go();
    assert_eq!(client.answer().await.status, 201);
    assert_eq!(deployment.locks(&mut peer).await, <[String; 0]>::default());
}

#[tokio::test]
async fn a_gateway_that_stops_finishes_its_requests_and_leaves_no_node_of_a_session() {
    let upstream = Upstream::holding();
    let deployment = Deployment::to(upstream.address).await.sessions(2);
    let gateway = deployment.gateway().await;
    let mut client = gateway.send(&post("k")).await;
    upstream.received(1).await;
    gateway.signal(rustix::process::Signal::TERM);
    gateway.logged("shutting down, draining requests in flight").await;
    upstream.go();

    assert_eq!(client.answer().await.status, 201);
    assert_eq!(gateway.exit_code().await, 0);
    let mut peer = KazooClient::of(&deployment.ensemble);
    let nodes = peer.tree(&deployment.root).await;
    let left: Vec<_> = nodes.iter().filter(|(_, node)| node.is_ephemeral).collect();
    assert!(left.is_empty(), "{left:?}");
}

#[tokio::test]
async fn a_gateway_that_stops_while_a_request_waits_takes_its_node_along() {
    let upstream = Upstream::holding();
    let deployment = Deployment::to(upstream.address).await.rules("in_progress: { wait: 1s }");
    let link = Link::to(&deployment.ensemble).await;
    let (holder, other) = (deployment.gateway().await, deployment.gateway_via(&link).await);
    let mut client = holder.send(&post("k")).await;
    upstream.received(1).await;
    let mut waiter = other.send(&post("k")).await;
    link.passes(Kind::Watch, 1).await;
    other.signal(rustix::process::Signal::TERM);

    assert_eq!(waiter.answer().await.code(), "in-progress");
    assert_eq!(other.exit_code().await, 0);
    let mut peer = KazooClient::of(&deployment.ensemble);
    let nodes = peer.tree(&deployment.root).await;
    let owners: BTreeSet<_> =
        nodes.values().filter(|node| node.is_ephemeral).map(|node| node.owner).collect();
    assert_eq!(owners.len(), 1, "only the holder's: {nodes:?}");
    upstream.go();
    assert_eq!(client.answer().await.status, 201);
}

// CURATOR-504: reconnections created millions of nodes.
#[tokio::test]
async fn a_hundred_cut_connections_leave_no_node_and_no_watch_and_fail_no_request() {
    let upstream = Upstream::always(oncegate_testing::answer("429 Too Many Requests", "", "later"));
    let deployment = Deployment::alone(upstream.address).await;
    let link = Link::to(&deployment.ensemble).await;
    let gateway = deployment.gateway_via(&link).await;
    assert_eq!(gateway.ask(&post("warm")).await.status, 429);
    let mut peer = KazooClient::of(&deployment.ensemble);
    let before = Footprint::of(&deployment, &mut peer).await;

    for number in 0..100 {
        let kind = [Kind::Begin, Kind::Release][number % 2];
        let fate = [Fate::RequestLost, Fate::ReplyLost][number / 2 % 2];
        link.next(kind, fate);
        let answer = gateway.ask(&post(&format!("k-{number}"))).await;
        assert_eq!(answer.status, 429, "{number}, {kind:?}, {fate:?}: {answer:?}");
        link.happened().await;
    }

    assert_eq!(upstream.count(), 101);
    eventually("no more than before", async || {
        let now = Footprint::of(&deployment, &mut peer).await;
        let changed: Vec<_> = now.paths.symmetric_difference(&before.paths).collect();
        println!(
            "nodes that differ: {changed:?}; counts: {:?}, before {:?}",
            now.counts, before.counts
        );
        changed.is_empty()
            && now.counts.iter().zip(before.counts).all(|(now, before)| *now <= before)
    })
    .await;
}

/// What the servers hold, without the report's counts, which a gateway first stores after a minute.
struct Footprint {
    paths: BTreeSet<String>,
    /// Nodes, ephemeral nodes and watches, summed over the servers.
    counts: [i64; 3],
}

impl Footprint {
    async fn of(deployment: &Deployment, peer: &mut KazooClient) -> Self {
        let report = format!("{}/watched", deployment.root);
        let all_paths = peer.tree(&deployment.root).await.into_keys();
        let (of_report, paths): (BTreeSet<_>, _) =
            all_paths.partition(|path| path.starts_with(&report));
        let ensemble = &deployment.ensemble;
        let nodes = ensemble.sum("zk_znode_count").await;
        let ephemerals = ensemble.sum("zk_ephemerals_count").await;
        let watches = ensemble.sum("zk_watch_count").await;
        let nodes_of_report = i64::try_from(of_report.len() * ensemble.servers().len()).unwrap();
        Self { paths, counts: [nodes - nodes_of_report, ephemerals, watches] }
    }
}

#[tokio::test]
async fn few_keys_share_a_session_and_many_are_spread() {
    let upstream = Upstream::holding();
    let deployment = Deployment::to(upstream.address).await.sessions(2);
    let gateway = deployment.gateway().await;
    for session in ["0", "1"] {
        let labels = [("session", session), ("state", "connected")];
        gateway.metric_is("zk_session_state", &labels, 1.0).await;
    }
    let mut clients = Vec::new();
    let mut peer = KazooClient::of(&deployment.ensemble);
    for (keys, sessions) in [(16, 1), (160, 2)] {
        while clients.len() < keys {
            clients.push(gateway.send(&post(&format!("k-{}", clients.len()))).await);
            // A request counts for its session only after its first read.
            upstream.received(clients.len()).await;
        }
        let nodes = deployment.key_nodes(&mut peer).await;
        let owners: BTreeSet<_> =
            nodes.values().filter(|node| node.is_ephemeral).map(|node| node.owner).collect();
        assert_eq!(owners.len(), sessions, "{keys} keys");
    }
    for _ in &clients {
        upstream.go();
    }
    for client in &mut clients {
        assert_eq!(client.answer().await.status, 201);
    }
}
