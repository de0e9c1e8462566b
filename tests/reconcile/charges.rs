//! The list of the payments that charged although their client saw an error.

use serde_json::json;

use crate::day::{Day, at};

#[test]
fn a_retry_with_a_new_key_explains_only_its_own_payment() {
    let mut day = Day::new();
    for order in ["once", "twice", "one-id", "soft-decline"] {
        day.stored(order, 10, 500);
        day.stored(order, 15, 200);
        day.row(order, 15, if order == "soft-decline" { "declined" } else { "paid" });
    }
    day.paid("twice", 10).id("first");
    day.paid("one-id", 10);
    day.paid("soft-decline", 10).id("charged");
    day.compare().lists(&["0100", "one-id", "soft-decline", "twice"], &[]);
}

#[test]
fn the_fee_or_conversion_of_a_retry_is_no_certain_charge() {
    let mut day = Day::new();
    // The seconds of the retry's key, of its payment, and of its further rows.
    for (order, done, paid, further) in [
        ("quick", 11, 10, 11),
        ("slow", 35, 20, 34),
        ("late-fee", 14, 13, 25),
        ("twice", 20, 19, 19),
    ] {
        day.stored(order, 10, 500);
        day.stored(order, done, 201);
        day.paid(order, paid);
        for currency in ["USD", "EUR"] {
            day.paid(order, further).id(&format!("{order}-{currency}"));
        }
    }
    day.paid("twice", 9).id("first");
    day.lost("stalled", 10);
    day.paid("stalled", 30).id("stall");
    day.sell("stalled", 200);
    day.compare().lists(&["0100", "stalled", "twice"], &["late-fee", "quick", "slow"]);
}

#[test]
fn another_step_of_the_order_explains_no_payment() {
    let mut day = Day::new();
    day.stored("created", 8, 201);
    day.key("cancelled", 12, 200, json!({ "request": { "path": "/cancel" } }));
    for order in ["created", "cancelled"] {
        day.stored(order, 10, 500);
        day.paid(order, 8);
    }
    day.compare().lists(&["0100", "cancelled", "created"], &[]);
}

#[test]
fn only_a_key_that_the_export_clears_stays_off_the_list() {
    let mut day = Day::new();
    day.lost("declined", 0);
    day.row("declined", 1, "declined");
    for order in ["awaits", "awaits-paid"] {
        day.key(order, 0, 0, json!({ "awaits_retry_until": at(9000) }));
    }
    day.paid("awaits-paid", 1);
    day.lost("", 0);
    day.key("resent", 0, 0, json!({ "earlier_attempt_may_have_run": true }));
    day.key("hangs", 0, 0, json!({ "state": "in_progress", "cause": null }));
    day.lost("outside", 2000);
    day.lost("late", 0);
    day.paid("late", 200);
    day.run_with(&["--until", &at(3000)])
        .lists(&["0100", "awaits-paid"], &["", "hangs", "late", "outside", "resent"]);
}

#[test]
fn a_key_is_on_the_list_if_the_search_says_that_it_may_have_paid() {
    let mut day = Day::new();
    day.key("refused-resend", 0, 409, json!({ "earlier_attempt_may_have_run": true }));
    day.stored("refused", 0, 409);
    day.key("event", 0, 0, json!({ "event": true }));
    let printed = day.run();
    day.is_decided(printed.lists(&["0100"], &["refused-resend"]), &[]);
    assert_eq!(printed.column("charged", "error"), ["timed-out", "409"]);
}

#[test]
fn one_odd_row_concerns_the_keys_near_it_and_a_wrong_count_all() {
    let mut day = Day::new();
    for second in (4700..4705).chain(5300..5305) {
        day.sell(&format!("c{second}"), second);
    }
    day.lost("distant", 5000);
    day.run_on(day.export(), 99, &[]).lists(&["0100"], &["0200", "distant"]);
    day.paid("stray", 20);
    day.run().lists(&["0100"], &["0200"]);
    day.rows.pop();
    day.stored("missing", 5010, 201);
    day.run().lists(&["0100"], &["distant"]);
}

#[test]
fn slow_payments_do_not_extend_the_export_beyond_its_rows() {
    let mut day = Day::new();
    day.set(json!({ "request_timeout": "600s" }));
    for number in 0..5 {
        day.sell(&format!("early{number}"), number - 700);
        day.stored(&format!("slow{number}"), 700 + number, 201);
        day.paid(&format!("slow{number}"), 310 + number);
    }
    day.compare().lists(&["0100"], &["0200"]);
}

#[test]
fn a_slow_payment_makes_no_402_after_the_export_look_filtered() {
    let mut day = Day::new();
    day.set(json!({ "request_timeout": "600s" }));
    for number in 0..5 {
        day.sell(&format!("later{number}"), 700 + number);
    }
    day.stored("slow", 1100, 201);
    day.paid("slow", 690);
    day.stored("refused", 900, 402);
    day.compare().lists(&["0100"], &[]);
}
