//! Completed records leave ZooKeeper, and no request runs again because of that.

use std::{assert_matches, sync::Arc, time::Duration};

use oncegate_core::domain::{KeyId, StoredBody, StoredResponse};
use oncegate_ledger::{
    Begin, Begun, Ended, Ledger, LedgerError, Operator, Query, Watch, WatchedRequest,
    suite::requests::{COMPLETED, answer, begin, completed, executing, other, owner, request},
};

use super::harness::{new_root, open, settings, with_records};
use crate::{
    OpenError, RecordsError, Settings, ZooKeeper, accept_loss,
    record_store::{Pace, memory::Memory},
    records::{Records, moved::MovedNode, mover::Mover},
    session::Session,
    sweep,
};

/// The test moves the records itself.
pub(super) const BY_HAND: Pace = Pace {
    interval: Duration::from_hours(24),
    overlap: Duration::ZERO,
    max_waiting: 1_000,
    moves: true,
};

/// For tests that wait for a refusal. Requests that succeed must fit into it on a busy machine.
pub(super) const PATIENCE: Duration = Duration::from_secs(3);

/// A gateway with a record store, and the mover that it would run.
pub(super) struct Gateway {
    pub(super) ledger: Arc<ZooKeeper>,
    pub(super) any: Arc<dyn Ledger>,
    mover: Mover,
}

/// Lets a gateway with these `settings` move its records to `store`.
pub(super) fn with_store(settings: Settings, store: &Arc<Memory>, pace: Pace) -> Settings {
    Settings { records: Some((Arc::clone(store) as _, pace)), ..settings }
}

pub(super) async fn start(settings: Settings) -> Gateway {
    let ledger = Arc::new(ZooKeeper::open(settings).await.expect("the ensemble gives a session"));
    ledger.core.sessions.all_open().await;
    Gateway { any: Arc::clone(&ledger) as _, ledger, mover: Mover::default() }
}

impl Gateway {
    pub(super) fn session(&self) -> Arc<Session> {
        self.ledger.core.sessions.any().expect("a session")
    }

    fn records(&self) -> &Records {
        self.ledger.core.records.as_ref().expect("a record store")
    }

    /// Copies all completed records, and deletes them from ZooKeeper.
    pub(super) async fn round(&mut self) {
        let session = self.session();
        let records = self.ledger.core.records.as_ref().expect("a record store");
        self.mover.round(&self.ledger.core, records, &session).await.expect("a round");
    }

    /// Copies the records that have no copy.
    pub(super) async fn copy(&mut self) {
        let session = self.session();
        let records = self.ledger.core.records.as_ref().expect("a record store");
        self.mover.copy(&self.ledger.core, records, &session).await.expect("the store works");
    }

    /// Deletes copied records from ZooKeeper.
    pub(super) async fn leave(&mut self) {
        let session = self.session();
        let records = self.ledger.core.records.as_ref().expect("a record store");
        self.mover.leave(records, &session).await.expect("the store works");
    }

    /// Whether ZooKeeper has a record of this key.
    pub(super) async fn has_record(&self, key: u8) -> bool {
        let path = self.ledger.core.layout.key(&request(key).key).record;
        self.session().client.exists(&path).await.unwrap().is_some()
    }

    async fn moved(&self) -> MovedNode {
        self.records().refresh(&self.session()).await.expect("the node exists")
    }

    pub(super) async fn complete(&self, key: u8) {
        executing(&self.any, request(key)).await.commit(answer("receipt")).await.unwrap();
    }
}

