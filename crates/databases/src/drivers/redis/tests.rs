//! The driver with real servers. `ONCEGATE_TEST_REDIS` lists the shared ones.

use std::{assert_matches, sync::Arc};

use bytes::Bytes;
use oncegate_core::domain::Secret;
use oncegate_ledger::{Password, Severity};
use oncegate_testing::certificates::Authority;
use uuid::Uuid;

use super::{Durability, Settings, info::Info, link::Link};
use crate::{
    drivers::own_servers::{
        OwnServers, assert_finds, assert_unusable, eventually, has, insert, shared_hosts, trusting,
        write,
    },
    drivers::suite::replicas::{self, Writer},
    drivers::targets::resolve,
    store::{Applied, Batch, Driver, Range, Scan, Standby, StoreError},
};

async fn fresh() -> Arc<dyn Driver> {
    let prefix = Uuid::new_v4().to_string();
    Arc::new(Settings { prefix, ..at(shared_hosts("ONCEGATE_TEST_REDIS")) })
}

crate::drivers::suite::contract!(fresh);
crate::tests::ledger_contract!(fresh);

fn at(hosts: Vec<String>) -> Settings {
    Settings {
        hosts,
        prefix: "oncegate".to_owned(),
        database: 0,
        user: None,
        password: None,
        tls: None,
        name_check: oncegate_core::tls::NameCheck::Host,
        min_replicas: 0,
        durability: Durability::Fsync,
    }
}

async fn own(count: u16) -> (OwnServers, Settings) {
    let servers = OwnServers::start("redis", count, "").await;
    let settings = at(servers.hosts());
    (servers, settings)
}

fn last_by_rank(limit: usize) -> Scan {
    let (from, to) = ((i64::MIN, Bytes::new()), (i64::MAX, Bytes::new()));
    Scan { range: Range::Ranks { from, to, descending: true }, limit, with_values: true }
}

/// The rights that the documentation tells people to give.
fn documented_rights() -> &'static str {
    let page = include_str!("../../../../../docs/stores/choose-a-store.md");
    page.lines().find_map(|line| line.strip_prefix("ACL SETUSER oncegate on >PASSWORD ")).unwrap()
}

#[tokio::test]
#[ignore = "needs Redis: run tests/run.sh"]
async fn an_eviction_stops_batches_and_scans_until_the_repair() {
    let (servers, settings) = own(1).await;
    let mut store = settings.connect();
    // More rows than one page of the repair.
    for batch in 0..8 {
        let changes = (batch * 64..(batch + 1) * 64).map(|n| insert(&format!("row {n}"), n, 100));
        write(&mut *store, changes.collect(), true).await.unwrap();
    }
    let before = store.scan(&last_by_rank(128)).await.unwrap();

    for (key, left) in [("ranks", &before[..]), ("names", &before[..]), ("rows", &[][..])] {
        servers.run(&format!("cli 1 DEL oncegate:{key}"));
        let refused = write(&mut *store, vec![insert("new", 0, 1)], false).await;
        assert!(matches!(refused, Err(StoreError::Damaged(_))), "{key}: {refused:?}");
        assert_matches!(store.scan(&last_by_rank(1)).await, Err(StoreError::Damaged(_)));

        settings.repair().await.unwrap();
        assert_eq!(store.scan(&last_by_rank(128)).await.unwrap(), left, "{key}");
        assert!(!has(&mut *store, "new").await);
    }
    write(&mut *store, vec![insert("new", 0, 1)], true).await.unwrap();
}

#[tokio::test]
#[ignore = "needs Redis: run tests/run.sh"]
async fn a_full_server_refuses_only_new_keys() {
    let (servers, settings) = own(1).await;
    servers.run("cli 1 CONFIG SET maxmemory 1");
    let mut store = settings.connect();
    assert_eq!(write(&mut *store, vec![insert("key", 0, 1)], true).await, Err(StoreError::Full));
    write(&mut *store, vec![insert("answer", 0, 100_000)], false).await.unwrap();

    assert!(!has(&mut *store, "key").await);
    assert_eq!(store.scan(&last_by_rank(9)).await.unwrap()[0].0, "answer");
    assert_eq!(store.status().await.unwrap().capacity, Some(1));
    assert_finds(&settings, Severity::Fail, "raise `maxmemory`").await;
}

