//! A route that protects less than its author meant does not go unnoticed.

use oncegate_testing::{Config, Gateway, Home, Upstream, post, run};

const PATTERN: &str = "/v1/payments/:id/refund";

fn with_pattern(upstream: &Upstream) -> Config {
    Config::to(upstream.address).route(&format!(
        "name: refunds, match: {{ path_prefix: '{PATTERN}' }}, \
         idempotency: {{ scope: [X-Api-Key], header: X-Refund-Key }}"
    ))
}

#[tokio::test]
async fn init_and_check_refuse_a_pattern_and_doctor_warns() {
    let (upstream, home) = (Upstream::start(), Home::new());
    let (file, url) = (home.file(), format!("http://{}", upstream.address));
    let file = file.to_str().unwrap();
    let path = "/v1/payments/<id>/refund";
    let init = ["init", "--config", file, "--upstream", &url, "--path", path, "--caller", "A"];
    let refused = run(&init).await;
    assert!(format!("{refused:?}").contains("--path: the path looks like"), "{refused:?}");
    assert!(!home.file().exists());

    home.write(&with_pattern(&upstream));
    for (command, code) in [("check", 2), ("doctor", 0)] {
        let output = run(&[command, "--config", file]).await;
        assert!(format!("{output:?}").contains("[path-pattern]"), "{output:?}");
        assert_eq!(output.status.code(), Some(code), "{output:?}");
    }
}

#[tokio::test]
async fn keys_on_an_unprotected_route_are_counted_and_the_first_is_logged() {
    let upstream = Upstream::start();
    let (gateway, _home) =
        Gateway::start(&with_pattern(&upstream).allow("path-pattern").rules("mode: watch")).await;
    let refund = || post("k").to("/v1/payments/7/refund?card=secret-number");
    let unkeyed = || refund().without("Idempotency-Key");
    let counted = [refund(), refund().method("PATCH"), unkeyed().header("X-Refund-Key", "k")];
    for request in [unkeyed(), refund().method("PUT"), post("watched")].iter().chain(&counted) {
        gateway.ask(request).await;
    }

    assert_eq!(upstream.count(), 6);
    gateway.metric_is("oncegate_keys_ignored_total", &[("route", "plain")], 3.0).await;
    gateway.metric_is("oncegate_keys_ignored_total", &[], 3.0).await;
    let message = "request has an idempotency key, but its route does not protect it";
    assert_eq!(gateway.logged(message).await["path"], "/v1/payments/7/refund");
    assert_eq!(gateway.events().iter().filter(|event| event["message"] == message).count(), 1);
    assert!(!gateway.log_text().contains("secret-number"));
}

#[tokio::test]
async fn a_key_in_another_usual_header_is_counted_where_keys_are_optional() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).rules("required: false");
    let (gateway, _home) = Gateway::start(&config).await;
    for name in ["X-Request-Id", "X-Idempotency-Key", "Idempotence-Key", "PayPal-Request-Id"] {
        gateway.ask(&post("protected").header(name, "k")).await;
        gateway.ask(&post("k").without("Idempotency-Key").header(name, "k")).await;
    }

    assert_eq!(upstream.count(), 5);
    gateway.metric_is("oncegate_keys_ignored_total", &[], 3.0).await;
}

#[tokio::test]
async fn keys_of_put_and_delete_are_counted_where_only_post_is_protected() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).route(
        "name: orders, match: { path_prefix: /orders, methods: [POST] }, \
         idempotency: { scope: [X-Api-Key] }",
    );
    let (gateway, _home) = Gateway::start(&config).await;
    for method in ["GET", "PUT", "DELETE"] {
        let request = || post("k").to("/orders/7").method(method);
        gateway.ask(&request().without("Idempotency-Key")).await;
        gateway.ask(&request()).await;
    }

    assert_eq!(upstream.count(), 6);
    gateway.metric_is("oncegate_keys_ignored_total", &[], 2.0).await;
}
