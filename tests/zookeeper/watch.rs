//! Routes with `mode: watch`, over several gateways.

use std::time::Duration;

use oncegate_testing::{Gateway, Home, Upstream, ask, eventually, get, post, soon};

use crate::support::{Deployment, KazooClient};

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
    assert_eq!(upstream.count(), 2);
    assert!(deployment.locks(&mut peer).await.is_empty());
}

#[tokio::test]
async fn a_gateway_does_not_watch_what_others_protect() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let gateway = deployment.gateway().await;
    let text = deployment.plan().text().replace(SCOPE, &format!("mode: watch, {SCOPE}"));

    let (code, log) = Home::new().fail_with(&text).await;

    assert_eq!(code, 1, "{log}");
    assert!(log.contains("route `charges` has `mode: watch`"), "{log}");
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    assert!(gateway.ask(&post("k")).await.is_replay());
}
