//! When an export looks complete, so that a missing row counts.

use serde_json::{Value, json};

use crate::day::{DAY, Day, at};

#[test]
fn an_outage_without_rows_needs_the_count_of_the_source() {
    let mut day = Day::new();
    day.rows.pop();
    for wrong in [9, 11] {
        day.run_on(day.export(), wrong, &[]).is_withheld(&format!("the source has {wrong} rows"));
    }
    assert_eq!(day.run().says("A missing row proves nothing").released().len(), 2);
}

#[test]
fn the_count_excuses_no_repeated_row_and_no_missing_control() {
    let mut day = Day::new();
    day.rows.push(day.rows[0].clone());
    day.run().is_withheld("11 different ones");
    day.rows.pop();
    day.stored("gap", 10, 201);
    day.run().is_withheld("1 of 11 controls are missing").checks(&day.absent, "may be incomplete");
    day.row("gap", 9, "declined");
    day.row("gap", DAY, "refunded");
    day.run().is_withheld("1 of 11 controls are missing");
}

#[test]
fn an_export_that_ends_within_a_row_releases_nothing() {
    let day = Day::new();
    day.run_on(day.export() + "p0200,02", 12, &[])
        .is_withheld("line 13")
        .checks(&day.absent, "cut off");
}

#[test]
fn one_file_must_span_the_incident() {
    let mut day = Day::new();
    let late = day.rows.split_off(5);
    day.options_of("late", &late);
    day.run_on(day.export(), 11, &["--export=shop=late.csv"]).is_withheld("one file must span");
}

#[test]
fn a_missing_page_releases_nothing() {
    let mut day = Day::new();
    for number in 1..=60 {
        day.lost(&format!("o{number}"), number);
        if number % 6 != 0 {
            day.paid(&format!("o{number}"), number);
        }
    }
    assert_eq!(day.run().released().len(), 11);
    let count = day.rows.len();
    day.rows.retain(|row| !(20..35).contains(&row.second));
    day.run_on(day.export(), count, &[]).is_withheld("the source has 61 rows");
    day.run_only(&["--export=shop=export.csv"]).is_withheld("a page may be missing");
}

#[test]
fn an_export_that_is_sorted_by_status_releases_nothing() {
    let mut day = Day::new();
    for number in 0..5 {
        day.row(&format!("o{number}"), -100, "pending");
    }
    day.run().is_withheld("sorted by status");
    let printed = day.compare();
    day.is_decided(&printed, &[]);
}

#[test]
fn a_missing_decline_reveals_a_filter() {
    let mut day = Day::new();
    day.stored("old", -DAY, 402);
    day.is_decided(&day.run(), &[]);
    day.stored("refused", 200, 402);
    day.run().is_withheld("1 key that got a 402 is missing");
}

#[test]
fn declines_refunds_and_totals_withhold_nothing() {
    let mut day = Day::new();
    day.row("freed", 1, "received");
    day.row("freed", 2, "declined");
    day.row("", 3, "declined");
    day.row("older", 4, "refunded");
    day.paid("oldest", 5).note("Refund");
    let export = day.export().replace("Note", "Type");
    for totals in ["Total,,,,99.50\n", ",,,,99.50", "16,Total:\n", "(16 rows)\n"] {
        day.is_decided(&day.read(format!("{export}{totals}")), &[]);
    }
}

#[test]
fn a_row_that_can_be_the_payment_of_any_key_withholds_both_files() {
    let mut day = Day::new();
    day.stored("error", 0, 500);
    day.row("", 0, "declined");
    for (order, second, status) in [
        ("", 1, "pending"),
        ("", 1, "refunded"),
        ("NULL", 1, "paid"),
        ("unheard-of", 1, "paid"),
        ("", 90, "paid"),
    ] {
        day.row(order, second, status);
        day.run().says("1 row belongs to no key").is_withheld("line 14 of export.csv");
        day.rows.pop();
    }
}

#[test]
fn a_payment_without_a_key_does_not_pass_for_a_refund() {
    for (status, column, cell) in [
        ("paid", "refunded_amount", "1.00"),
        ("pending", "refund_type", "refund"),
        ("partially_refunded", "Note", ""),
        ("refund_failed", "Note", ""),
        ("paid", "Type", "no refund"),
    ] {
        let mut day = Day::new();
        day.row("shop-0200", 1, status).note(cell);
        day.read(day.export().replace("EUR", "").replace("Note", column)).is_withheld("line 13 of");
    }
}

