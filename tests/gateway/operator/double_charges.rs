//! The log names a double charge, and a search distinguishes it from a charge with its refund.

use oncegate_testing::{Config, Gateway, Step, Upstream, answer, eventually, post};
use serde_json::Value;

use super::keys;

const RULES: &str = "store_key: always, references: { order: /order }";
const EQUAL: &str = "an equal request of this caller ran in the minute before";
const LEFT_OUT: &str = "log lines about single requests were left out";

fn lines(gateway: &Gateway, message: &str) -> Vec<Value> {
    gateway.events().into_iter().filter(|event| event["message"] == message).collect()
}

#[tokio::test]
async fn a_retry_with_a_new_key_leads_from_the_log_to_its_order() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(RULES)).await;
    for (key, order) in [("first-key", "o-4711"), ("other-key", "o-1"), ("second-key", "o-4711")] {
        gateway.ask(&post(key).body(format!(r#"{{"order": "{order}"}}"#))).await;
    }

    let line = gateway.logged(EQUAL).await;

    assert_eq!(line["request_id"].as_str(), upstream.last().header("x-request-id"));
    let text = line.to_string();
    assert!(!text.contains("o-4711") && !text.contains("second-key"), "{text}");
    let (_, shown) = gateway.keys(&format!("show {}", line["key_id"].as_str().unwrap())).await;
    assert!(shown.contains("order: o-4711"), "{shown}");
    assert!(gateway.keys("find o-4711").await.1.contains("PAID 2 TIMES"));
    assert_eq!((lines(&gateway, EQUAL).len(), upstream.count()), (1, 3));
}

#[tokio::test]
async fn lines_above_the_limit_are_counted() {
    const REPEATS: u64 = 130;
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    for number in 0..=REPEATS {
        gateway.ask(&post(&format!("k-{number}"))).await;
    }

    // A report makes the gateway say what it has left out so far.
    gateway.ask_api("/api/v1/report").await;

    eventually("a line or a count for each request", async || {
        let counts = lines(&gateway, LEFT_OUT).into_iter();
        let left_out: u64 = counts.map(|line| line["left_out"].as_u64().unwrap()).sum();
        left_out > 0 && lines(&gateway, EQUAL).len() as u64 + left_out == REPEATS
    })
    .await;
}

#[tokio::test]
async fn only_one_success_on_each_route_and_nothing_else_gets_the_calm_note() {
    let upstream = Upstream::scripted(|received| match received.key().rsplit('-').next() {
        Some("lost") => vec![Step::Reset],
        Some("failed") => answer("500 Internal Server Error", "", ""),
        Some("moved") => answer("303 See Other", "Location: /thanks\r\n", ""),
        Some("declined") => answer("402 Payment Required", "", ""),
        Some(_) | None => answer("201 Created", "", "paid"),
    });
    let refunds = format!(
        "name: refunds, match: {{ path_prefix: /v1/refunds }}, \
         idempotency: {{ scope: [X-Api-Key], {RULES} }}"
    );
    let config = Config::to(upstream.address).rules(RULES).route(&refunds);
    let (gateway, _home) = Gateway::start(&config).await;
    // Each order has a charge and a refund, and then these requests.
    for (order, more, words) in [
        (
            "a",
            &[][..],
            "note: The payments with order a got one success on each of these routes: charges, refunds.",
        ),
        (
            "b",
            &[("charges", "declined")],
            "note: The payments with order b got one success on each",
        ),
        (
            "c",
            &[("charges", "again")],
            "(2 on charges, 1 on refunds). If they are one order, it may be PAID 2 TIMES",
        ),
        (
            "d",
            &[("refunds", "again")],
            "(1 on charges, 2 on refunds). If they are one order, it may be PAID 2 TIMES",
        ),
        ("e", &[("charges", "lost")], "may be paid twice"),
        ("f", &[("charges", "failed")], "may be paid twice"),
        ("g", &[("charges", "moved")], "may have been charged up to 3 times"),
    ] {
        for (route, key) in [("charges", "paid"), ("refunds", "paid")].iter().chain(more) {
            let request = post(&format!("{order}-{key}")).to(&format!("/v1/{route}"));
            gateway.ask(&request.body(format!(r#"{{"order": "{order}"}}"#))).await;
        }

        let said = keys(&gateway, &["find", order], "").await.error;

        assert!(said.contains(words) && said.contains("at the API before a refund"), "{said}");
        let is_calm = words.starts_with("note");
        assert_eq!(
            (said.contains("note: The payments"), said.contains("warning:")),
            (is_calm, !is_calm)
        );
    }
}
