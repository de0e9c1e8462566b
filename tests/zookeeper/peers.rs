//! Services in other languages take the same locks. kazoo plays their part.

use oncegate_testing::{Upstream, eventually, post};

use crate::support::{Deployment, Fate, KazooClient, Kind, Link};

#[tokio::test]
async fn a_foreign_client_waits_until_the_answer_is_stored() {
    let upstream = Upstream::holding();
    let deployment = Deployment::to(upstream.address).await;
    let gateway = deployment.gateway().await;
    let key = post("k");
    let mut client = gateway.send(&key).await;
    upstream.received(1).await;
    let (mut foreign, mut reader) =
        (KazooClient::of(&deployment.ensemble), KazooClient::of(&deployment.ensemble));
    let intent = reader.get(&deployment.record("k")).await.unwrap();
    foreign.contend(&deployment.path("k")).await;
    eventually("the foreign node", async || deployment.locks(&mut reader).await.len() >= 2).await;
    assert!(foreign.is_waiting());
    upstream.go();

    foreign.acquired().await;
    let stored = reader.get(&deployment.record("k")).await.unwrap();
    assert_ne!(stored.data, intent.data, "the answer was stored when the lock was let go");
    assert_eq!(client.answer().await.status, 201);
    // A completed key is replayed even while another client has its lock.
    assert!(deployment.gateway().await.ask(&key).await.is_replay());
    foreign.release().await;
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_request_waits_for_the_lock_of_a_foreign_client() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let gateway = deployment.gateway().await;
    let key = post("k");
    let (mut foreign, mut reader) =
        (KazooClient::of(&deployment.ensemble), KazooClient::of(&deployment.ensemble));
    foreign.acquire(&deployment.path("k")).await;
    let mut client = gateway.send(&key).await;
    eventually("the gateway's node", async || deployment.locks(&mut reader).await.len() >= 2).await;
    assert!(reader.get(&deployment.record("k")).await.is_err(), "no intent before its turn");
    assert_eq!(upstream.count(), 0);
    foreign.release().await;

    assert_eq!(client.answer().await.status, 201);
    assert_eq!(upstream.count(), 1);
    assert_eq!(deployment.locks(&mut reader).await, <[String; 0]>::default());
}

#[tokio::test]
async fn foreign_clients_and_gateways_take_turns_in_the_order_of_their_nodes() {
    let upstream = Upstream::holding();
    let deployment = Deployment::to(upstream.address).await;
    let gateway = deployment.gateway().await;
    let key = post("k");
    let mut reader = KazooClient::of(&deployment.ensemble);
    let (mut first, mut last) =
        (KazooClient::of(&deployment.ensemble), KazooClient::of(&deployment.ensemble));
    first.acquire(&deployment.path("k")).await;
    let mut client = gateway.send(&key).await;
    eventually("the gateway's node", async || deployment.locks(&mut reader).await.len() >= 2).await;
    last.contend(&deployment.path("k")).await;
    eventually("the last node", async || deployment.locks(&mut reader).await.len() >= 3).await;
    first.release().await;
    upstream.received(1).await;
    assert!(last.is_waiting(), "the gateway came before it");
    upstream.go();

    last.acquired().await;
    assert_eq!(client.answer().await.status, 201);
    last.release().await;
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_foreign_lock_that_never_ends_is_waited_for_as_long_as_configured() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await.rules("in_progress: { wait: 300ms }");
    let gateway = deployment.gateway().await;
    let key = post("k");
    let mut foreign = KazooClient::of(&deployment.ensemble);
    foreign.acquire(&deployment.path("k")).await;

    let answer = gateway.ask(&key).await;

    assert_eq!((answer.status, answer.code()), (409, "in-progress".into()));
    assert_eq!(upstream.count(), 0);
    let mut reader = KazooClient::of(&deployment.ensemble);
    eventually("only the foreign lock", async || deployment.locks(&mut reader).await.len() <= 1)
        .await;
}

#[tokio::test]
async fn a_key_node_that_was_reaped_is_created_again() {
    let upstream = Upstream::always(oncegate_testing::answer("429 Slow Down", "", "later"));
    let deployment = Deployment::to(upstream.address).await;
    let gateway = deployment.gateway().await;
    let key = post("k");
    let mut peer = KazooClient::of(&deployment.ensemble);
    // A release leaves no key node. Gateways never delete a shard, but somebody else may.
    assert_eq!(gateway.ask(&key).await.status, 429);
    assert!(peer.get(&deployment.path("k")).await.is_err(), "the container is gone");
    let path = deployment.path("k");
    let shard = path.rsplit_once('/').unwrap().0;
    peer.delete(shard).await;

    assert_eq!(gateway.ask(&key).await.status, 429);
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn a_key_node_that_vanishes_before_a_waiter_can_queue_is_created_again() {
    let upstream = Upstream::scripted(|_| {
        let mut script = vec![oncegate_testing::Step::Wait];
        script.extend(oncegate_testing::answer("429 Slow Down", "", "later"));
        script
    });
    let deployment = Deployment::to(upstream.address).await;
    let link = Link::to(&deployment.ensemble).await;
    let (holder, other) = (deployment.gateway().await, deployment.gateway_via(&link).await);
    let mut first = holder.send(&post("k")).await;
    upstream.received(1).await;
    // The peer connects first, because the gateway soon repeats a held request.
    let mut peer = KazooClient::of(&deployment.ensemble);
    assert!(peer.get(&deployment.path("k")).await.is_ok(), "the container exists");
    link.next(Kind::Contend, Fate::RequestHeld);
    let mut second = other.send(&post("k")).await;
    link.holds().await;
    upstream.go();
    assert_eq!(first.answer().await.status, 429);
    assert!(peer.get(&deployment.path("k")).await.is_err(), "the container is gone");
    link.let_go();
    upstream.received(2).await;
    upstream.go();

    assert_eq!(second.answer().await.status, 429);
    assert_eq!(upstream.count(), 2);
    assert_eq!(deployment.key_nodes(&mut peer).await.len(), 0);
}