#[tokio::test]
#[ignore = "needs Redis: run tests/run.sh"]
async fn a_restart_keeps_the_rows_and_the_lineage_but_not_the_server_id() {
    let (servers, settings) = own(1).await;
    let mut store = settings.connect();
    write(&mut *store, vec![insert("before", 0, 1)], true).await.unwrap();
    let before = store.status().await.unwrap();

    servers.run("kill 1");
    servers.run("restart 1");
    // The caller must learn that the server may be another.
    assert_matches!(store.status().await, Err(StoreError::Unavailable(_)));
    let after = store.status().await.unwrap();
    assert_eq!(after.lineage, before.lineage);
    // The server has also forgotten the script.
    let late = Batch { server: before.server, ..Batch::default() };
    let refused = Applied::Refused { server: after.server, guards: Vec::new() };
    assert_eq!(store.apply(&late).await.unwrap(), refused);
    assert!(has(&mut *store, "before").await);
}

#[tokio::test]
#[ignore = "needs Redis: run tests/run.sh"]
async fn a_connection_follows_a_failover_to_a_new_id_and_lineage() {
    let (servers, settings) = own(2).await;
    let settings = Settings { min_replicas: 1, ..settings };
    let (mut store, mut reader) = (settings.connect(), settings.connect());
    let confirmed = async || write(&mut *store, vec![insert("row", 0, 1)], true).await.is_ok();
    eventually("the replica confirms", confirmed).await;
    let before = reader.status().await.unwrap();

    servers.run("promote 2");
    assert_finds(&settings, Severity::Fail, "several servers take writes").await;
    servers.run("follow 1 2");
    // A former primary serves no stale row.
    assert_matches!(reader.read(&["row".into()]).await, Err(StoreError::Unavailable(_)));
    let after = reader.status().await.unwrap();
    assert_eq!(after.address, settings.hosts[1]);
    assert_ne!(after.server, before.server);
    assert_ne!(after.lineage, before.lineage);
    assert!(has(&mut *reader, "row").await);
}

#[tokio::test]
#[ignore = "needs Redis: run tests/run.sh"]
async fn an_old_primary_that_restarts_from_a_snapshot_does_not_look_promoted() {
    let (servers, settings) = own(2).await;
    let status = async |server: usize| {
        let hosts = settings.hosts[server..=server].to_vec();
        Settings { hosts, ..settings.clone() }.connect().status().await.unwrap()
    };
    write(&mut *settings.connect(), vec![insert("row", 0, 1)], true).await.unwrap();
    servers.run("replicated 2");
    let before = status(0).await;
    for command in ["CONFIG SET appendonly no", "CONFIG REWRITE", "SAVE"] {
        servers.run(&format!("cli 1 {command}"));
    }

    servers.run("kill 1");
    servers.run("promote 2");
    servers.run("restart 1");

    assert!(settings.is_promoted(&status(1).await, &before));
    assert_eq!(status(0).await.promoted_from, None);
}

#[tokio::test]
#[ignore = "needs Redis: run tests/run.sh"]
async fn a_batch_that_too_few_replicas_confirm_is_a_lost_reply() {
    let (servers, settings) = own(2).await;
    servers.run("replicated 2");
    assert_finds(&settings, Severity::Warn, "a failover can lose the keys").await;
    let settings = Settings { min_replicas: 1, ..settings };
    let mut store = settings.connect();

    servers.run("pause 2");
    let lost = write(&mut *store, vec![insert("row", 0, 1)], true).await;
    assert!(
        matches!(&lost, Err(StoreError::Unavailable(text)) if text.contains("0 of 1 replicas")),
        "{lost:?}"
    );
    servers.run("resume 2");
    let confirmed = async || write(&mut *store, Vec::new(), false).await.is_ok();
    eventually("the replica confirms", confirmed).await;
    assert!(has(&mut *store, "row").await);
}

