//! The findings of `oncegate doctor` in healthy and in broken ensembles.

use std::{
    net::SocketAddr,
    process::{Output, Stdio},
    time::Duration,
};

use oncegate_testing::{Home, Refusing, Upstream, eventually, post, run, soon};
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};

use crate::support::{Deployment, Ensemble, Fate, KazooClient, Kind, Link, SlowLink, Which, word};

/// A report: its exit code and its lines.
pub(crate) struct Report {
    pub(crate) code: Option<i32>,
    text: String,
}

/// Runs `oncegate doctor` with this configuration, with a time limit.
pub(crate) async fn examine(text: &str) -> Report {
    let home = Home::new();
    std::fs::write(home.file(), text).unwrap();
    let ended = run(&["doctor", "--config", home.file().to_str().unwrap()]).await;
    let text = String::from_utf8(ended.stdout).unwrap();
    Report { code: ended.status.code(), text }
}

// === impl Report ===

impl Report {
    /// The line about `subject`, with single spaces.
    #[track_caller]
    pub(crate) fn line(&self, subject: &str) -> String {
        let mut lines = self.text.lines().filter(|line| line[6..].starts_with(subject));
        let line = lines.next().unwrap_or_else(|| panic!("{subject}: {}", self.text));
        line.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    #[track_caller]
    pub(crate) fn says(&self, subject: &str, grade: &str, words: &[&str]) {
        let line = self.line(subject);
        let all = line.starts_with(grade) && words.iter().all(|word| line.contains(word));
        assert!(all, "{grade} {words:?}: {}", self.text);
    }
}

#[tokio::test]
async fn a_replaced_secret_is_found_in_a_small_ledger_on_distant_servers() {
    const SECRET: &str = "answer_secrets: ['b2xkIHNlY3JldCBvZiB0aGlydHktdHdvIGJ5dGVzISE=']";
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await.top(SECRET);
    let gateway = deployment.gateway().await;
    let last_shards = format!("{}/f", deployment.root);
    let mut keys = (0..1000).map(|number| format!("k{number}"));
    let key = keys.find(|key| deployment.path(key).starts_with(&last_shards)).unwrap();
    assert_eq!(gateway.ask(&post(&key)).await.status, 201);
    let link = SlowLink::to(&deployment.ensemble).await;
    link.delay(Duration::from_millis(15));

    let report =
        examine(&deployment.plan().at(link.servers()).text().replace("b2xk", "bmV3")).await;

    report.says("answer_secrets", "FAIL", &["lacks the secret of 1 of 1"]);
}

#[tokio::test]
async fn every_server_the_session_and_the_lease_that_follows_are_named() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let report = examine(&deployment.plan().text()).await;
    assert_eq!(report.code, Some(0), "{}", report.text);
    let servers = deployment.ensemble.servers();
    let lines: Vec<_> =
        servers.iter().map(|server| report.line(&format!("server {server}"))).collect();
    let modes = |mode| lines.iter().filter(|line| line.contains(mode)).count();
    assert_eq!((modes("leader"), modes("follower")), (1, 2), "{}", report.text);
    assert!(lines.iter().all(|line| line.contains("version 3.")), "{}", report.text);
    report.says("ensemble", "ok", &["3 servers vote", "a quorum is 2", "3 of 3"]);
    report.says("session", "ok", &["timeout 30s", "lease at least 25.75s"]);
    report.says("ticks", "", &["tickTime 500ms"]);
    report.says("agreement", "ok", &["all servers"]);
    for operation in ["create", "getChildren", "exists"] {
        let subject = format!("round trip {operation}");
        report.says(&subject, "", &["p50", "p99", "100 requests"]);
    }
    report.says("clock", "ok", &[]);
    report.says("quota", "ok", &["no limit"]);
    report.says("packets", "ok", &["1000000 bytes"]);
    report.says(&format!("upstream payments {}", upstream.address), "ok", &[]);
    // Every line begins with its severity.
    let grades = ["ok    ", "warn  ", "FAIL  "];
    assert!(report.text.lines().all(|line| grades.contains(&&line[..6])), "{}", report.text);
    assert_eq!(upstream.count(), 0);
}

