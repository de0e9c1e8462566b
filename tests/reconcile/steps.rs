//! Orders that are first authorized, and then captured.

use serde_json::{Value, json};

use crate::day::{DAY, Day};

fn capture() -> Value {
    json!({ "route": "captures" })
}

fn to_path(path: &str) -> Value {
    json!({ "request": { "path": path } })
}

/// Each order has one row, with the time of its authorization.
fn selling(delays: &[i64], capture: &Value) -> Day {
    let mut day = Day::empty();
    for (number, second) in (-6000..6000).step_by(100).enumerate() {
        day.sell(&format!("o{number}"), second);
        day.key(
            &format!("o{number}"),
            second + delays[number % delays.len()],
            200,
            capture.clone(),
        );
    }
    day
}

#[test]
fn each_capture_that_may_have_charged_is_listed() {
    for delays in [&[2][..], &[3600], &[300, 900, 1800]] {
        let mut day = selling(delays, &capture());
        day.sell("captured", 8);
        day.stored("old", -DAY / 2, 201);
        // The rows of the last two are older than the export, and one authorization has expired.
        for order in ["captured", "old", "expired"] {
            day.key(order, 10, 0, capture());
        }
        day.judge_only("captures");
        let printed = day.compare();
        printed.says("Its times are in UTC+0.").lists(&["captured"], &["expired", "old"]);
        assert!(printed.released().is_empty());
    }
}

#[test]
fn a_failed_authorization_is_cleared_if_the_export_has_others() {
    for capture in [capture(), to_path("/capture")] {
        let mut day = selling(&[2], &capture);
        day.stored("held", 10, 500);
        day.stored("unsent", 10, 500);
        // An export of captured payments would hide the first of them.
        assert!(day.compare().lists(&[], &["held", "unsent"]).released().is_empty());
        day.row("held", 10, "authorized");
        // One order that was cancelled before it was paid makes no later step of the others.
        day.key("o60", -50, 200, json!({ "route": "cancellations" }));
        day.key("expired", 10, 500, to_path("/7/capture"));
        day.compare().lists(&[], &["expired", "held"]);
    }
}

#[test]
fn a_rare_capture_is_listed_although_its_authorization_has_expired() {
    let mut day = Day::new();
    day.key("rare", 10, 500, to_path("/7/capture"));
    assert!(day.compare().lists(&["0100"], &["rare"]).ids("release-5xx").is_empty());
}

#[test]
fn a_402_with_another_step_still_reveals_a_filter_and_a_wrong_status() {
    let mut day = selling(&[2], &capture());
    for order in ["charged", "pending"] {
        day.stored(order, 10, 500);
    }
    day.paid("charged", 10);
    day.stored("refused", 20, 402);
    day.key("refused", 25, 200, json!({ "route": "cancellations" }));
    day.compare().says("1 key that got a 402 is missing").lists(&["charged"], &["pending"]);
    day.paid("refused", 20);
    day.compare().is_refused("got a 402 are paid");
}

#[test]
fn one_order_with_another_step_concerns_only_its_own_key() {
    let mut day = Day::new();
    day.key("old", -DAY / 2, 201, json!({ "route": "authorizations" }));
    day.stored("old", 10, 500);
    day.compare().lists(&["0100"], &["old"]);
}

#[test]
fn a_refusal_names_the_shared_orders() {
    let mut day = selling(&[2], &json!({}));
    day.stored("lost", 10, 500);
    let printed = day.compare();
    printed.is_refused("The order `o54` has keys for `POST /charges`");
    assert!(!printed.text.contains("`pattern`"));

    let mut day = selling(&[2], &capture());
    day.key("lost", 10, 500, capture());
    day.rows.truncate(1);
    day.judge_only("captures");
    day.compare().is_refused("of the route `captures`.");
}

#[test]
fn two_time_zones_are_still_refused() {
    let mut day = selling(&[2], &capture());
    day.stored("lost", 10, 500);
    for row in &mut day.rows[..60] {
        row.second += 3600;
    }
    day.compare().is_refused("UTC+0 and UTC+1");
}
