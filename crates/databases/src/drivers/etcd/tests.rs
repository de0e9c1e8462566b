//! The driver with real members. `ONCEGATE_TEST_ETCD` lists the shared ones.

use std::{assert_matches, sync::Arc, time::Duration};

use bytes::Bytes;
use oncegate_core::domain::Secret;
use oncegate_ledger::{Password, Severity};
use oncegate_testing::certificates::Authority;
use tokio::{
    io::{self, AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::{mpsc, oneshot},
    time,
};
use uuid::Uuid;

use super::{
    Settings,
    known::Known,
    link::Link,
    lookout::{admit, watch},
    messages::{Operation, Txn},
};
use crate::{
    drivers::{
        own_servers::{
            OwnServers, assert_finds, assert_unusable, eventually, has, insert, shared_hosts,
            trusting, write,
        },
        targets::resolve,
    },
    store::{
        Applied, Batch, Change, Driver, Expect, MAX_CHANGES, MAX_PAGE, Range, Scan, Store,
        StoreError,
    },
};

async fn fresh() -> Arc<dyn Driver> {
    Arc::new(shared(format!("/{}", Uuid::new_v4())))
}

crate::drivers::suite::contract!(fresh);
crate::tests::ledger_contract!(fresh);

fn at(hosts: Vec<String>) -> Settings {
    let prefix = "/oncegate".to_owned();
    Settings {
        hosts,
        prefix,
        user: None,
        password: None,
        tls: None,
        name_check: oncegate_core::tls::NameCheck::Host,
        quota: 2 << 30,
        known: Known::default(),
    }
}

fn shared(prefix: String) -> Settings {
    Settings { prefix, ..at(shared_hosts("ONCEGATE_TEST_ETCD")) }
}

async fn own(count: u16, flags: &str) -> (OwnServers, Settings) {
    let servers = OwnServers::start("etcd", count, flags).await;
    let settings = at(servers.hosts());
    (servers, settings)
}

/// Pages through a range, and returns the names.
async fn names(store: &mut dyn Store, range: Range) -> Vec<Bytes> {
    let mut scan = Scan { range, limit: MAX_PAGE, with_values: false };
    let mut names = Vec::new();
    loop {
        let page = store.scan(&scan).await.unwrap();
        names.extend(page.iter().map(|(name, _)| name.clone()));
        let Some((name, row)) = page.get(MAX_PAGE - 1) else { return names };
        let next = Bytes::from([name, &[0][..]].concat());
        match &mut scan.range {
            Range::Names { from, .. } => *from = next,
            Range::Ranks { from, descending: false, .. } => *from = (row.rank, next),
            Range::Ranks { to, descending: true, .. } => *to = (row.rank, name.clone()),
        }
    }
}

fn all_ranges() -> [Range; 3] {
    let (from, to) = ((i64::MIN, Bytes::new()), (i64::MAX, Bytes::new()));
    [
        Range::Names { from: Bytes::new(), to: Bytes::from_static(b"\xff") },
        Range::Ranks { from: from.clone(), to: to.clone(), descending: false },
        Range::Ranks { from, to, descending: true },
    ]
}

#[tokio::test]
#[ignore = "needs etcd: run tests/run.sh"]
async fn pages_of_a_crowded_range_have_each_row_once_and_in_order() {
    let mut store = fresh().await.connect();
    // Half of the rows share a rank, so that some cuts fall between names.
    let rank = |n: i64| 1_700_000_000_000 + (n - 2000).max(0) * 7;
    let rows: Vec<_> = (0..4000).map(|n| insert(&format!("row {n:04}"), rank(n), 1)).collect();
    for changes in rows.chunks(MAX_CHANGES) {
        write(&mut *store, changes.to_vec(), true).await.unwrap();
    }
    let ascending: Vec<_> = rows.into_iter().map(|row| row.name).collect();
    // The second round starts with the cuts that the first has left.
    for range in [all_ranges(), all_ranges()].concat() {
        let mut found = names(&mut *store, range.clone()).await;
        if matches!(range, Range::Ranks { descending: true, .. }) {
            found.reverse();
        }
        assert!(found == ascending, "{range:?}");
    }
    let rows = store.read(&ascending[2000..][..2 * MAX_PAGE]).await.unwrap();
    let ranks: Vec<_> = rows.into_iter().map(|row| row.unwrap().rank).collect();
    assert_eq!(ranks, (2000..).map(rank).take(2 * MAX_PAGE).collect::<Vec<_>>());
}

#[tokio::test]
#[ignore = "needs etcd: run tests/run.sh"]
async fn a_ledger_does_not_see_one_whose_prefix_starts_with_its_own() {
    let base = Uuid::new_v4();
    let prefixes = ["", "/", "/n", "/r", "n"].map(|end| format!("/{base}{end}"));
    for prefix in &prefixes {
        let mut store = shared(prefix.clone()).connect();
        write(&mut *store, vec![insert(prefix, 1, 1)], true).await.unwrap();
    }
    for prefix in prefixes {
        let mut store = shared(prefix.clone()).connect();
        for range in all_ranges() {
            assert_eq!(names(&mut *store, range).await, [prefix.as_str()]);
        }
    }
}

#[tokio::test]
#[ignore = "needs etcd: run tests/run.sh"]
async fn a_guard_matches_its_exact_value_at_any_rank() {
    let mut store = fresh().await.connect();
    let server = store.status().await.unwrap().server;
    for (name, rank) in [("low", i64::MIN), ("high", i64::MAX)] {
        write(&mut *store, vec![insert(name, rank, 2)], true).await.unwrap();
        for value in ["v", "vu", "vv", "vw", "vvv", "vv\0"] {
            let guards = vec![(name.into(), Some(value.into()))];
            let batch = Batch { server: server.clone(), guards, ..Batch::default() };
            let applied = store.apply(&batch).await.unwrap();
            assert_eq!(matches!(applied, Applied::Yes(_)), value == "vv", "{name} {value:?}");
        }
    }
}

#[tokio::test]
#[ignore = "needs etcd: run tests/run.sh"]
async fn new_keys_stop_before_the_quota_and_return_after_a_compaction() {
    let (_servers, settings) = own(1, "--auto-compaction-retention 1s").await;
    let settings = Settings { quota: 500_000, ..settings };
    let mut store = settings.connect();
    write(&mut *store, vec![insert("large", 0, 450_000)], true).await.unwrap();
    // Without `status`, as on the connection of a session.
    let server = store.status().await.unwrap().server;
    let new_keys = Batch { server, has_new_keys: true, ..Batch::default() };
    eventually("it is full", async || store.apply(&new_keys).await == Err(StoreError::Full)).await;
    assert_eq!(write(&mut *store, vec![insert("key", 0, 1)], true).await, Err(StoreError::Full));
    assert!(!has(&mut *store, "key").await);
    assert_finds(&settings, Severity::Fail, "new keys are refused").await;

    let delete = Change { name: "large".into(), expect: Expect::Any { rank: 0 }, put: None };
    write(&mut *store, vec![delete], false).await.unwrap();
    let renewal = Change { expect: Expect::Any { rank: 0 }, ..insert("session", 0, 1) };
    let has_room = async || {
        write(&mut *store, vec![renewal.clone()], false).await.unwrap();
        store.apply(&new_keys).await.is_ok()
    };
    eventually("it has room", has_room).await;
    assert_finds(&settings, Severity::Ok, "old revisions have been removed").await;
}

#[tokio::test]
#[ignore = "needs etcd: run tests/run.sh"]
async fn the_alarm_of_an_exceeded_quota_stops_new_keys() {
    let (_servers, settings) = own(1, "--quota-backend-bytes 400000").await;
    let (mut other_program, _) = Link::open(&settings, settings.hosts[0].clone()).await.unwrap();
    let success = vec![Operation::put(b"/other".to_vec(), vec![0; 500_000])];
    let too_much = other_program.call(&Txn { success, ..Txn::default() }).await;
    assert_unusable(too_much, "etcdctl alarm disarm");

    let mut store = settings.connect();
    assert_eq!(write(&mut *store, vec![insert("key", 0, 1)], true).await, Err(StoreError::Full));
    assert_finds(&settings, Severity::Fail, "NOSPACE").await;
}

#[tokio::test]
#[ignore = "needs etcd: run tests/run.sh"]
async fn a_connection_moves_to_another_member_and_needs_a_majority() {
    let (servers, settings) = own(3, "").await;
    let mut store = settings.connect();
    write(&mut *store, vec![insert("before", 0, 1)], true).await.unwrap();
    let before = store.status().await.unwrap();

    servers.run("kill 1");
    let is_stored = async || write(&mut *store, vec![insert("after", 0, 1)], true).await.is_ok();
    eventually("another member takes writes", is_stored).await;
    assert_eq!(store.status().await.unwrap().server, before.server);
    assert!(has(&mut *store, "before").await);

    servers.run("kill 2");
    let has_no_leader =
        async || store.status().await.is_err_and(|it| it.to_string().contains("no leader"));
    eventually("the last member gives up", has_no_leader).await;
    let password = Some(Password::new(Secret::new(&b"sesame"[..])));
    let with_login = Settings { user: Some("oncegate".to_owned()), password, ..settings.clone() };
    let host = &settings.hosts[2];
    let member = Link::reach(&with_login, host.clone(), &[host.parse().unwrap()]).await.unwrap();
    let refusal = member.into_voter().await.unwrap_err().to_string();
    assert!(refusal.contains("no leader"), "a login doesn't wait for a leader: {refusal}");
    assert_matches!(store.read(&["before".into()]).await, Err(StoreError::Unavailable(_)));
    assert_finds(&settings, Severity::Fail, "start a majority").await;
}

#[tokio::test]
#[ignore = "needs etcd: run tests/run.sh"]
async fn a_restored_cluster_refuses_the_batches_for_the_old_one() {
    let (servers, settings) = own(1, "").await;
    let mut store = settings.connect();
    let server = store.status().await.unwrap().server;
    servers.run("backup");
    servers.run("restore");
    // The caller must learn that the cluster may be another.
    assert_matches!(store.status().await, Err(StoreError::Unavailable(_)));

    let late = Batch { server, changes: vec![insert("late", 0, 1)], ..Batch::default() };
    let refused = store.apply(&late).await.unwrap();
    assert_matches!(refused, Applied::Refused { server, .. } if server != late.server);
    assert!(!has(&mut *store, "late").await);
}

#[tokio::test]
#[ignore = "needs etcd: run tests/run.sh"]
async fn a_user_needs_only_its_prefix_and_logs_in_again_when_its_token_ends() {
    let (servers, settings) = own(1, "--bcrypt-cost 4").await;
    let with = |password: &str| Settings {
        user: Some("oncegate".to_owned()),
        password: Some(Password::new(Secret::new(password.as_bytes()))),
        ..settings.clone()
    };
    let mut store = with("sesame").connect();
    write(&mut *store, vec![insert("without authentication", 0, 1)], true).await.unwrap();
    for command in [
        "user add root:root",
        "user add oncegate:sesame",
        "role add oncegate",
        "role grant-permission oncegate --prefix=true readwrite /oncegate/",
        "user grant-role oncegate oncegate",
        "auth enable",
    ] {
        servers.run(&format!("cli 1 {command}"));
    }
    write(&mut *store, vec![insert("with the first token", 0, 1)], true).await.unwrap();
    // This ends all tokens.
    servers.run("cli 1 --user root:root auth disable");
    servers.run("cli 1 auth enable");
    write(&mut *store, vec![insert("with the second token", 0, 1)], true).await.unwrap();
    for range in all_ranges() {
        assert_eq!(names(&mut *store, range).await.len(), 3);
    }
    assert!(with("sesame").examine().await.iter().all(|it| it.severity != Severity::Fail));

    let row = ["row".into()];
    assert_unusable(with("barley").connect().read(&row).await, "ledger.etcd.user and password");
    assert_unusable(settings.connect().read(&row).await, "ledger.etcd.user and password");
    let elsewhere = Settings { prefix: "/other".to_owned(), ..with("sesame") };
    assert_unusable(elsewhere.connect().read(&row).await, "docs/stores/etcd.md");
}

/// Settings with a proxy that holds each login, until the test sends on its channel.
async fn with_held_logins() -> (Settings, mpsc::UnboundedReceiver<oneshot::Sender<()>>) {
    const PASSWORD: &[u8] = b"sesame";
    let direct = shared(format!("/{}", Uuid::new_v4()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let hosts = vec![listener.local_addr().unwrap().to_string()];
    let (member, (held, logins)) = (direct.hosts[0].clone(), mpsc::unbounded_channel());
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let (mut from, mut to) = client.into_split();
            let (mut replies, mut server) = TcpStream::connect(&member).await.unwrap().into_split();
            tokio::spawn(async move { io::copy(&mut replies, &mut to).await });
            let held = held.clone();
            tokio::spawn(async move {
                let mut buffer = vec![0; 4096];
                while let Ok(length @ 1..) = from.read(&mut buffer).await {
                    if buffer[..length].windows(PASSWORD.len()).any(|it| it == PASSWORD) {
                        let (release, released) = oneshot::channel();
                        held.send(release).ok()?;
                        released.await.ok()?;
                    }
                    server.write_all(&buffer[..length]).await.ok()?;
                }
                Some(())
            });
        }
    });
    let password = Some(Password::new(Secret::new(PASSWORD)));
    (Settings { hosts, user: Some("oncegate".to_owned()), password, ..direct }, logins)
}

