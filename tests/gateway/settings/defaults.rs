//! What a file gets that names only its API, its path and its caller, like the one in the README.

use oncegate_testing::{Config, Gateway, Step, Upstream, answer, eventually, post};

#[tokio::test]
async fn no_payment_disappears_on_a_connection_that_the_api_drops() {
    // The API reads nothing after its first response, like one that is about to close an idle connection.
    let upstream = Upstream::always([answer("201 Created", "", "paid"), vec![Step::Wait]].concat());
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    for number in 0..6 {
        let key = format!("k-{number}");
        assert_eq!(gateway.ask(&post(&key)).await.status, 201);
        assert_eq!(upstream.executions(&key), 1);
    }
    assert_eq!(upstream.connections(), 6);
}

#[tokio::test]
async fn an_outage_of_the_api_leaves_later_keys_free() {
    let upstream = Upstream::always(answer("502 Bad Gateway", "", "no server"));
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    // The breaker opens only if the failures last for a second.
    let mut sent = 0;
    eventually("the first refusal", async || {
        sent += 1;
        gateway.ask(&post(&format!("k-{sent}"))).await.status == 503
    })
    .await;
    let refused = format!("k-{sent}");
    assert_eq!(upstream.executions(&refused), 0);

    upstream.now(|_| answer("201 Created", "", "paid"));
    eventually("the payment", async || gateway.ask(&post(&refused)).await.status == 201).await;
    assert_eq!(upstream.executions(&refused), 1);
}
