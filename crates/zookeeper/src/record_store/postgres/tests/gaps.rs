//! Servers that have the marks, but not all records.

use oncegate_ledger::{Finding, Severity};
use uuid::Uuid;

use super::{DAY, Database, Turn, key, now, record, schema};
use crate::record_store::{Postgres, Question, Range, RecordStore, StoreError};

const ADD_DAYS: &str =
    "SELECT oncegate.add_day(current_date + day) FROM generate_series(-1, 7) day";

/// Copies a record that expires in this many days, and returns its mark.
async fn copy(store: &Postgres, number: u8, days: u32) -> Uuid {
    let mark = Uuid::new_v4();
    store.copy(&[record(number, days * DAY, b"answer")], mark).await.unwrap();
    mark
}

async fn doctor(store: &Postgres, mark: Uuid) -> Finding {
    store.examine(Question { now: now(), mark: Some(mark), gateways: 1 }).await.remove(0)
}

/// Moves `source` to a new database by logical replication, while record 2 opens a new day. Returns
/// the last mark too, whose own record is in an old day.
async fn replicate(source: &Database, via_root: bool) -> (Database, Uuid) {
    let (store, name) = (source.store(&[1]), &source.name);
    copy(&store, 1, 1).await;
    let target = Database::empty(Turn::OfAnother);
    target.sql(&format!("{} DELETE FROM oncegate.store; {ADD_DAYS}", schema(0).unwrap()));
    // Within one server, the slot must exist before the subscription.
    source.sql(&format!(
        "CREATE PUBLICATION move FOR ALL TABLES WITH (publish_via_partition_root = {via_root}); \
         SELECT pg_create_logical_replication_slot('{name}', 'pgoutput')"
    ));
    target.sql(&format!(
        "CREATE SUBSCRIPTION {name} CONNECTION 'postgresql://postgres@{}/{name}' \
         PUBLICATION move WITH (create_slot = false)",
        source.hosts[0]
    ));
    target.until("SELECT bool_and(srsubstate IN ('s', 'r')) FROM pg_subscription_rel").await;
    copy(&store, 2, 5).await;
    let mark = copy(&store, 3, 1).await;
    target.until(&format!("SELECT count(*) = 1 FROM oncegate.mark WHERE tag = '{mark}'")).await;
    target.sql(&format!("DROP SUBSCRIPTION {name}"));
    (target, mark)
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn a_day_that_logical_replication_skipped_is_a_loss_until_it_is_accepted() {
    let source = Database::shared().await;
    let (target, mark) = replicate(&source, false).await;
    let store = target.store(&[1]);
    assert_eq!(store.look(key(2), now(), Some(mark)).await, Err(StoreError::Behind));
    assert!(store.look(key(1), now(), Some(mark)).await.unwrap().is_some());
    let all = Range { from: key(1), to: key(255), now: now(), limit: 9, mark: Some(mark) };
    assert_eq!(store.list(all).await, Err(StoreError::Behind));
    let (before, after) = (doctor(&source.store(&[1]), mark).await, doctor(&store, mark).await);
    assert_eq!((before.severity, after.severity), (Severity::Warn, Severity::Fail));
    assert!(before.detail.contains("publish_via_partition_root"), "{before:?}");
    assert!(after.detail.contains("lacks records in record_2"), "{after:?}");

    let later = copy(&store, 4, 5).await;
    assert_eq!(store.has([later, mark]).await, Ok([false, false]));

    let accepted = Uuid::new_v4();
    store.copy(&[], accepted).await.unwrap();
    assert_eq!(store.look(key(2), now(), Some(accepted)).await, Ok(None));
    assert_eq!(doctor(&store, accepted).await.severity, Severity::Ok);
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn replication_by_the_partition_root_brings_every_record() {
    let source = Database::shared().await;
    let (target, mark) = replicate(&source, true).await;
    for store in [source.store(&[1]), target.store(&[1])] {
        assert!(store.look(key(2), now(), Some(mark)).await.unwrap().is_some());
        assert_eq!(store.look(key(9), now(), Some(mark)).await, Ok(None));
        assert_eq!(doctor(&store, mark).await.severity, Severity::Ok);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn later_copies_never_hide_that_a_day_lacks_its_first_or_last_commit() {
    let database = Database::shared().await;
    let (store, first) = (database.store(&[1]), record(0, DAY, b"answer"));
    let copy = async |number| {
        let (mark, mut record) = (Uuid::new_v4(), first.clone());
        record.key = key(number);
        store.copy(&[record], mark).await.unwrap();
        mark
    };
    for lost in [0, 3] {
        database.sql("TRUNCATE oncegate.record, oncegate.mark");
        let marks = [copy(0).await, copy(1).await, copy(2).await, copy(3).await];
        assert_eq!(store.look(key(9), now(), Some(marks[3])).await, Ok(None));
        let witnesses = database.sql("SELECT count(*) FROM oncegate.mark WHERE at > now()");
        assert_eq!(witnesses.trim(), "2");
        database.sql(&format!(
            "DELETE FROM oncegate.record WHERE xmin = \
             (SELECT xmin FROM oncegate.mark WHERE tag = '{}')",
            marks[lost]
        ));
        let later = copy(4).await;
        assert_eq!(store.look(key(9), now(), Some(later)).await, Err(StoreError::Behind));
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn a_day_that_has_expired_is_no_loss() {
    let database = Database::shared().await;
    let (store, mark) = (database.store(&[1]), Uuid::new_v4());
    let mut old = record(1, DAY, b"answer");
    old.expires_at = oncegate_core::domain::Timestamp::from_millis(0).after(DAY);
    store.copy(&[old], mark).await.unwrap();
    assert_eq!(database.sql("SELECT oncegate.drop_day(now())").trim(), "record_19700102");
    assert_eq!(store.look(key(1), now(), Some(mark)).await, Ok(None));
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn a_record_that_never_expires_has_a_partition_and_is_no_loss() {
    let database = Database::shared().await;
    let (store, mark) = (database.store(&[1]), Uuid::new_v4());
    let mut lasting = record(1, DAY, b"redirect");
    lasting.expires_at = oncegate_core::domain::Timestamp::from_millis(u64::MAX);
    store.copy(&[lasting], mark).await.unwrap();
    store.drop_before(now(), Some(mark)).await.unwrap();
    assert!(store.look(key(1), now(), Some(mark)).await.unwrap().is_some());
    assert_eq!(store.look(key(2), now(), Some(mark)).await, Ok(None));
}