#[tokio::test]
#[ignore = "needs Redis: run tests/run.sh"]
async fn writes_count_as_received_only_while_a_replica_has_them_and_none_is_promoted() {
    let (servers, settings) = own(3).await;
    let only_primary = Settings { hosts: settings.hosts[..1].to_vec(), ..settings.clone() };
    servers.run("pause 2");
    servers.run("pause 3");
    let mut blind = Writer::new(&only_primary).await;
    blind.assert_behind("no standby has received").await;
    servers.run("resume 2");
    blind.until_received().await;
    servers.run("resume 3");

    // As during `SENTINEL FAILOVER`, the third server still follows the old primary.
    servers.run("promote 2");
    let mut writer = Writer::new(&settings).await;
    servers.run("replicated 3");
    writer.assert_behind("also takes writes").await;
    servers.run("kill 3");
    let is_unknown = async || matches!(blind.standby().await, Ok(Standby::Unknown(_)));
    eventually("the primary misses its replicas", is_unknown).await;
    servers.run("follow 1 2");
    // The second call reaches the new primary.
    for _ in 0..2 {
        assert_matches!(writer.standby().await, Err(StoreError::Unavailable(_)));
    }
}

#[tokio::test]
#[ignore = "needs Redis: run tests/run.sh"]
async fn one_name_for_both_servers_hides_no_second_primary() {
    let (servers, settings) = own(2).await;
    let settings = Settings { hosts: replicas::one_name(&settings.hosts), ..settings };
    let promote = || {
        servers.run("replicated 2");
        servers.run("promote 2");
    };
    replicas::the_promoted_one_is_chosen(Arc::new(settings), promote).await;
}

#[tokio::test]
#[ignore = "needs Redis: run tests/run.sh"]
async fn a_cluster_with_one_shard_gets_the_advice_to_use_sentinel() {
    let (servers, settings) = own(1).await;
    servers.run("cluster");
    let settings = Settings { prefix: "{oncegate}".to_owned(), ..settings };
    assert_finds(&settings, Severity::Warn, "never fails over by itself").await;
}

#[tokio::test]
#[ignore = "needs Redis: run tests/run.sh"]
async fn each_unsafe_setting_is_named_with_its_remedy() {
    let (servers, settings) = own(1).await;
    let unchecked = Settings { durability: Durability::Unchecked, ..settings.clone() };
    let mut store = settings.connect();
    let safe = store.status().await.unwrap();
    assert_eq!(safe.unsafe_settings, [""; 0]);
    assert_ne!(unchecked.connect().status().await.unwrap().lineage, safe.lineage);

    servers.run("cli 1 CONFIG SET appendonly no appendfsync no no-appendfsync-on-rewrite yes");
    servers.run("cli 1 CONFIG SET maxmemory-policy allkeys-lru");
    let status = store.status().await.unwrap();
    let remedies: Vec<_> = status.unsafe_settings.iter().map(|it| it.split('`').nth(3)).collect();
    let right = [
        "appendonly yes",
        "appendfsync always",
        "no-appendfsync-on-rewrite no",
        "maxmemory-policy noeviction",
    ];
    assert_eq!(remedies, right.map(Some));
    assert_ne!(status.lineage, safe.lineage);

    servers.run("cli 1 ACL SETUSER default -config");
    assert!(store.status().await.unwrap().unsafe_settings[0].contains("durability: unchecked"));
    assert_eq!(unchecked.connect().status().await.unwrap().unsafe_settings, [""; 0]);
}

