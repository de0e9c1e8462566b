//! The node `moved`, which says what the record store must have.

use std::{sync::Arc, time::Duration};

use oncegate_ledger::{
    DecideError, Ledger as _, Operator as _,
    suite::{
        Harness as _,
        operator::OperatorHarness as _,
        requests::{answer, begin, completed, executing, owner, request},
    },
};
use tokio::{
    join,
    time::{sleep, timeout},
};
use zookeeper_client::CreateMode;

use super::{
    harness::{EnsembleHarness, new_root, open, settings, with_records},
    records::{BY_HAND, PATIENCE, begin_failed, start},
};
use crate::{
    OpenError, RecordsError, Settings, ZooKeeper, leave_store, record_store::memory::Memory,
};

/// Only `moved` names the mark that a server of the store must have.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn nothing_runs_after_somebody_deleted_moved_until_it_is_repaired() {
    let (root, store) = (new_root(), Arc::new(Memory::new()));
    let settings = with_records(&root, &store, BY_HAND);
    let mut gateway = start(Settings { timeout: PATIENCE, ..settings.clone() }).await;
    gateway.complete(1).await;
    gateway.round().await;
    let (session, moved) = (gateway.session(), gateway.ledger.core.layout.moved());
    let content = session.client.get(&moved).await.unwrap().unwrap().data;

    session.client.delete(&moved).await.unwrap();
    begin_failed(&gateway, request(2)).await;
    // It creates the node again.
    let another = start(settings).await;
    // A server that lags behind.
    store.show(0);
    let error = begin_failed(&gateway, request(1)).await;
    assert!(error.to_string().contains("deleted"), "{error}");
    store.show(usize::MAX);

    let version = session.client.get(&moved).await.unwrap().unwrap().stat.version;
    session.client.replace(&moved, &content, version).await.unwrap();
    completed(begin(&gateway.any, request(1)).await);
    owner(begin(&gateway.any, request(2)).await).release().await.unwrap();
    another.ledger.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn a_store_is_left_once_all_its_answers_have_expired() {
    let (root, store) = (new_root(), Arc::new(Memory::new()));
    let settings = with_records(&root, &store, BY_HAND);
    let mut gateway = start(settings.clone()).await;
    gateway.complete(1).await;
    gateway.round().await;
    let refused = leave_store(&settings).await;
    assert!(matches!(refused, Err(RecordsError::InUse)), "{refused:?}");

    store.lose_after(0);
    leave_store(&settings).await.unwrap();
    open(&root).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn a_gateway_does_not_start_if_it_cannot_read_what_has_moved() {
    let root = new_root();
    let before = open(&root).await;
    let session = before.core.sessions.any().expect("a session");
    let moved = before.core.layout.moved();
    session.client.create(&moved, b"from the future", CreateMode::Persistent).await.unwrap();
    let refused = timeout(Duration::from_secs(20), ZooKeeper::open(settings(&root))).await.unwrap();
    let refused = refused.expect_err("records may have moved");
    assert!(matches!(*refused, OpenError::RecordsMoved), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn a_response_is_erased_although_its_record_leaves_meanwhile() {
    let (root, store) = (new_root(), Arc::new(Memory::new()));
    let settings = with_records(&root, &store, BY_HAND);
    let (gateway, mut other) = (start(settings.clone()).await, start(settings).await);
    other.complete(1).await;
    let paused = store.pause_next_erasure();

    let (erased, ()) = join!(gateway.ledger.erase(request(1).key), async {
        let release = paused.await.unwrap();
        other.round().await;
        drop(release);
    });

    erased.unwrap();
    assert!(completed(begin(&gateway.any, request(1)).await).response.is_erased());
}

#[tokio::test(start_paused = true)]
async fn a_decision_is_refused_as_too_late_although_the_answer_leaves_while_it_waits() {
    let harness = EnsembleHarness::<true, true>::start().await;
    let hold = executing(&harness.ledger(), request(1)).await;
    let harness = harness.crash().await;
    let (operator, key) = (harness.operator(), request(1).key);

    let (first, second) = join!(operator.resolve(key, hold.token(), answer("by hand")), async {
        // Each decision first waits for the lease of the killed gateway, which takes a little longer.
        sleep(Duration::from_secs(8)).await;
        operator.release(key, hold.token()).await
    });

    assert!(matches!(second, Err(DecideError::Completed)), "{second:?}");
    assert_eq!(completed(begin(&harness.ledger(), request(1)).await), first.unwrap());
}
