//! Two gateways behind a real load balancer, with the files in `config` that the documentation names.

use std::net::SocketAddr;

use oncegate_testing::{Balancer, Gateway, Upstream, ask, eventually, post};
use rustix::process::Signal;
use tokio::task::JoinSet;

use crate::support::{Deployment, Link};

const SHOWN: [&str; 2] = ["10.0.0.11:8080", "10.0.0.12:8080"];

fn nginx(gateways: [&Gateway; 2]) -> Balancer {
    let settings = include_str!("../../config/nginx.conf");
    let servers = [0, 1].map(|index| (SHOWN[index], gateways[index].address.to_string()));
    Balancer::start("nginx", &["-c"], &servers, |address| {
        // The settings are a file for its folder `conf.d`.
        let main = format!(
            "daemon off; worker_processes 1; error_log stderr; pid pid; user root;\n\
             events {{}}\n\
             http {{ access_log off; client_body_temp_path body; proxy_temp_path proxy;\n\
             {settings}\n}}\n"
        );
        (main, "listen 80;".to_owned(), format!("listen {address};"))
    })
}

fn haproxy(gateways: [&Gateway; 2]) -> Balancer {
    let settings = include_str!("../../config/haproxy.cfg");
    let shown = SHOWN.map(|address| format!("{address} check port 9090"));
    let servers = [0, 1].map(|index| {
        let Gateway { address, admin, .. } = gateways[index];
        (&*shown[index], format!("{address} check port {}", admin.port()))
    });
    Balancer::haproxy(settings, ":80", &servers)
}

/// Sends each payment three times at once.
async fn pay(balancer: SocketAddr, keys: std::ops::Range<u32>) {
    let keys = keys.flat_map(|key| [key; 3]);
    let sent: JoinSet<_> = keys
        .map(|key| async move { ask(balancer, &post(&format!("order-{key}"))).await })
        .collect();
    for answer in sent.join_all().await {
        assert_eq!(answer.status, 201, "{answer:?}");
    }
}

async fn payments_run_once(start: fn([&Gateway; 2]) -> Balancer) {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let (first, second) = (deployment.gateway().await, deployment.gateway().await);
    let balancer = start([&first, &second]);

    pay(balancer.address, 0..20).await;

    assert_eq!(upstream.count(), 20);
    assert_eq!(upstream.last().header("host"), Some("api.test"));
    for gateway in [&first, &second] {
        assert!(gateway.metric("oncegate_requests_total", &[]).await > 0.0, "it got no request");
    }

    first.signal(Signal::TERM);
    assert_eq!(first.exit_code().await, 0);
    pay(balancer.address, 10..30).await;
    assert_eq!(upstream.count(), 30);
}

/// The load balancer must not send the payment to the other gateway: it can't know whether it ran.
async fn a_payment_is_sent_once(start: fn([&Gateway; 2]) -> Balancer) {
    let upstream = Upstream::holding();
    let deployment = Deployment::to(upstream.address).await.rules("in_progress: reject");
    let (first, second) = (deployment.gateway().await, deployment.gateway().await);
    let balancer = start([&first, &second]);
    let payment = post("k").to("/unprotected");
    let paying = tokio::spawn(async move { ask(balancer.address, &payment).await.status });
    upstream.received(1).await;

    let has_it = first.metric("oncegate_upstream_connections_total", &[]).await > 0.0;
    let (busy, other) = if has_it { (first, second) } else { (second, first) };
    busy.kill();

    assert_eq!(paying.await.unwrap(), 502);
    assert!(other.metric("oncegate_requests_total", &[]).await < 1.0);
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn behind_nginx_payments_run_once_also_while_a_gateway_is_down() {
    payments_run_once(nginx).await;
}

#[tokio::test]
async fn behind_haproxy_payments_run_once_also_while_a_gateway_is_down() {
    payments_run_once(haproxy).await;
}

#[tokio::test]
async fn nginx_does_not_repeat_a_payment_whose_gateway_dies() {
    a_payment_is_sent_once(nginx).await;
}

#[tokio::test]
async fn haproxy_does_not_repeat_a_payment_whose_gateway_dies() {
    a_payment_is_sent_once(haproxy).await;
}

#[tokio::test]
async fn haproxy_avoids_a_gateway_without_the_ledger_unless_none_has_it() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let link = Link::to(&deployment.ensemble).await;
    link.stall();
    let cut_off = deployment.plan().via(&link).timeout("1s").start_without_session().await;
    let working = deployment.gateway().await;
    let balancer = haproxy([&cut_off, &working]);
    let works = async || ask(balancer.address, &post("first")).await.status == 201;
    eventually("the health checks", async || works().await && works().await && works().await).await;

    pay(balancer.address, 0..20).await;
    assert_eq!(upstream.count(), 21);

    working.kill();
    let plain = post("plain").to("/unprotected");
    eventually("the fallback", async || ask(balancer.address, &plain).await.status == 201).await;
    assert_eq!(ask(balancer.address, &post("k")).await.code(), "ledger-unavailable");
    assert_eq!(upstream.executions("k"), 0);
}
