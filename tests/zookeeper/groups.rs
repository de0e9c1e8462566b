//! Steps of many keys in one transaction, and what happens to them if it fails.

use std::net::SocketAddr;

use oncegate_testing::{Answer, Upstream, ask, eventually, post, soon};
use tokio::task::JoinSet;

use crate::{
    costs::received_from,
    support::{Deployment, Fate, Kind, Link},
};

const KEYS: usize = 30;

/// Sends a request with each key at the same time.
fn together(gateway: SocketAddr, keys: impl Iterator<Item = String>) -> JoinSet<(String, Answer)> {
    keys.map(|key| async move {
        let answer = ask(gateway, &post(&key)).await;
        (key, answer)
    })
    .collect()
}

/// Another gateway takes a key between the read and the transaction that begins 30 other keys, too.
#[tokio::test]
async fn a_key_that_is_taken_does_not_hold_up_those_that_begin_in_the_same_transaction() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let link = Link::to(&deployment.ensemble).await;
    let (behind, beside) = (deployment.gateway_via(&link).await, deployment.gateway().await);
    link.next(Kind::Begin, Fate::ReplyHeld);
    let mut first = behind.send(&post("first")).await;
    link.holds().await;
    let received = received_from(&deployment.ensemble, &behind).await;
    let keys = (0..KEYS).map(|number| format!("k-{number}"));
    let answers = together(behind.address, keys.chain(["hot".to_owned()]));
    let all_read = received + i64::try_from(KEYS).unwrap() + 1;
    eventually("every key to be read", async || {
        received_from(&deployment.ensemble, &behind).await >= all_read
    })
    .await;
    assert!(!beside.ask(&post("hot")).await.is_replay());
    let begun = link.passed(Kind::Begin);
    link.let_go();

    let answers = soon("all answers", answers.join_all()).await;

    assert_eq!(first.answer().await.status, 201);
    for (key, answer) in answers {
        assert_eq!((answer.status, answer.is_replay()), (201, key == "hot"), "{key}: {answer:?}");
        assert_eq!(upstream.executions(&key), 1, "{key}");
    }
    let transactions = link.passed(Kind::Begin) - begun;
    assert!(transactions < KEYS / 2, "{transactions} transactions to begin {KEYS} keys");
}

#[tokio::test]
async fn when_a_transaction_of_many_keys_is_in_doubt_each_key_runs_once() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let beside = deployment.gateway().await;
    for kind in [Kind::Begin, Kind::Commit] {
        for fate in [Fate::RequestLost, Fate::ReplyLost] {
            let link = Link::to(&deployment.ensemble).await;
            let behind = deployment.gateway_via(&link).await;
            // The first transaction may have only one key.
            for _ in 0..3 {
                link.next(kind, fate);
            }
            let connections = link.connections();
            let keys = (0..KEYS).map(|number| format!("{kind:?}-{fate:?}-{number}"));
            let answers = together(behind.address, keys).join_all();

            for (key, answer) in soon("all answers", answers).await {
                assert_eq!((answer.status, answer.is_replay()), (201, false), "{key}: {answer:?}");
                assert!(beside.ask(&post(&key)).await.is_replay(), "{key}");
                assert_eq!(upstream.executions(&key), 1, "{key}");
            }
            assert!(link.connections() > connections, "no {kind:?} was lost");
        }
    }
}
