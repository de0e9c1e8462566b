//! Erasures, as other gateways see them.

use std::{assert_matches, time::Duration};

use oncegate_ledger::{
    Ended, Operator,
    suite::requests::{answer, executing, request},
};
use tokio::{task::JoinSet, time::sleep};

use super::{
    harness::{SECOND, World},
    memory::Fault,
};

#[tokio::test(start_paused = true)]
async fn each_erasure_changes_the_generation_of_an_idle_gateway_and_ends_none_of_its_holds() {
    let world = World::new().await;
    let (one, other) = tokio::join!(world.gateway(), world.gateway());
    executing(&one.ledger, request(1)).await.commit(answer("personal")).await.unwrap();
    let hold = executing(&other.ledger, request(2)).await;

    for _ in 0..2 {
        let generation = other.ledger.generation();
        one.shared.erase(request(1).key).await.unwrap();
        sleep(2 * SECOND).await;
        assert_ne!(other.ledger.generation(), generation);
    }

    assert!(hold.gate().is_leased());
    assert_matches!(hold.commit(answer("paid")).await, Ok(Ended::Completed(_)));
}

#[tokio::test(start_paused = true)]
async fn a_commit_whose_reply_is_lost_has_succeeded_if_it_finds_its_tombstone() {
    let world = World::new().await;
    let (one, other) = tokio::join!(world.gateway(), world.gateway());
    let hold = executing(&one.ledger, request(1)).await;
    one.link.plan().faults = vec![Some(Fault::SlowReply(Duration::from_secs(30))); 2];

    let (ended, erased) = tokio::join!(hold.commit(answer("personal")), async {
        sleep(SECOND / 2).await;
        other.shared.erase(request(1).key).await
    });

    erased.unwrap();
    assert!(matches!(&ended, Ok(Ended::Completed(it)) if it.response.is_erased()), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn many_erasures_at_once_fail_no_payment() {
    let world = World::new().await;
    let (one, other) = tokio::join!(world.gateway(), world.gateway());
    let mut erasures = JoinSet::new();
    for key in 0..100 {
        executing(&one.ledger, request(key)).await.commit(answer("personal")).await.unwrap();
    }

    for key in 0..100 {
        let ledger = std::sync::Arc::clone(&one.shared);
        erasures.spawn(async move { ledger.erase(request(key).key).await.unwrap() });
    }
    for key in 100..200 {
        executing(&other.ledger, request(key)).await.commit(answer("paid")).await.unwrap();
    }

    assert_eq!(erasures.join_all().await.len(), 100);
}
