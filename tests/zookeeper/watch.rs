//! Routes with `mode: watch`, over several gateways.

use std::time::Duration;

use oncegate_testing::{
    Gateway, Home, Upstream, ask, eventually, get, keyless::click, post, run, soon,
};

use crate::support::{Deployment, KazooClient, Link, lost_sessions};

const SCOPE: &str = "scope: [X-Api-Key]";

/// Waits until the report of `gateway` has this many requests and duplicates.
async fn counted(gateway: &Gateway, requests: u64, duplicates: u64) {
    let request = get("/api/v1/report").without("Host").header("Host", "localhost");
    let reached = async {
        loop {
            let report = ask(gateway.admin, &request).await.json();
            let counts = &report["routes"]["charges"];
            if counts["requests"] == requests && counts["duplicates"] == duplicates {
                return;
            }
            // Leaves the processor to the servers.
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    soon(&format!("{requests} requests and {duplicates} duplicates"), reached).await;
}

#[tokio::test]
async fn a_duplicate_at_another_gateway_is_counted_and_no_lock_is_taken() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await.rules("mode: watch");
    let (one, two) = (deployment.gateway().await, deployment.gateway().await);
    assert_eq!(one.ask(&post("k")).await.status, 201);
    counted(&two, 1, 0).await;
    // The request is remembered after its answer, so wait for its record.
    let mut peer = KazooClient::of(&deployment.ensemble);
    eventually("a record of the request", async || {
        !deployment.key_nodes(&mut peer).await.is_empty()
    })
    .await;

    assert_eq!(two.ask(&post("k")).await.status, 201);

    counted(&one, 2, 1).await;
    let row = one.ask_api("/api/v1/report").await["would_hold_back"]["charges"][0].take();
    assert_eq!([&row["cause"], &row["then"]], ["201", "201"]);
    assert_eq!(upstream.count(), 2);
    assert!(deployment.locks(&mut peer).await.is_empty());
}

#[tokio::test]
async fn the_rows_of_one_gateway_stop_the_switch_of_another_until_one_has_switched() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await.rules("mode: watch");
    let homes = [Home::new(), Home::new()];
    let text = deployment.plan().text();
    let (one, two) = (homes[0].start_with(&text).await, homes[1].start_with(&text).await);
    let reload = async |gateway: &Gateway, flags: &[&str]| {
        let admin = format!("http://{}", gateway.admin);
        let output = run(&[&["reload", "--admin", &admin], flags].concat()).await;
        (output.status.success(), String::from_utf8(output.stderr).unwrap())
    };
    one.ready().await;
    two.ready().await;
    assert_eq!(two.ask(&click().to("/v1/charges/search")).await.status, 201);
    // A gateway stores a request's count before its row, which waits for the API's response.
    let verdict =
        async || one.ask_api("/api/v1/report").await["shadow"]["charges"]["verdict"].take();
    eventually("the other gateway's row", async || verdict().await == "not-ready").await;
    for home in &homes {
        home.change("mode: watch", "mode: protect");
    }

    let (is_applied, errors) = reload(&one, &[]).await;
    assert!(!is_applied && errors.contains("`POST /v1/charges/search`"), "{errors}");

    assert!(reload(&one, &["--accept"]).await.0);
    let (is_applied, errors) = reload(&two, &[]).await;
    assert!(is_applied && !errors.contains("ready"), "{errors}");
    assert_eq!(one.ask(&post("k")).await.status, 201);
    assert!(two.ask(&post("k")).await.is_replay());
    assert_eq!(upstream.executions("k"), 1);
}

#[tokio::test]
async fn a_switch_goes_on_with_a_warning_if_the_counts_cannot_be_read() {
    let upstream = Upstream::start();
    let deployment =
        Deployment::to(upstream.address).await.rules("mode: watch").sessions(1).short_session();
    let (link, home) = (Link::to(&deployment.ensemble).await, Home::new());
    let gateway = home.start_with(&deployment.plan().via(&link).text()).await;
    gateway.ready().await;
    gateway.ask(&click()).await;
    counted(&gateway, 1, 0).await;
    home.change("mode: watch", "mode: protect");

    link.stall();
    lost_sessions(&gateway, 1).await;
    let verdict = gateway.reload().await;

    assert_eq!(verdict["message"], "configuration reloaded", "{verdict}");
    gateway.says("shadow mode was not asked about this switch").await;
}

#[tokio::test]
async fn a_gateway_does_not_watch_what_others_protect() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let gateway = deployment.gateway().await;
    let text = deployment.plan().text().replace(SCOPE, &format!("mode: watch, {SCOPE}"));

    let (code, log) = Home::new().fail_with(&text).await;

    assert_eq!(code, 1, "{log}");
    assert!(
        log.contains("route `charges` has `mode: watch`; a protected path can't go back"),
        "{log}"
    );
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    assert!(gateway.ask(&post("k")).await.is_replay());
}

#[tokio::test]
async fn a_double_click_is_counted_although_an_expired_request_is_still_stored() {
    let upstream = Upstream::start();
    let deployment =
        Deployment::to(upstream.address).await.rules("mode: watch, keyless: { window: 1h }");
    let (gateway, home) = (deployment.gateway().await, Home::new());
    let brief =
        home.start_with(&deployment.plan().text().replace("window: 1h", "window: 1s")).await;
    brief.logged("session opened").await;
    brief.ask(&click()).await;
    let mut peer = KazooClient::of(&deployment.ensemble);
    eventually("a record of the request", async || {
        deployment.key_nodes(&mut peer).await.keys().any(|path| path.ends_with("/record"))
    })
    .await;
    let mut paths = deployment.key_nodes(&mut peer).await.into_keys();
    let record = paths.find(|path| path.ends_with("/record")).unwrap();
    let first = peer.get(&record).await.unwrap().data;

    eventually("a record for the next window", async || {
        gateway.ask(&click()).await;
        peer.get(&record).await.unwrap().data != first
    })
    .await;

    gateway.ask(&click().header("X-Request-Id", "second-click")).await;
    let is_duplicate = |event: &serde_json::Value| {
        event["request_id"] == "second-click"
            && event["message"].to_string().contains("a duplicate ran")
    };
    gateway.logged_where("the duplicate", is_duplicate).await;
}