#[tokio::test]
async fn nothing_is_left_behind_and_no_record_is_changed() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let mut peer = KazooClient::of(&deployment.ensemble);
    peer.create(&deployment.root).await.unwrap();
    // With a root that does not exist yet.
    let below =
        deployment.plan().text().replace(&deployment.root, &format!("{}/a/b", deployment.root));
    let report = examine(&below).await;
    report.says("root", "ok", &["does not exist yet", &deployment.root]);
    assert!(peer.tree(&deployment.root).await.is_empty());

    // While a gateway works.
    let gateway = deployment.gateway().await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    let record = peer.get(&deployment.record("k")).await.unwrap();
    // The gateway itself stores its counts for reports, at a time of its own.
    let counts = format!("{}/watched", deployment.root);
    let paths = async |peer: &mut KazooClient| -> Vec<String> {
        let all = peer.tree(&deployment.root).await.into_keys();
        all.filter(|path| !path.starts_with(&counts)).collect()
    };
    let before = paths(&mut peer).await;
    let report = examine(&deployment.plan().text()).await;
    report.says("root", "ok", &["can be written to"]);
    assert_eq!(peer.get(&deployment.record("k")).await.unwrap(), record);
    assert_eq!(paths(&mut peer).await, before);
    assert!(gateway.ask(&post("k")).await.is_replay());
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_quota_with_room_for_a_test_write_but_not_for_payments_fails() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let mut peer = KazooClient::of(&deployment.ensemble);
    peer.create(&deployment.root).await.unwrap();
    // `setquota` in zkCli writes these nodes, and the servers then count the use.
    let quota = format!("/zookeeper/quota{}", deployment.root);
    let limits = "count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit=3";
    peer.create(&quota).await.unwrap();
    peer.create_with(&format!("{quota}/zookeeper_limits"), limits).await.unwrap();
    peer.create_with(&format!("{quota}/zookeeper_stats"), "count=0,bytes=0").await.unwrap();
    let below = format!("{}/a", deployment.root);
    for root in [&deployment.root, &below] {
        let report = examine(&deployment.plan().text().replace(&deployment.root, root)).await;
        report.says("quota", "FAIL", &["uses 1 of 3 nodes", "setquota"]);
        assert_eq!(report.code, Some(1), "{}", report.text);
    }
}

fn start(home: &Home) -> Child {
    Command::new(env!("CARGO_BIN_EXE_oncegate"))
        .args(["doctor", "--config", home.file().to_str().unwrap()])
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap()
}

/// Stops it like Ctrl-C.
async fn interrupt(doctor: Child) -> Output {
    let pid = doctor.id().and_then(|pid| Pid::from_raw(pid.try_into().unwrap())).unwrap();
    kill_process(pid, Signal::INT).unwrap();
    let ended = soon("the end of the doctor", doctor.wait_with_output()).await.unwrap();
    assert_eq!(ended.status.code(), Some(1));
    ended
}

#[tokio::test]
async fn a_stopped_doctor_leaves_no_nodes_behind() {
    let upstream = Upstream::start();
    let deployment = Deployment::without_expiry(upstream.address, "").await;
    let mut peer = KazooClient::of(&deployment.ensemble);
    peer.create(&deployment.root).await.unwrap();
    let link = Link::to(&deployment.ensemble).await;
    link.next(Kind::Write, Fate::ReplyHeld);
    let home = Home::new();
    std::fs::write(home.file(), deployment.plan().via(&link).text()).unwrap();
    let doctor = start(&home);
    // A node exists, and the doctor does not know that yet.
    link.holds().await;
    assert_eq!(peer.tree(&deployment.root).await.len(), 1);
    let text = String::from_utf8(interrupt(doctor).await.stdout).unwrap();
    assert!(text.contains("stopped") && text.contains("ok    session"), "{text}");
    eventually("the end of its session", async || peer.tree(&deployment.root).await.is_empty())
        .await;
}

#[tokio::test]
async fn a_doctor_that_waits_for_servers_can_be_stopped() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await.session_timeout("60s");
    let link = Link::to(&deployment.ensemble).await;
    link.stall();
    let home = Home::new();
    std::fs::write(home.file(), deployment.plan().via(&link).text()).unwrap();
    let doctor = start(&home);
    // One command and one session for each server.
    link.connected(6).await;
    let text = String::from_utf8(interrupt(doctor).await.stdout).unwrap();
    assert!(text.contains("stopped"), "{text}");
}