/// Holds all logins for three calls, and then lets one of them through.
async fn connects_with_the_login(number: usize) {
    let (settings, mut logins) = with_held_logins().await;
    let mut store = settings.connect();
    eventually("two logins", async || store.status().await.is_err() && logins.len() == 2).await;
    store.status().await.unwrap_err();
    let mut held: Vec<_> = std::iter::from_fn(|| logins.try_recv().ok()).collect();
    assert_eq!(held.len(), 2, "each further login would keep the member busy");

    held.remove(number).send(()).unwrap();
    eventually("the login is used", async || store.status().await.is_ok()).await;
}

#[tokio::test]
#[ignore = "needs etcd: run tests/run.sh"]
async fn a_login_that_a_busy_member_answers_late_is_used() {
    connects_with_the_login(0).await;
}

#[tokio::test]
#[ignore = "needs etcd: run tests/run.sh"]
async fn a_second_login_replaces_a_lost_one() {
    connects_with_the_login(1).await;
}

#[tokio::test]
#[ignore = "needs etcd: run tests/run.sh"]
async fn tls_verifies_the_member_and_presents_the_certificate_of_the_gateway() {
    let authority = Authority::new();
    let flags =
        format!("--client-cert-auth --trusted-ca-file {}", authority.certificate().display());
    let (servers, settings) = own(1, &flags).await;
    let hosts = servers.serve_tls(&authority);
    let with = |tls| Settings { hosts: hosts.clone(), tls, ..settings.clone() }.connect();

    let mut store = with(Some(trusting(&authority, true)));
    write(&mut *store, vec![insert("row", 0, 500_000)], true).await.unwrap();
    let stranger = Authority::named("another authority");
    assert_unusable(with(Some(trusting(&stranger, true))).status().await, "no trusted authority");
    for (tls, remedy) in [(Some(trusting(&authority, false)), "private_key"), (None, "etcd.tls")] {
        let error = with(tls).status().await.unwrap_err().to_string();
        assert!(error.contains(remedy), "{error}");
    }
}