#[test]
fn a_distant_row_still_decides_whether_a_stray_has_failed() {
    let mut day = Day::new();
    day.row("other", 1, "received");
    day.row("other", DAY, "declined");
    day.is_decided(&day.run(), &[]);
    day.paid("other", -DAY);
    day.run().is_withheld("1 row belongs to no key");
}

#[test]
fn twenty_strays_are_named() {
    let mut day = Day::new();
    for number in 0..30 {
        day.paid(&format!("stray{number}"), 1);
    }
    day.run().is_withheld("line 32 of export.csv, and 10 more");
}

#[test]
fn keys_outside_the_time_of_the_export_hold_up_no_others() {
    let mut day = Day::new();
    // The second key's call can have begun before the export's first row.
    let outside = [day.lost("old", -3 * DAY), day.stored("slow", -280, 500), day.lost("new", 990)];
    for number in 0..20 {
        day.stored(&format!("then{number}"), number - 3 * DAY, 201);
    }
    for row in day.rows.clone() {
        day.row(&row.order, row.second, "received");
    }
    let printed = day.compare();
    day.is_decided(printed.says("by hand"), &[]);
    for id in &outside {
        printed.checks(id, "outside the export's time");
    }
}

#[test]
fn an_export_that_ends_before_the_last_control_releases_nothing() {
    let mut day = Day::new();
    day.stored("later", 500, 201);
    day.run().is_withheld("to 2026-05-05 13:11:30 UTC");
}

#[test]
fn the_export_must_pass_the_end_of_the_whole_incident() {
    let mut day = Day::new();
    for second in [500, 1000, 1500] {
        day.lost(&format!("o{second}"), second);
    }
    day.run().is_withheld("5 after 2026-05-05 13:25:30");
    for second in 1600..1605 {
        day.sell(&format!("late{second}"), second);
    }
    assert_eq!(day.run().released().len(), 4);
    // This can be the payment of the first key, too.
    day.paid("", 1500);
    day.run().is_withheld("line 18 of").lists(&["0100"], &["0200", "o1000", "o1500", "o500"]);
}

#[test]
fn an_occasional_500_does_not_make_an_outage_endless() {
    let mut day = Day::new();
    for second in (500..5000).step_by(500) {
        day.stored(&format!("o{second}"), second, 500);
    }
    day.is_decided(&day.run(), &[]);
}

/// Fails a call every 40 seconds for three hours, among payments that succeed.
fn failing_steadily(seconds: i64, mut more: Value) -> Day {
    let mut day = Day::new();
    day.keys.truncate(10);
    day.rows.truncate(10);
    for second in (0..3 * 3600).step_by(40) {
        more["begun_at"] = at(second - seconds).into();
        day.key(&format!("e{second}"), second, 0, more.clone());
        day.sell(&format!("s{second}"), second + 20);
    }
    day
}

#[test]
fn quick_failures_prolong_no_outage() {
    for cause in ["status-502", "status-503", "interrupted"] {
        // The last five keys have too few controls after them.
        assert_eq!(failing_steadily(5, json!({ "cause": cause })).run().released().len(), 265);
    }
}

#[test]
fn endless_failures_that_may_be_stalls_settle_nothing_and_say_why() {
    for (seconds, more) in [
        (1, json!({ "cause": "timed-out" })),
        (1, json!({ "cause": "status-504" })),
        (1, json!({ "cause": "holder-gone" })),
        (1, json!({ "cause": "status-502", "attempt": 2 })),
        (6, json!({ "cause": "status-502" })),
    ] {
        failing_steadily(seconds, more)
            .run()
            .is_withheld("For 265 of them, the outage goes on beyond the export");
    }
}

#[test]
fn a_quick_failure_waits_for_the_end_of_a_stall_around_it() {
    let mut day = Day::new();
    day.keys[11]["cause"] = "status-502".into();
    day.lost("stalled", 500);
    day.run().is_withheld("the outage goes on");
    // The window hides the later key, but not its stall.
    day.run_with(&["--until", &at(100)]).is_withheld("the outage goes on");
}

#[test]
fn a_quiet_route_looks_further_for_controls_that_share_no_reference() {
    let mut day = Day::new();
    day.stored("c1304", -DAY, 402);
    day.sell("distant", 2000);
    day.is_decided(&day.run(), &[]);
}

#[test]
fn completed_keys_without_references_are_explained() {
    let mut day = Day::new();
    day.stored("", 0, 500);
    for key in &mut day.keys[..10] {
        key["references"] = json!({});
    }
    day.run().is_refused("`store_key: true`");
    day.keys.drain(10..12);
    day.run().is_refused("`store_key: true`");
}