#[tokio::test]
async fn a_server_that_is_down_is_a_warning_and_no_quorum_is_a_failure() {
    let upstream = Upstream::start();
    let deployment = Deployment::alone(upstream.address).await.short_session().timeout("3s");
    // Breaks the two followers, so that there is no election.
    let leader = match deployment.ensemble.leader().await {
        Which::Number(leader) => leader,
        Which::All => panic!("all lead"),
    };
    let (first, second) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let server = |number: usize| format!("server {}", deployment.ensemble.servers()[number - 1]);
    deployment.ensemble.kill(Which::Number(first)).await;
    let report = examine(&deployment.plan().text()).await;
    assert_eq!(report.code, Some(0), "{}", report.text);
    report.says(&server(first), "warn", &["cannot be reached", "does it run"]);
    report.says("ensemble", "warn", &["2 of 3", "if one more fails"]);
    report.says("agreement", "warn", &["2 of 3", "not compared"]);

    deployment.ensemble.pause(Which::Number(second)).await;
    let report = examine(&deployment.plan().text()).await;
    assert_eq!(report.code, Some(1), "{}", report.text);
    report.says(&server(second), "FAIL", &["does not respond", "hang"]);
    report.says(&server(leader), "FAIL", &["quorum"]);
    report.says("session", "FAIL", &["503"]);
}

/// Checks the finding about an address that gives no session.
async fn finds_no_server(address: SocketAddr, words: &[&str]) {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await.short_session().timeout("3s");
    let report = examine(&deployment.plan().at(&[address]).text()).await;
    assert_eq!(report.code, Some(1), "{}", report.text);
    report.says(&format!("server {address}"), "FAIL", words);
    report.says("session", "FAIL", &[]);
    report.says("upstream", "ok", &[]);

    // If there are other servers, a gateway works without this one.
    let servers = [address, deployment.ensemble.servers()[0]];
    let report = examine(&deployment.plan().at(&servers).text()).await;
    assert_eq!(report.code, Some(0), "{}", report.text);
    report.says(&format!("server {address}"), "warn", words);
    report.says("session", "ok", &[]);
}

#[tokio::test]
async fn an_unreachable_server_is_named() {
    finds_no_server(Refusing::new().address, &["cannot be reached", "does it run"]).await;
}

#[tokio::test]
async fn a_server_that_speaks_something_else_is_named() {
    finds_no_server(Upstream::start().address, &["is it a ZooKeeper server"]).await;
}

#[tokio::test]
async fn a_server_that_never_answers_is_named() {
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    finds_no_server(silent.local_addr().unwrap(), &["does not respond within 2 s"]).await;
}

#[tokio::test]
async fn a_server_that_closes_is_named() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let closing = tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            // Reads first, because closing with unread data would reset the connection.
            tokio::io::AsyncReadExt::read(&mut stream, &mut [0; 4096]).await.ok();
        }
    });
    finds_no_server(address, &["closes connections without a response"]).await;
    closing.abort();
}

#[tokio::test]
async fn servers_of_two_ensembles_are_noticed() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let (other, _wires) = Ensemble::own().await;
    let servers = [deployment.ensemble.servers()[0], other.servers()[0]];
    let report = examine(&deployment.plan().at(&servers).text()).await;
    assert_eq!(report.code, Some(1), "{}", report.text);
    report.says("agreement", "FAIL", &[&other.servers()[0].to_string(), "different ensembles"]);
}

#[tokio::test]
async fn a_timeout_that_the_servers_change_is_a_warning_and_one_without_a_lease_fails() {
    let upstream = Upstream::start();
    // The servers allow a minute.
    let deployment = Deployment::to(upstream.address).await.session_timeout("2m");
    let text = deployment.plan().text();
    let report = examine(&text).await;
    assert_eq!(report.code, Some(0), "{}", report.text);
    report.says("session", "warn", &["timeout 60s", "120s"]);

    let report = examine(&text.replace("tick_time: 500ms", "tick_time: 40s")).await;
    assert_eq!(report.code, Some(1), "{}", report.text);
    report.says("server", "FAIL", &["60s", "session_timeout", "maxSessionTimeout"]);
}

#[tokio::test]
async fn servers_with_different_session_timeouts_are_a_warning() {
    let upstream = Upstream::start();
    let (ensemble, _wires) = Ensemble::own().await;
    let deployment = Deployment::on(ensemble, upstream.address);
    deployment.ensemble.configure(2, "maxSessionTimeout=5000").await;
    let report = examine(&deployment.plan().text()).await;
    let server = deployment.ensemble.servers()[1].to_string();
    report.says("timeouts", "warn", &[&server, "5s", "30s", "maxSessionTimeout"]);
}

