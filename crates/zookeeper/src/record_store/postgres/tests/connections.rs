//! Host names that move, poolers, and connections that time out.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use oncegate_core::domain::AttemptId;
use oncegate_ledger::postgres::{
    Address, config,
    servers::{Finally, Pooler, control, until},
};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
};
use tokio_postgres::NoTls;
use uuid::Uuid;

use super::{
    super::connection::{MAX_AGE, MAX_AGE_IF_FAILING},
    DAY, Database, key, now, record,
};
use crate::record_store::{RecordStore, StoreError};

/// Stands for a host name: new connections go to its current server, and old ones stay.
async fn name_for(server: &str) -> (String, watch::Sender<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let name = listener.local_addr().unwrap().to_string();
    let (switch, server) = watch::channel(server.to_owned());
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let server = server.borrow().clone();
            let mut server = TcpStream::connect(server).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });
    (name, switch)
}

async fn skip(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

/// A query that is true if this many backends of the gateway meet the condition.
fn backends(count: usize, condition: &str) -> String {
    format!(
        "SELECT count(*) = {count} FROM pg_stat_activity \
         WHERE datname = current_database() AND usename = 'oncegate' AND {condition}"
    )
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn readers_follow_a_name_away_from_a_server_that_is_behind() {
    let database = Database::alone().await;
    let (name, switch) = name_for(&database.hosts[1]).await;
    let (store, mark) = (database.store_at(vec![name]), Uuid::new_v4());
    control(&["sql", "2", "SELECT pg_wal_replay_pause()"]);
    let _resume = Finally("2", "SELECT pg_wal_replay_resume()");
    database.store(&[1]).copy(&[record(1, DAY, b"answer")], mark).await.unwrap();
    let look = || store.look(key(2), now(), Some(mark));
    assert_eq!([look().await, look().await], [Err(StoreError::Behind), Err(StoreError::Behind)]);

    switch.send_replace(database.hosts[0].clone());
    skip(MAX_AGE_IF_FAILING).await;
    until("both connections move", async || [look().await, look().await] == [Ok(None), Ok(None)])
        .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn old_connections_are_replaced_and_no_look_fails() {
    let database = Database::shared().await;
    let (name, switch) = name_for(&database.hosts[0]).await;
    let store = database.store_at(vec![name]);
    assert_eq!(store.look(key(1), now(), None).await, Ok(None));
    switch.send_replace(database.hosts[1].clone());
    skip(MAX_AGE).await;
    until("the old connection ends", async || {
        assert_eq!(store.look(key(1), now(), None).await, Ok(None));
        database.sql(&backends(0, "true")).trim() == "t"
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn the_writer_finds_the_primary_among_several_addresses() {
    let database = Database::shared().await;
    let store = database.store(&[2]);
    let mut config = config(&store.settings.login, &database.hosts[1], Address::Primary).unwrap();
    let (host, port) = database.hosts[0].split_once(':').unwrap();
    let _open = config.host(host).port(port.parse().unwrap()).connect(NoTls).await.unwrap();
    assert_eq!(database.sql(&backends(1, "true")).trim(), "t");
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn a_connection_that_times_out_while_it_opens_leaves_no_backend() {
    // An open transaction would delay the replication slots of other tests.
    let database = Database::alone().await;
    let store = database.store(&[1]);
    let mut owner = (*store.settings).clone();
    owner.login.user = "postgres".to_owned();
    let (owner, _task) = owner.connect(&database.hosts[0], Address::First).await.unwrap();
    owner.batch_execute("BEGIN; LOCK TABLE oncegate.store").await.unwrap();
    let (looked, ()) = tokio::join!(store.look(key(1), now(), None), async {
        database.until(&backends(1, "wait_event_type = 'Lock'")).await;
        skip(store.settings.timeout).await;
    });
    looked.unwrap_err();
    database.until(&backends(0, "true")).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn writes_that_wait_for_a_missing_standby_leave_one_backend() {
    let database = Database::alone().await;
    let (store, first) = (database.store(&[1]), [record(1, DAY, b"answer")]);
    store.copy(&first, Uuid::new_v4()).await.unwrap();
    let _reset =
        Finally("1", "ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()");
    database.sql("ALTER SYSTEM SET synchronous_standby_names = gone; SELECT pg_reload_conf()");
    let put = || store.put_body(AttemptId::random(), first[0].expires_at, Bytes::new());
    let (stuck, queued) =
        (backends(1, "wait_event = 'SyncRep'"), backends(1, "wait_event = 'advisory'"));
    // Writes succeed until the server has applied the setting.
    tokio::select! {
        () = until("a write waits", async || { drop(put().await); false }) => {}
        () = database.until(&stuck) => store.writer.close(),
    }
    let copy = || store.copy(&first, Uuid::new_v4());
    tokio::select! {
        () = until("a copy waits", async || copy().await.is_ok()) => panic!("no standby has it"),
        () = database.until(&queued) => store.writer.close(),
    }
    database.until(&backends(1, "true")).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: run tests/run.sh"]
async fn looks_work_through_a_pooler_that_loses_prepared_statements() {
    let database = Database::shared().await;
    let pooler = Pooler::start(-1);
    let mut store = database.store_at(vec![pooler.address.clone()]);
    Arc::make_mut(&mut store.settings).timeout = Duration::from_mins(2);
    let store = Arc::new(store);
    let mark = Uuid::new_v4();
    store.copy(&[record(1, DAY, b"answer")], mark).await.unwrap();
    let mut looks = JoinSet::new();
    for number in 0..16 {
        let store = Arc::clone(&store);
        looks.spawn(async move {
            let found = store.look(key(number), now(), Some(mark)).await.unwrap();
            assert_eq!(found.is_some(), number == 1);
        });
    }
    looks.join_all().await;
    assert_eq!(store.body(AttemptId::random()).await, Ok(None));
}
