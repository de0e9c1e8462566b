//! What can lose a write, and what keeps one from being stored.

use std::assert_matches;

use oncegate_core::domain::Clock;
use oncegate_ledger::postgres::servers::{Finally, control, until};

use super::database::Database;
use crate::{
    drivers::suite::{Client, bytes, delete, noise, put},
    store::{Applied, Batch, Change, ChangeResult, Driver, Expect, StoreError},
};

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn a_commit_is_busy_while_it_waits_for_a_standby_and_a_lost_reply_if_that_is_cancelled() {
    let database = Database::alone().await;
    // The function must override both.
    let alter = format!("ALTER DATABASE {} SET", database.name());
    database.sql(&format!("{alter} synchronous_commit = off; {alter} client_min_messages = error"));
    let (mut writer, mut reader) = (Client::new(&database).await, Client::new(&database).await);
    writer.insert("a", 0, "value").await;
    let reset =
        Finally("1", "ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()");
    database.sql("ALTER SYSTEM SET synchronous_standby_names = gone; SELECT pg_reload_conf()");

    let mut result = Ok(Vec::new());
    // Writes succeed until the server has applied the setting.
    let write = until("a write fails", async || {
        result = writer.try_apply(vec![put("a", Expect::Any { rank: 0 }, 0, "value")]).await;
        result.is_err()
    });
    let cancel = async {
        let waiting = "FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = 'oncegate'";
        database.until(&format!("SELECT count(*) = 1 {waiting}")).await;
        let guards = vec![(bytes("a"), Some(bytes("value")))];
        let batch = Batch { guards, ..reader.batch(vec![Change::read(bytes("a"))]) };
        assert_matches!(reader.store.apply(&batch).await, Ok(Applied::Refused { .. }));
        database.sql(&format!("SELECT pg_cancel_backend(pid) {waiting}"));
    };
    tokio::join!(write, cancel);
    let Err(StoreError::Unavailable(text)) = result else { panic!("{result:?}") };
    assert!(text.contains("canceling wait for synchronous replication"), "{text}");
    drop(reset);
    writer.insert("b", 0, "value").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn a_batch_never_waits_for_an_open_transaction() {
    let database = Database::prepared().await;
    let mut client = Client::new(&database).await;
    let (other, _task) = database.administrator().await;
    let open = "BEGIN; SELECT oncegate_ledger.apply(oncegate_ledger.server_id(), '{}', '{}', \
        '{written,read}', '{0,-1}', '{0,0}', '{value,NULL}')";
    other.batch_execute(open).await.unwrap();

    let insert = |name| put(name, Expect::Absent, 0, "value");
    let outcomes =
        client.try_apply(["written", "free", "read"].map(insert).to_vec()).await.unwrap();
    assert!(
        matches!(outcomes[..], [ChangeResult::Busy, ChangeResult::Done(_), ChangeResult::Busy]),
        "{outcomes:?}"
    );
    let reads = ["written", "read"].map(|name| Change::read(bytes(name))).to_vec();
    assert_eq!(
        client.try_apply(reads).await.unwrap(),
        [ChangeResult::Busy, ChangeResult::Found(None)]
    );
    let guards = vec![(bytes("written"), None)];
    let batch = Batch { guards, ..client.batch(vec![insert("written"), insert("late")]) };
    let refused = Applied::Refused { server: client.server.clone(), guards: vec![None] };
    assert_eq!(client.store.apply(&batch).await, Ok(refused));
    assert_eq!(client.row("late").await, None);
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn a_broken_connection_fails_one_call_and_then_opens_again() {
    let database = Database::prepared().await;
    let mut client = Client::new(&database).await;
    let row = client.insert("a", 0, "value").await;
    database.sql(
        "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity \
         WHERE datname = current_database() AND usename = 'oncegate'",
    );
    // This round trip lets the connection's task see the end.
    database.connect().status().await.unwrap();
    let first = client.store.status().await;
    assert!(matches!(first, Err(StoreError::Unavailable(_))), "{first:?}");
    assert_eq!(client.row("a").await, Some(row));
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn a_restart_keeps_the_lineage_and_a_restored_dump_does_not() {
    let database = Database::alone().await;
    let status = async || database.connect().status().await.unwrap();
    let row = Client::new(&database).await.insert("a", 0, "value").await;
    let first = status().await;
    assert!(first.lineage.is_some());
    let (clock, now) = (first.clock.unwrap(), Clock::system().wall());
    assert!(clock.since(now).max(now.since(clock)).as_secs() < 3600, "{clock} at {now}");

    control(&["restart", "1"]);
    let restarted = status().await;
    assert_ne!(restarted.server, first.server);
    assert_eq!(restarted.lineage, first.lineage);

    control(&["backup", database.name()]);
    control(&["restore", database.name()]);
    let restored = status().await;
    assert_ne!(restored.server, restarted.server);
    assert_ne!(restored.lineage, first.lineage);
    let mut client = Client::new(&database).await;
    let next = client.write(put("a", Expect::of(Some(&row)), 0, "next")).await.unwrap();
    assert!(next.version > row.version);
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn settings_that_lose_writes_are_reported() {
    let database = Database::alone().await;
    let mut store = database.connect();
    let mut count = async || store.status().await.unwrap().unsafe_settings.len();
    let _reset = Finally("1", "ALTER SYSTEM RESET fsync; SELECT pg_reload_conf()");
    database.sql("ALTER SYSTEM SET fsync = off; SELECT pg_reload_conf()");
    until("fsync is reported", async || count().await == 1).await;
    database.sql("ALTER TABLE oncegate_ledger.entry SET UNLOGGED");
    assert_eq!(count().await, 2);

    database.sql(&format!("ALTER DATABASE {} SET neon.timeline_id = 'branch'", database.name()));
    let neon = database.connect().status().await.unwrap();
    assert!(matches!(&neon.unsafe_settings[..], [only] if only.contains("SET LOGGED")), "{neon:?}");
    assert!(neon.lineage.unwrap().ends_with("/branch"));
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn a_table_that_cannot_grow_refuses_new_keys_and_allows_deletes() {
    let database = Database::prepared().await;
    let mut client = Client::new(&database).await;
    let first = client.insert("first", 0, "value").await;
    control(&["fill", database.name()]);
    let mut refused = None;
    for number in 0..30 {
        let small = put([number, 0], Expect::Absent, 0, "value");
        let large = put([number, 1], Expect::Absent, 0, noise(100_000));
        if let Err(error) = client.try_apply(vec![small, large]).await {
            refused = Some((error, client.row([number, 0]).await));
            break;
        }
    }
    assert_eq!(refused, Some((StoreError::Full, None)));
    client.write(delete("first", Expect::of(Some(&first)))).await;
}
