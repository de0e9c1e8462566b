//! Responses leave ZooKeeper for the record store while requests look for them.

use std::{assert_matches, sync::Arc, time::Duration};

use oncegate_ledger::{
    Begun, Candidates, LedgerError, Side,
    suite::requests::{answer, begin, completed, other, request},
};
use tokio::time::sleep;

use crate::{
    memory::Fault,
    record_store::memory::Memory,
    tests::{
        records::{BY_HAND, start, with_store},
        rig::{Rig, paths},
    },
};

/// The request must notice that the response came and went after it asked the store.
#[tokio::test(start_paused = true)]
async fn a_request_that_was_paused_while_its_answer_left_gets_the_answer() {
    let (rig, store) = (Rig::start(), Arc::new(Memory::new()));
    let paused = start(with_store(rig.settings(0), &store, BY_HAND)).await;
    let mut other = start(with_store(rig.settings(1), &store, BY_HAND)).await;
    let looks = store.looks();
    let release = store.pause_next_look();
    let ledger = Arc::clone(&paused.any);
    let retry = tokio::spawn(async move { begin(&ledger, request(1)).await });
    store.answered(looks + 1).await;

    other.complete(1).await;
    other.round().await;
    assert!(rig.servers.node(&paths(1).node).is_none());
    drop(release);

    completed(retry.await.unwrap());
}

/// A large backlog leaves in many transactions, which follow each other faster than a request can try again.
#[tokio::test(start_paused = true)]
async fn a_new_key_runs_once_although_a_record_leaves_during_each_of_its_looks() {
    // With 2, the request's own key runs elsewhere, and leaves during its second look.
    for key in [2, 100] {
        let (rig, store) = (Rig::start(), Arc::new(Memory::new()));
        let gateway = start(with_store(rig.settings(0), &store, BY_HAND)).await;
        let mut other = start(with_store(rig.settings(1), &store, BY_HAND)).await;
        let (mut looks, mut paused) = (store.looks(), store.pause_next_look());
        let ledger = Arc::clone(&gateway.any);
        let mut beginning = tokio::spawn(async move { begin(&ledger, request(key)).await });
        let mut leaving = 1..=3;

        let begun = loop {
            tokio::select! {
                biased;
                begun = &mut beginning => break begun.unwrap(),
                () = store.answered(looks + 1) => {}
            }
            other.complete(leaving.next().expect("three looks are enough")).await;
            other.round().await;
            looks = store.looks();
            drop(std::mem::replace(&mut paused, store.pause_next_look()));
        };

        drop(paused);
        assert_eq!(matches!(begun, Begun::Owner(_)), key == 100, "{begun:?}");
        assert_eq!(matches!(begun, Begun::Completed(_)), key != 100, "{begun:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn answers_that_left_are_replayed_without_a_session() {
    let (rig, store) = (Rig::start(), Arc::new(Memory::new()));
    let mut gateway = start(with_store(rig.settings(0), &store, BY_HAND)).await;
    gateway.complete(1).await;
    gateway.round().await;

    rig.servers.cause(Fault::CutOff { host: 0 });
    sleep(Duration::from_secs(20)).await;

    let ledger = &gateway.any;
    assert!(ledger.health().is_err());
    for (current, previous, expected) in
        [(1, None, Side::Current), (1, Some(2), Side::Current), (2, Some(1), Side::Previous)]
    {
        let (current, previous) = (request(current), previous.map(request));
        let ids = Candidates { current, previous, rule_names: None };
        let (side, begun) = ledger.begin_either(ids).await.unwrap();
        assert_eq!((side, &completed(begun).response), (expected, &answer("receipt")));
    }
    assert_matches!(begin(ledger, other(1)).await, Begun::FingerprintMismatch(..));
    let new_key = ledger.begin(request(2)).await;
    assert!(matches!(new_key, Err(LedgerError::Unavailable { .. })), "{new_key:?}");
}
