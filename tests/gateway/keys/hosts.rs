//! No `Host`, path or method leads a request past its keyed route.

use oncegate_testing::{Config, Gateway, Home, Upstream, post};

/// Names under which people reach a gateway besides its public one.
const OTHER_HOSTS: [&str; 5] =
    ["payments.internal", "10.0.0.1", "127.0.0.1:8080", "localhost", "api.example.com.internal"];

#[tokio::test]
async fn the_example_of_a_payment_api_runs_a_key_once_under_every_host() {
    let (upstream, home) = (Upstream::start(), Home::new());
    let text = include_str!("../../../config/payments.yaml")
        .replace("0.0.0.0:8080", "127.0.0.1:0")
        .replace("127.0.0.1:9090", "127.0.0.1:0")
        .replace(r#""https://payments.example.com""#, &format!("'http://{}'", upstream.address));
    let data = home.path().to_str().unwrap().to_owned();
    let gateway = home
        .start_under(
            &text,
            &[("ONCEGATE_DATA", data), ("ONCEGATE_ADMIN_TOKEN", "only-for-this-test".into())],
        )
        .await;
    let charge = post("k").without("Host");

    for host in OTHER_HOSTS {
        assert_eq!(gateway.ask(&charge.clone().header("Host", host)).await.code(), "no-route");
    }
    for (host, is_replay) in [("api.example.com", false), ("API.Example.com:8080", true)] {
        let answer = gateway.ask(&charge.clone().header("Host", host)).await;
        assert_eq!((answer.status, answer.is_replay()), (201, is_replay), "{host}");
    }

    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn requests_that_get_past_a_keyed_route_are_counted_and_the_first_is_logged() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address)
        .route(
            "name: refunds, match: { host: api.test, path_prefix: /v1/refunds }, \
             idempotency: { scope: none }",
        )
        .route("name: others, match: { path_prefix: /v1/refunds }, unprotected: allowed");
    let (gateway, _home) = Gateway::start(&config).await;
    let refund = post("k").to("/v1/refunds");
    let internal = refund.clone().without("Host").header("Host", "payments.internal:8080");

    for request in [&refund, &refund, &internal, &internal, &internal.clone().method("GET")] {
        gateway.ask(request).await;
    }

    assert_eq!(upstream.count(), 4);
    gateway.metric_is("oncegate_requests_unprotected_total", &[("route", "others")], 2.0).await;
    let message = "request ran unprotected because it named another host";
    let event = gateway.logged(message).await;
    assert_eq!(event["keyed_route"], "refunds");
    assert_eq!(event["host"], "payments.internal");
    assert_eq!(gateway.events().iter().filter(|event| event["message"] == message).count(), 1);
}

#[tokio::test]
async fn a_path_or_method_that_the_upstream_may_read_as_a_keyed_one_is_refused() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    for path in ["/v1/Charges", "/v1\\charges", "/v1/charges;a=b", "/v1/%u0063harges"] {
        assert_eq!(gateway.ask(&post("k").to(path)).await.code(), "bad-request", "{path}");
    }
    assert_eq!(gateway.ask(&post("k").method("post")).await.code(), "bad-request");
    assert_eq!(upstream.count(), 0);
    assert_eq!(gateway.ask(&post("k").to("/v1/customers/cus_AbC")).await.status, 201);
}