#[tokio::test]
#[ignore = "needs Redis: run tests/run.sh"]
async fn the_documented_rights_suffice_and_a_missing_one_damages_nothing() {
    let (servers, settings) = own(1).await;
    servers.run(&format!("cli 1 ACL SETUSER oncegate on >sesame {}", documented_rights()));
    let with = |password: &str| Settings {
        user: Some("oncegate".to_owned()),
        password: Some(Password::new(Secret::new(password.as_bytes()))),
        ..settings.clone()
    };
    let wrong = with("barley").connect().status().await;
    assert!(!format!("{wrong:?}").contains("barley"));
    assert_unusable(wrong, "ledger.redis.user and password");

    let mut store = with("sesame").connect();
    write(&mut *store, vec![insert("row", 0, 1)], true).await.unwrap();
    assert_eq!(store.status().await.unwrap().unsafe_settings, [""; 0]);
    assert_eq!(Writer::new(&with("sesame")).await.standby().await, Ok(Standby::Absent));
    servers.run("cli 1 DEL oncegate:names");
    with("sesame").repair().await.unwrap();

    servers.run("cli 1 ACL SETUSER oncegate -zadd");
    assert_unusable(
        write(&mut *store, vec![insert("new", 0, 1)], true).await,
        "docs/stores/choose-a-store.md",
    );
    assert_eq!(store.scan(&last_by_rank(9)).await.unwrap().len(), 2);

    servers.run("cli 1 CONFIG SET requirepass sesame");
    assert_unusable(settings.connect().status().await, "ledger.redis.user and password");
    Settings { user: None, ..with("sesame") }.connect().status().await.unwrap();
}

#[tokio::test]
#[ignore = "needs Redis: run tests/run.sh"]
async fn tls_verifies_the_server_and_presents_the_certificate_of_the_gateway() {
    let (servers, settings) = own(1).await;
    let authority = Authority::new();
    let hosts = servers.serve_tls(&authority);
    let ca = authority.certificate();
    servers
        .run(&format!("cli 1 CONFIG SET tls-auth-clients yes tls-ca-cert-file {}", ca.display()));
    let with = |tls| Settings { hosts: hosts.clone(), tls, ..settings.clone() }.connect();

    let mut store = with(Some(trusting(&authority, true)));
    write(&mut *store, vec![insert("row", 0, 500_000)], true).await.unwrap();
    let stranger = Authority::named("another authority");
    assert_unusable(with(Some(trusting(&stranger, true))).status().await, "no trusted authority");
    for (tls, remedy) in [(Some(trusting(&authority, false)), "private_key"), (None, "redis.tls")] {
        let error = with(tls).status().await.unwrap_err().to_string();
        assert!(error.contains(remedy), "{error}");
    }
}

#[test]
fn a_sentinel_and_an_old_release_are_refused() {
    for (text, remedy) in [
        ("redis_version:7.2.4\r\nserver_mode:sentinel\r\n", "the primary and its replicas"),
        ("redis_version:7.0.15\r\nredis_mode:sentinel\r\n", "the primary and its replicas"),
        ("redis_version:6.2.14\r\nredis_mode:standalone\r\n", "Redis 7 or later"),
    ] {
        assert_unusable(Info::new(text.to_owned()).check_supported("redis:6379"), remedy);
    }
    Info::new("redis_version:10.0.0\r\n".to_owned()).check_supported("redis:6379").unwrap();
}

#[tokio::test]
#[ignore = "needs Redis: run tests/run.sh"]
async fn a_server_whose_scripts_may_not_run_info_is_named_as_such() {
    // No setting of Redis forbids it only there, so the script calls a command that scripts never may.
    let script = redis::Script::new(
        &include_str!("apply.lua").replace("'INFO', 'server', 'replication'", "'SAVE'"),
    );
    let settings = at(shared_hosts("ONCEGATE_TEST_REDIS"));
    let target = resolve(&settings.hosts[0]).await.unwrap().remove(0);
    let mut link = Link::open(&settings, target).await.unwrap();

    assert_unusable(link.invoke::<()>(&script.prepare_invoke()).await, "scripts may not run INFO");
}

#[tokio::test]
#[ignore = "needs Redis: run tests/run.sh"]
async fn each_database_has_its_own_rows() {
    let first =
        Settings { prefix: Uuid::new_v4().to_string(), ..at(shared_hosts("ONCEGATE_TEST_REDIS")) };
    let (other, missing) =
        (Settings { database: 3, ..first.clone() }, Settings { database: 999, ..first.clone() });

    write(&mut *other.connect(), vec![insert("row", 0, 1)], true).await.unwrap();

    assert!(has(&mut *other.connect(), "row").await && !has(&mut *first.connect(), "row").await);
    assert_unusable(missing.connect().status().await, "correct the database");
}