/// Behind a balancer, each survey can reach the stray, while the link in use leads to the cluster.
#[tokio::test]
#[ignore = "needs etcd: run tests/run.sh"]
async fn a_link_in_use_shows_that_the_only_member_in_a_survey_is_a_stray() {
    let (_server, stray) = own(1, "").await;
    let cluster = shared(String::new());
    let stray = Settings { known: cluster.known.clone(), ..stray };
    let open = async |settings: &Settings| {
        let host = &settings.hosts[0];
        let (link, _) = Link::open(settings, host.clone()).await?;
        admit(settings, &resolve(host).await?[0], link).await
    };
    let _in_use = open(&cluster).await.unwrap();
    let is_known = async || open(&stray).await.unwrap_err().to_string().contains("has left");
    tokio::select! {
        () = watch(&stray) => unreachable!(),
        () = eventually("a known stray", is_known) => {}
    }
}

#[tokio::test]
#[ignore = "needs etcd: run tests/run.sh"]
async fn a_freeze_during_the_first_survey_does_not_admit_a_stray() {
    let (_server, stray) = own(1, "").await;
    let cluster = shared(String::new());
    // A connection to this host shows that the survey has begun.
    let bell = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let hosts = [stray.hosts, vec![bell.local_addr().unwrap().to_string()], cluster.hosts];
    let settings = at(hosts.concat());
    let host = &settings.hosts[0];
    let (link, _) = Link::open(&settings, host.clone()).await.unwrap();
    let target = resolve(host).await.unwrap().remove(0);
    let freeze = async move {
        bell.accept().await.unwrap();
        time::pause();
        time::advance(Duration::from_secs(10)).await;
        time::resume();
    };
    let (admitted, ()) = tokio::join!(admit(&settings, &target, link), freeze);
    assert!(admitted.is_err(), "the stray is used");
}
