//! A response in ZooKeeper is replayed while new keys can't begin.
//!
//! After many new keys in a row, a gateway tries to begin a key without reading it first. So each test
//! begins with such a row.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use oncegate_ledger::{
    LedgerError,
    suite::requests::{answer, begin, completed, executing, request},
};
use tokio::time::sleep;
use zookeeper_client::Error;

use crate::{
    Settings,
    memory::traps::{Mishap, Verb},
    record_store::{Pace, memory::Memory},
    session::MANY_STEPS,
    tests::{
        records::{BY_HAND, Gateway, begin_failed, start, with_store},
        rig::Rig,
    },
};

/// A key that is not in the row.
const NEW_KEY: u8 = 200;

/// Starts a gateway, and completes key 0 and many after it.
async fn after_many_new_keys(settings: Settings) -> Gateway {
    let gateway = start(settings).await;
    for key in 0..=MANY_STEPS {
        gateway.complete(u8::try_from(key).unwrap()).await;
    }
    gateway
}

async fn assert_replayed(gateway: &Gateway) {
    assert_eq!(completed(begin(&gateway.any, request(0)).await).response, answer("receipt"));
}

#[tokio::test(start_paused = true)]
async fn a_response_is_replayed_while_no_key_can_be_written() {
    let rig = Rig::start();
    let gateway = after_many_new_keys(rig.settings(0)).await;
    let failure = Mishap::Refuse(Error::ConnectionLoss);

    let _failing = rig.servers.trap_each(0, failure, |it| it.has(Verb::Create, "/record"));

    assert_replayed(&gateway).await;
}

#[tokio::test(start_paused = true)]
async fn a_response_is_replayed_while_the_heap_is_full() {
    let rig = Rig::start();
    let gateway = after_many_new_keys(rig.settings(0)).await;

    gateway.ledger.core.settings.key_rules.set_heap(Some(1));
    sleep(Duration::from_secs(30)).await;

    assert_replayed(&gateway).await;
    let error = begin_failed(&gateway, request(NEW_KEY)).await;
    assert!(matches!(error, LedgerError::Overloaded { .. }), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_response_is_replayed_while_the_record_store_is_down() {
    let (rig, store) = (Rig::start(), Arc::new(Memory::new()));
    let gateway = after_many_new_keys(with_store(rig.settings(0), &store, BY_HAND)).await;

    store.refuses_looks.store(true, Ordering::SeqCst);

    assert_replayed(&gateway).await;
    let error = begin_failed(&gateway, request(NEW_KEY)).await;
    assert!(matches!(error, LedgerError::Unavailable { .. }), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_response_is_replayed_while_the_record_store_hangs() {
    let (rig, store) = (Rig::start(), Arc::new(Memory::new()));
    let gateway = after_many_new_keys(with_store(rig.settings(0), &store, BY_HAND)).await;

    let _hanging = store.pause_next_look();

    assert_replayed(&gateway).await;
}

#[tokio::test(start_paused = true)]
async fn a_response_is_replayed_while_too_many_wait_for_the_record_store() {
    let (rig, store) = (Rig::start(), Arc::new(Memory::new()));
    let pace = Pace { max_waiting: 1, overlap: Duration::from_hours(1), ..BY_HAND };
    let mut gateway = after_many_new_keys(with_store(rig.settings(0), &store, pace)).await;
    // This response comes after the round, so the store has no copy of it.
    let hold = executing(&gateway.any, request(NEW_KEY - 1)).await;

    gateway.round().await;
    hold.commit(answer("paid")).await.unwrap();
    sleep(Duration::from_secs(1)).await;

    assert_eq!(completed(begin(&gateway.any, request(NEW_KEY - 1)).await).response, answer("paid"));
    let error = begin_failed(&gateway, request(NEW_KEY)).await;
    assert!(matches!(error, LedgerError::Overloaded { .. }), "{error}");
}
