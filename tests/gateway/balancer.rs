//! Payments through a real load balancer, `haproxy`, between the gateway and the API. Its settings are
//! those in `docs/load-balancer.md`.

use std::net::SocketAddr;

use tokio::task::JoinSet;

use crate::support::{
    Answer, Balancer, Config, Gateway, Refusing, Step, Upstream, answer, ask, post,
};

/// The settings that the documentation shows.
fn documented() -> &'static str {
    let page = include_str!("../../docs/load-balancer.md");
    let (_, block) = page.split_once("```haproxy\n").unwrap();
    block.split_once("```").unwrap().0
}

async fn pay(gateway: &Gateway, payments: usize) -> Vec<Answer> {
    let address = gateway.address;
    let requests = (0..payments).map(|number| post(&format!("order-{number}")));
    let sent: JoinSet<_> =
        requests.map(|request| async move { ask(address, &request).await }).collect();
    sent.join_all().await
}

fn haproxy(api: SocketAddr) -> Balancer {
    Balancer::haproxy(documented(), "10.0.0.5:9000", &[("10.0.0.7:8000", api.to_string())])
}

#[tokio::test]
async fn payments_during_an_outage_behind_a_balancer_run_once_afterwards() {
    let down = Refusing::new();
    let balancer = haproxy(down.address);
    let config = Config::to(balancer.address).upstream("not_sent_header: X-Not-Sent");
    let (gateway, _home) = Gateway::start(&config).await;

    let refused = pay(&gateway, 100).await;
    assert!(refused.iter().all(|answer| answer.status == 503));
    // It is between the gateway and the balancer.
    assert!(refused.iter().all(|answer| answer.header("x-not-sent").is_none()));
    gateway.counted("released", 100).await;

    let api = down.listen();
    let paid = pay(&gateway, 100).await;
    assert!(paid.iter().all(|answer| answer.status == 201 && !answer.is_replay()));
    assert!(pay(&gateway, 100).await.iter().all(Answer::is_replay));
    assert_eq!(api.count(), 100);
    gateway.counted("upstream_unknown", 0).await;
    gateway.counted("outcome_unknown", 0).await;
}

#[tokio::test]
async fn without_the_header_the_same_outage_leaves_each_key_unknown() {
    let down = Refusing::new();
    let balancer = haproxy(down.address);
    let (gateway, _home) = Gateway::start(&Config::to(balancer.address)).await;
    assert!(pay(&gateway, 10).await.iter().all(|answer| answer.status == 503));

    let api = down.listen();
    let retries = pay(&gateway, 10).await;

    assert!(retries.iter().all(|answer| answer.code() == "outcome-unknown"));
    assert_eq!(api.count(), 0);
}

/// The API charges, and then either dies or claims that nothing was sent.
#[tokio::test]
async fn a_payment_that_reached_the_api_is_never_freed_by_the_balancer() {
    let lie = answer("503 Service Unavailable", "X-Not-Sent: 1\r\n", "");
    for (script, status) in [(vec![Step::Close], 502), (vec![Step::Reset], 502), (lie, 503)] {
        let api = Upstream::always(script);
        let balancer = haproxy(api.address);
        let config = Config::to(balancer.address).upstream("not_sent_header: X-Not-Sent");
        let (gateway, _home) = Gateway::start(&config).await;

        assert_eq!(gateway.ask(&post("k")).await.status, status);

        assert_eq!(gateway.ask(&post("k")).await.code(), "outcome-unknown");
        assert_eq!(api.executions("k"), 1);
    }
}

#[tokio::test]
async fn a_503_with_the_header_frees_no_key_whose_earlier_attempt_may_have_run() {
    let api = Upstream::always(vec![Step::Close]);
    let config = Config::to(api.address)
        .upstream("not_sent_header: X-Not-Sent")
        .rules("unknown_outcome: { retry: { attempts: 2 } }");
    let (gateway, _home) = Gateway::start(&config).await;
    gateway.ask(&post("k")).await;
    api.now(|_| answer("503 No", "X-Not-Sent: 1\r\n", ""));
    assert_eq!(gateway.ask(&post("k")).await.status, 503);

    let third = gateway.ask(&post("k")).await;

    assert_eq!(third.code(), "outcome-unknown");
    assert_eq!(api.count(), 2);
}

/// Such a header proves nothing: a 503 of the API would have it, too.
#[tokio::test]
async fn a_header_that_the_api_also_sends_frees_no_key() {
    let api = Upstream::always(answer("201 Created", "X-Not-Sent: 0\r\n", ""));
    let config = Config::to(api.address).upstream("not_sent_header: X-Not-Sent");
    let (gateway, _home) = Gateway::start(&config).await;
    let paid = gateway.ask(&post("paid").header("X-Not-Sent", "forged")).await;
    assert_eq!((paid.status, paid.header("x-not-sent")), (201, None));
    assert_eq!(api.last().header("x-not-sent"), None);
    api.now(|_| answer("503 No", "X-Not-Sent: 1\r\n", ""));
    gateway.ask(&post("k")).await;

    let retry = gateway.ask(&post("k")).await;

    assert_eq!(retry.code(), "outcome-unknown");
    assert_eq!(api.executions("k"), 1);
}