#[tokio::test]
async fn a_tick_longer_than_configured_fails() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let text = deployment.plan().text().replace("tick_time: 500ms", "tick_time: 400ms");
    let report = examine(&text).await;
    assert_eq!(report.code, Some(1), "{}", report.text);
    report.says("ticks", "FAIL", &["500ms", "400ms", "ledger.zookeeper.tick_time"]);
}

#[tokio::test]
async fn access_to_the_root_is_reported_without_credentials() {
    const AUTH: &str = "auth: [ { scheme: digest, credentials: 'oncegate:of-alice' } ]";
    const WRONG: &str = "auth: [ { scheme: digest, credentials: 'oncegate:of-bob' } ]";
    let upstream = Upstream::start();
    let open = Deployment::to(upstream.address).await;
    drop(open.gateway().await);
    let report = examine(&open.plan().text()).await;
    report.says("access", "warn", &["anyone who can reach", "ledger.zookeeper.auth"]);
    let report = examine(&open.plan().zookeeper(AUTH).text()).await;
    report.says("access", "warn", &["open to others", "setAcl -R", &open.root]);
    assert_eq!(report.code, Some(0), "{}", report.text);
    // A test must not take the ensemble twice, or it could wait forever for one that wants it alone.
    drop(open);

    let closed = Deployment::to(upstream.address).await.zookeeper(AUTH);
    drop(closed.gateway().await);
    let report = examine(&closed.plan().text()).await;
    report.says("credentials", "ok", &["digest:oncegate"]);
    report.says("access", "ok", &["closed to others", "digest:oncegate"]);
    assert_eq!(report.code, Some(0), "{}", report.text);
    assert!(!report.text.contains("alice"), "{}", report.text);
    for wrong in ["", WRONG] {
        let report = examine(&closed.plan().zookeeper(wrong).text()).await;
        assert_eq!(report.code, Some(1), "{}", report.text);
        report.says("root", "FAIL", &["not authorized", "ledger.zookeeper.auth", &closed.root]);
        assert!(!report.text.contains("of-bob"), "{}", report.text);
    }
}

#[tokio::test]
async fn servers_that_are_too_old_are_reported() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let link = Link::to(&deployment.ensemble).await;
    link.next(Kind::Write, Fate::Unknown);
    let report = examine(&deployment.plan().via(&link).text()).await;
    assert_eq!(report.code, Some(1), "{}", report.text);
    report.says("root", "FAIL", &["too old", "upgrade them"]);
}

#[tokio::test]
async fn a_read_only_server_is_reported_as_unusable() {
    let upstream = Upstream::start();
    let readonly = ("JAVA_TOOL_OPTIONS", "-Dreadonlymode.enabled=true".to_owned());
    let (ensemble, _wires) = Ensemble::own_with("", &[readonly]).await;
    for number in [2, 3] {
        ensemble.kill(Which::Number(number)).await;
    }
    let server = ensemble.servers()[0];
    eventually("a server that is read-only", async || {
        word(server, "srvr").await.contains("Mode: read-only")
    })
    .await;

    let deployment = Deployment::on(ensemble, upstream.address).short_session().timeout("2s");
    let report = examine(&deployment.plan().at(&[server]).text()).await;
    assert_eq!(report.code, Some(1), "{}", report.text);
    report.says(&format!("server {server}"), "FAIL", &["read-only", "cut off from its quorum"]);

    let gateway = deployment.plan().at(&[server]).start_without_session().await;
    assert_eq!(gateway.ask(&post("k")).await.code(), "ledger-unavailable");
    gateway
        .logged_where("why there is no session", |event| {
            event["message"] == "no session" && event.to_string().contains("read-only")
        })
        .await;
    assert_eq!(upstream.count(), 0);
}

#[tokio::test]
async fn servers_that_require_sasl_are_reported_as_such() {
    let lines = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n\
                 sessionRequireClientSASLAuth=true";
    let upstream = Upstream::start();
    let deployment = Deployment::on(Ensemble::single(lines).await, upstream.address);
    let report = examine(&deployment.plan().text()).await;
    assert!(report.code == Some(1) && report.text.contains("requires SASL"), "{}", report.text);
    let (code, log) = deployment.plan().fail().await;
    assert!(code == 1 && log.contains("requires SASL"), "{log}");
}