pub(super) async fn begin_failed(gateway: &Gateway, request: Begin) -> LedgerError {
    gateway.any.begin(request).await.expect_err("the request does not run")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn an_answer_that_left_zookeeper_is_replayed_until_its_retention_ends() {
    let store = Arc::new(Memory::new());
    let mut gateway = start(with_records(&new_root(), &store, BY_HAND)).await;
    gateway.complete(1).await;
    gateway.round().await;
    assert!(!gateway.has_record(1).await);
    let node = gateway.ledger.core.layout.key(&request(1).key).node;
    assert!(gateway.session().client.exists(&node).await.unwrap().is_none(), "its node is gone");

    let record = completed(begin(&gateway.any, request(1)).await);
    assert_eq!(record.response, answer("receipt"));
    assert_matches!(begin(&gateway.any, other(1)).await, Begun::FingerprintMismatch(..));

    tokio::time::sleep(Duration::from_millis(2)).await;
    gateway.ledger.core.time().pass(COMPLETED + Duration::from_secs(1));
    owner(begin(&gateway.any, request(1)).await).release().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn copies_that_a_failover_lost_are_made_again() {
    let store = Arc::new(Memory::new());
    let mut gateway = start(with_records(&new_root(), &store, BY_HAND)).await;
    gateway.complete(1).await;
    gateway.copy().await;
    store.lose_after(0);
    gateway.leave().await;
    assert!(gateway.has_record(1).await, "only ZooKeeper has the answer");
    gateway.round().await;
    assert!(!gateway.has_record(1).await);
    completed(begin(&gateway.any, request(1)).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn nothing_runs_while_the_store_lacks_answers_that_had_left() {
    let (root, store) = (new_root(), Arc::new(Memory::new()));
    let settings = Settings { timeout: PATIENCE, ..with_records(&root, &store, BY_HAND) };
    let mut gateway = start(settings.clone()).await;
    gateway.complete(1).await;
    gateway.round().await;
    gateway.complete(2).await;
    let refused = accept_loss(&settings, "test").await;
    assert!(matches!(refused, Err(RecordsError::NothingLost)), "{refused:?}");

    store.lose_after(0);
    for _ in 0..3 {
        // Another batch must not hide the loss.
        gateway.round().await;
        for key in [1, 3] {
            let error = begin_failed(&gateway, request(key)).await;
            assert!(error.to_string().contains("OncegateRecordsLost"), "{error}");
        }
        completed(begin(&gateway.any, request(2)).await);
    }

    accept_loss(&settings, "the backup is lost, too").await.unwrap();
    owner(begin(&gateway.any, request(3)).await).release().await.unwrap();
    gateway.round().await;
    completed(begin(&gateway.any, request(2)).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn nothing_leaves_while_a_gateway_does_not_use_the_store() {
    let (root, store) = (new_root(), Arc::new(Memory::new()));
    let mut gateway = start(with_records(&root, &store, BY_HAND)).await;
    let without = open(&root).await;
    gateway.complete(1).await;
    for _ in 0..3 {
        gateway.round().await;
    }
    assert!(gateway.has_record(1).await);
    let any: Arc<dyn Ledger> = Arc::clone(&without) as _;
    completed(begin(&any, request(1)).await);

    without.close().await;
    gateway.round().await;
    assert!(!gateway.has_record(1).await);
    let refused = ZooKeeper::open(settings(&root)).await.expect_err("it would run keys again");
    assert!(matches!(*refused, OpenError::RecordsMoved), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn new_keys_are_refused_when_too_many_answers_wait() {
    let store = Arc::new(Memory::new());
    let pace = Pace { max_waiting: 1, ..BY_HAND };
    let mut gateway = start(with_records(&new_root(), &store, pace)).await;
    store.refuses_writes.store(true, std::sync::atomic::Ordering::SeqCst);
    let held = executing(&gateway.any, request(3)).await;
    gateway.complete(1).await;
    gateway.complete(2).await;
    let (session, core) = (gateway.session(), Arc::clone(&gateway.ledger.core));
    let records = core.records.as_ref().unwrap();
    gateway.mover.round(&core, records, &session).await.expect_err("the store takes no writes");

    let error = begin_failed(&gateway, request(4)).await;
    assert!(matches!(error, LedgerError::Overloaded { .. }), "{error}");
    // Nor do requests that are only watched take any room.
    let Begin { key, fingerprint, origin, retention, .. } = request(5);
    let watched = WatchedRequest { key, fingerprint, origin, retention: retention.completed };
    gateway.ledger.remember(watched, None).await.expect_err("there is no room");
    held.commit(answer("receipt")).await.unwrap();
    for key in 1..=3 {
        completed(begin(&gateway.any, request(key)).await);
    }
    store.refuses_writes.store(false, std::sync::atomic::Ordering::SeqCst);
    for _ in 0..3 {
        gateway.round().await;
    }
    owner(begin(&gateway.any, request(4)).await).release().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn new_keys_run_while_answers_wait_for_a_gateway_without_the_store() {
    let (root, store) = (new_root(), Arc::new(Memory::new()));
    let _before = start(settings(&root)).await;
    let mut gateway = start(with_records(&root, &store, Pace { max_waiting: 1, ..BY_HAND })).await;
    gateway.complete(1).await;
    gateway.complete(2).await;
    gateway.round().await;
    assert_eq!(gateway.moved().await.moved.waiting, 2);
    gateway.complete(3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn without_the_store_only_keys_that_zookeeper_knows_are_answered() {
    let store = Arc::new(Memory::new());
    let settings = with_records(&new_root(), &store, BY_HAND);
    let gateway = start(Settings { timeout: PATIENCE, ..settings }).await;
    let held = executing(&gateway.any, request(2)).await;
    gateway.complete(1).await;
    store.refuses_looks.store(true, std::sync::atomic::Ordering::SeqCst);

    held.commit(answer("receipt")).await.unwrap();
    completed(begin(&gateway.any, request(1)).await);
    completed(begin(&gateway.any, request(2)).await);
    let error = begin_failed(&gateway, request(3)).await;
    assert!(error.to_string().contains("record store"), "{error}");
    store.refuses_looks.store(false, std::sync::atomic::Ordering::SeqCst);
    owner(begin(&gateway.any, request(3)).await).release().await.unwrap();
}

/// A mover that was paused must not delete the next life of a key.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn a_large_answer_is_replayed_byte_for_byte() {
    let (root, store) = (new_root(), Arc::new(Memory::new()));
    let mut gateway = start(with_records(&root, &store, BY_HAND)).await;
    // The first record that leaves proves that every gateway uses the store.
    gateway.complete(9).await;
    gateway.round().await;
    let large = |length: usize| {
        let body = (0..length).map(|at| u8::try_from(at % 251).unwrap()).collect::<Vec<_>>();
        StoredResponse { body: StoredBody::Kept(body.into()), ..answer("") }
    };
    let commit = async |key, answer| {
        let ended = executing(&gateway.any, request(key)).await.commit(answer).await.unwrap();
        let Ended::Completed(record) = ended else { panic!("{ended:?}") };
        record
    };
    assert_eq!(commit(1, large(5 << 20)).await.response, large(5 << 20));
    store.refuses_writes.store(true, std::sync::atomic::Ordering::SeqCst);
    assert_eq!(commit(2, large(100 << 10)).await.response, large(100 << 10));
    assert!(commit(3, large(5 << 20)).await.response.is_tombstone());
    store.refuses_writes.store(false, std::sync::atomic::Ordering::SeqCst);

    let retry = async |key| completed(begin(&gateway.any, request(key)).await).response.clone();
    assert_eq!(retry(1).await, large(5 << 20));
    assert_eq!(retry(2).await, large(100 << 10));
    assert!(retry(3).await.is_tombstone());
    gateway.round().await;
    assert!(!gateway.has_record(1).await);
    assert_eq!(completed(begin(&gateway.any, request(1)).await).response, large(5 << 20));
    store.lose_bodies();
    assert!(completed(begin(&gateway.any, request(1)).await).response.is_tombstone());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn an_expired_answer_changes_moved_when_it_goes() {
    let store = Arc::new(Memory::new());
    let mut gateway = start(with_records(&new_root(), &store, BY_HAND)).await;
    gateway.complete(1).await;
    gateway.complete(2).await;
    gateway.copy().await;
    tokio::time::sleep(Duration::from_millis(2)).await;
    gateway.ledger.core.time().pass(COMPLETED + Duration::from_mins(6));

    let version = gateway.moved().await.version;
    executing(&gateway.any, request(1)).await.commit(answer("second life")).await.unwrap();
    assert_eq!(gateway.moved().await.version, version + 1, "a request began in its place");
    let seen = sweep::pass(&gateway.ledger.core, &gateway.session()).await.unwrap();
    assert_eq!(seen.deleted, 1);
    assert_eq!(gateway.moved().await.version, version + 2, "the sweeper deleted it");

    // The copies are of the former life.
    gateway.leave().await;
    assert!(gateway.has_record(1).await);
    let record = completed(begin(&gateway.any, request(1)).await);
    assert_eq!(record.response, answer("second life"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn operators_see_keys_that_left_and_cannot_decide_about_them() {
    let store = Arc::new(Memory::new());
    let mut gateway = start(with_records(&new_root(), &store, BY_HAND)).await;
    for key in 1..=3 {
        gateway.complete(key).await;
    }
    gateway.round().await;
    gateway.complete(4).await;

    let entry = gateway.ledger.show(request(1).key).await.unwrap().expect("it is completed");
    assert_eq!(entry.state, oncegate_ledger::KeyState::Completed);
    let (first, last) = KeyId::range("0101").unwrap();
    assert_eq!(gateway.ledger.between(first, last).await.unwrap(), [request(1).key]);
    let refused = gateway.ledger.release(request(1).key, entry.token).await;
    assert!(matches!(refused, Err(oncegate_ledger::DecideError::Completed)), "{refused:?}");
    let (mut listed, mut after) = (Vec::new(), None);
    loop {
        let query = Query { limit: 1, after: after.take(), ..Query::default() };
        let page = gateway.ledger.list(query).await.unwrap();
        listed.extend(page.entries.into_iter().map(|entry| entry.key));
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    assert_eq!(listed, (1..=4).map(|key| request(key).key).collect::<Vec<_>>());
}
