//! Ensembles as Docker and the operators of Kubernetes set them up.

use oncegate_testing::{Gateway, Refusing, Upstream, ask, get, post};

use crate::{
    doctor::examine,
    support::{Deployment, Ensemble, KazooClient, Link},
};

const UNLISTED: &str = "fewer ZooKeeper servers are listed than vote";

async fn counts(gateway: &Gateway, serving: f64, all: f64) {
    gateway.metric_is("zk_quorum_size", &[], serving).await;
    gateway.metric_is("zk_ensemble_size", &[], all).await;
}

/// The test rewrites `/zookeeper/config`, so that its servers need to listen only on loopback.
#[tokio::test]
async fn servers_are_counted_although_their_own_addresses_do_not_work_from_outside() {
    let (upstream, inside) = (Upstream::start(), [(); 3].map(|()| Refusing::new()));
    let (ensemble, _wires) = Ensemble::own_with("skipACL=yes", &[]).await;
    let deployment = Deployment::on(ensemble, upstream.address);
    let mut peer = KazooClient::of(&deployment.ensemble);
    let all = deployment.gateway().await;
    let one = deployment.plan().at(&deployment.ensemble.servers()[..1]).start().await;
    let request = get("/api/v1/ensemble").without("Host").header("Host", "localhost");

    for first in ["127.0.0.1", "0.0.0.0"] {
        let lines = [(0, first), (1, "127.0.0.1"), (2, "127.0.0.1")].map(|(index, host)| {
            let port = inside[index].address.port();
            format!("server.{index}={host}:2888:3888:participant;0.0.0.0:{port}\n")
        });
        let hex: Vec<_> = lines.concat().bytes().map(|byte| format!("{byte:02x}")).collect();
        peer.set("/zookeeper/config", &hex.concat()).await;
        for (gateway, count) in [(&all, 3), (&one, 1)] {
            // After a write, the gateway's server has the new lines.
            assert_eq!(gateway.ask(&post(&format!("{first}-{count}"))).await.status, 201);
            let status = ask(gateway.admin, &request).await.json();
            let servers = status["servers"].as_array().unwrap();
            let working: Vec<_> = servers.iter().map(|server| server["serves"] == true).collect();
            assert_eq!(working, vec![true; count], "{status}");
        }
    }
    counts(&all, 3.0, 3.0).await;
    assert!(!all.log_text().contains(UNLISTED));
}

#[tokio::test]
async fn a_quorum_is_reported_for_as_long_as_writes_are_acknowledged() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    // The link passes sessions, but no `srvr`.
    let link = Link::to(&deployment.ensemble).await;
    let gateway = deployment.gateway_via(&link).await;
    counts(&gateway, 2.0, 3.0).await;

    drop(link);

    counts(&gateway, 0.0, 3.0).await;
}

#[tokio::test]
async fn one_address_for_three_servers_is_a_warning() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let plan = deployment.plan().at(&deployment.ensemble.servers()[..1]);
    let (text, gateway) = (plan.text(), plan.start().await);
    let words = ["run a paid key again", "metrics", "list each server or pod"];

    let report = examine(&text).await;

    report.says("ensemble", "warn", &words);
    report.says("election", "warn", &["not seen", "doesn't list each server"]);
    assert_eq!(report.code, Some(0));
    let warning = gateway.logged(UNLISTED).await;
    assert_eq!((&warning["listed"], &warning["voters"]), (&1.into(), &3.into()));
    assert!(words.iter().all(|word| warning.to_string().contains(word)), "{warning}");
}

#[tokio::test]
async fn a_root_is_not_called_closed_if_the_server_skips_access_lists() {
    let upstream = Upstream::start();
    let deployment = Deployment::on(Ensemble::single("skipACL=yes").await, upstream.address)
        .zookeeper("auth: { scheme: digest, credentials: 'oncegate:secret' }");
    drop(deployment.gateway().await);
    let warns = async || {
        let report = examine(&deployment.plan().text()).await;
        report.says("access", "warn", &["digest:oncegate", "remove skipACL=yes"]);
        assert_eq!(report.code, Some(0));
    };
    warns().await;

    // Now a client needs a login, but any login will do.
    deployment
        .ensemble
        .configure(1, "enforce.auth.enabled=true\nenforce.auth.schemes=digest")
        .await;
    warns().await;
}
