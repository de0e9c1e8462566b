//! A gateway that stops during an attempt leaves no nodes of its sessions.

use oncegate_testing::{Gateway, Step, Upstream, answer, eventually, post};
use rustix::process::Signal;

use crate::{
    limits::set_quota,
    support::{Deployment, Fate, Full, KazooClient, Kind, Link},
};

/// Stops a gateway with two signals, so that it waits only for its cleanup.
/// Returns what its last log line says was lost.
async fn stop(gateway: Gateway) -> String {
    gateway.signal(Signal::TERM);
    gateway.logged("shutting down, draining requests in flight").await;
    gateway.signal(Signal::TERM);
    let last = gateway.logged("gateway stopped").await;
    assert_eq!(gateway.exit_code().await, 0);
    last["lost"].as_str().unwrap_or_default().to_owned()
}

/// Checks that the gateways have closed their sessions.
async fn leaves_none(deployment: &Deployment, peer: &mut KazooClient, during: &str) {
    let are_gone =
        async || !peer.tree(&deployment.root).await.values().any(|node| node.is_ephemeral);
    eventually(&format!("no node after a stop during {during}"), are_gone).await;
}

/// Checks that another gateway knows the outcome afterwards.
async fn is_decided(deployment: &Deployment, upstream: &Upstream, key: &str) {
    let executions = upstream.executions(key);
    assert!(executions <= 1, "{key}");
    upstream.now(|_| answer("201 Created", "", "again"));
    let answer = deployment.gateway().await.ask(&post(key)).await;
    if answer.status == 409 {
        assert_eq!(answer.code(), "outcome-unknown", "{key}");
        assert_eq!(upstream.executions(key), executions, "{key}");
    } else {
        // The request is replayed if it was stored, and runs only if it never did.
        assert_eq!(answer.status, 201, "{key}: {answer:?}");
        assert_eq!(upstream.executions(key), 1, "{key}");
    }
}

// CURATOR-205: a second interruption stopped the cleanup.
#[tokio::test]
async fn a_gateway_that_stops_while_a_request_to_the_servers_is_on_its_way_leaves_no_node() {
    for kind in [Kind::Begin, Kind::Commit, Kind::Release] {
        for fate in [Fate::RequestHeld, Fate::ReplyHeld] {
            let status = if kind == Kind::Release { "429 Slow Down" } else { "201 Created" };
            let upstream = Upstream::always(answer(status, "", "first"));
            let deployment = Deployment::without_expiry(upstream.address, "").await;
            let link = Link::to(&deployment.ensemble).await;
            let gateway = deployment.gateway_via(&link).await;
            let during = format!("{kind:?}-{fate:?}");
            link.next(kind, fate);
            let _client = gateway.send(&post(&during)).await;
            link.holds().await;
            let (_, ()) = tokio::join!(stop(gateway), async { link.let_go() });

            let mut peer = KazooClient::of(&deployment.ensemble);
            leaves_none(&deployment, &mut peer, &during).await;
            if kind != Kind::Release {
                is_decided(&deployment, &upstream, &during).await;
            }
        }
    }
}

#[tokio::test]
async fn a_gateway_that_stops_before_the_first_byte_or_during_the_call_leaves_no_node() {
    let (upstream, full) = (Upstream::holding(), Full::new().await);
    let deployment =
        Deployment::without_expiry(upstream.address, "").await.upstream("connect_timeout: 20s");
    let mut peer = KazooClient::of(&deployment.ensemble);
    for (during, endpoint) in [("connecting", full.address), ("calling", upstream.address)] {
        let link = Link::to(&deployment.ensemble).await;
        let gateway = deployment.plan().via(&link).to(endpoint).start().await;
        let _client = gateway.send(&post(during)).await;
        link.passes(Kind::Begin, 1).await;
        if during == "calling" {
            upstream.received(1).await;
        }
        stop(gateway).await;
        leaves_none(&deployment, &mut peer, during).await;
    }
    is_decided(&deployment, &upstream, "connecting").await;
    is_decided(&deployment, &upstream, "calling").await;
}

// CURATOR-3: a client that was closing created its node again.
#[tokio::test]
async fn a_gateway_that_stops_while_its_node_is_put_in_the_queue_leaves_no_node() {
    for fate in [Fate::RequestHeld, Fate::ReplyHeld] {
        let upstream = Upstream::holding();
        let deployment = Deployment::without_expiry(upstream.address, "").await;
        let link = Link::to(&deployment.ensemble).await;
        let (holder, other) = (deployment.gateway().await, deployment.gateway_via(&link).await);
        let mut first = holder.send(&post("k")).await;
        upstream.received(1).await;
        link.next(Kind::Contend, fate);
        let _second = other.send(&post("k")).await;
        link.holds().await;
        let (_, ()) = tokio::join!(stop(other), async { link.let_go() });

        let mut peer = KazooClient::of(&deployment.ensemble);
        upstream.go();
        assert_eq!(first.answer().await.status, 201, "{fate:?}");
        stop(holder).await;
        leaves_none(&deployment, &mut peer, &format!("{fate:?}")).await;
        assert_eq!(upstream.count(), 1, "{fate:?}");
    }
}

/// The gateway tries until its time to close the ledger is over.
#[tokio::test]
async fn a_gateway_that_stops_while_an_answer_cannot_be_stored_leaves_no_node() {
    let upstream = Upstream::scripted(|_| {
        let answered = answer("201 Created", "", "x".repeat(2000));
        [Step::Wait].into_iter().chain(answered).collect()
    });
    let deployment =
        Deployment::without_expiry(upstream.address, "enforceQuota=true").await.timeout("3s");
    let gateway = deployment.gateway().await;
    gateway.ready().await;
    let mut client = gateway.send(&post("k")).await;
    upstream.received(1).await;
    let mut peer = KazooClient::of(&deployment.ensemble);
    set_quota(&deployment, &mut peer, "byteHardLimit=1;countHardLimit=-1").await;
    upstream.go();
    assert_eq!(client.answer().await.code(), "answer-not-stored");

    let lost = stop(gateway).await;

    assert!(lost.contains("the ledger could not store the last outcomes"), "{lost}");
    leaves_none(&deployment, &mut peer, "a commit that is refused").await;
}

#[tokio::test]
async fn a_forced_stop_ends_waits_at_once_and_frees_a_key_that_was_being_taken() {
    let upstream = Upstream::holding();
    let deployment = Deployment::to(upstream.address).await.rules("in_progress: { wait: 5m }");
    let link = Link::to(&deployment.ensemble).await;
    let (holder, other) = (deployment.gateway().await, deployment.gateway_via(&link).await);
    let mut first = holder.send(&post("k")).await;
    upstream.received(1).await;
    let _duplicate = other.send(&post("k")).await;
    other.metric_is("oncegate_waiters", &[], 1.0).await;
    link.next(Kind::Begin, Fate::ReplyHeld);
    let _unsent = other.send(&post("unsent")).await;
    link.holds().await;

    other.signal(Signal::TERM);
    other.logged("shutting down, draining requests in flight").await;
    other.signal(Signal::TERM);
    other.logged("drain timed out, aborting remaining requests").await;
    other.metric_is("oncegate_waiters", &[], 0.0).await;
    other.says("session was lost while the attempt began").await;
    link.let_go();
    assert_eq!(other.exit_code().await, 0);

    upstream.go();
    assert_eq!(first.answer().await.status, 201);
    upstream.now(|_| answer("201 Created", "", ""));
    assert_eq!(holder.ask(&post("unsent")).await.status, 201);
    assert_eq!(upstream.count(), 2);
}
