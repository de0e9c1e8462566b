//! What the rows of one export say about a key.

use serde_json::{Value, json};

use crate::day::{DAY, Day, at};

#[test]
fn a_release_needs_the_word_that_the_exports_cover_everything_and_a_count() {
    let mut day = Day::new();
    let printed = day.run();
    day.is_decided(&printed, &[]);
    assert_eq!(printed.column("release", "fencing_token"), ["t7"]);
    for blind_spot in [
        "without pending",
        "filtered to \"paid\"",
        "second provider",
        "missing page or a row limit",
    ] {
        printed.says(blind_spot);
    }
    printed
        .says("only after the provider")
        .says("keys release --ids reconciled/release.csv --reason");

    let uncounted = day.run_only(&["--export=shop=export.csv"]);
    uncounted.is_withheld("with --rows shop=COUNT").checks(&day.absent, "may be incomplete");
    assert_eq!(uncounted.ids("resolve"), [&day.ran]);

    day.set(json!({ "exports_cover_everything": false }));
    let printed = day.run();
    printed
        .checks(&day.absent, "no row, but `exports_cover_everything` is not true")
        .lists(&["0100"], &[]);
    assert_eq!(
        (printed.code, printed.files.len(), printed.text.contains("keys release")),
        (0, 4, false)
    );
}

#[test]
fn each_doubtful_key_goes_to_a_person_with_its_reason() {
    let mut day = Day::new();
    day.stored("old", -DAY, 201);
    let probe = |result| json!({ "result": result, "detail": "", "times": 1, "since": at(0), "last": at(0) });
    let found_earlier = json!({ "probe": probe("not-found"), "release_held_back": { "reason": "found", "detail": "" } });
    let mut reasons = vec![
        (day.lost("", 0), "no such reference"),
        (day.lost("old", 0), "another key"),
        (day.lost("007", 0), "another key"),
        (day.lost("7", 0), "another key"),
        (day.lost("Straße", 0), "another key"),
        (day.lost("STRASSE", 0), "another key"),
        (day.key("resent", 0, 0, json!({ "awaits_retry_until": at(DAY) })), "next retry"),
        (day.key("running", 0, 0, json!({ "may_still_run_seconds": 9 })), "may have run"),
        (day.key("seen", 0, 0, json!({ "probe": probe("several") })), "may have run"),
        (day.key("seen-earlier", 0, 0, found_earlier), "may have run"),
        (day.lost("0042", 0), "similar reference"),
    ];
    day.paid("42", -DAY);
    for (order, why, rows) in [
        ("declined", "only failed", &[(1, "received"), (2, "declined")][..]),
        ("pending", "pending", &[(1, "declined"), (2, "pending")]),
        ("refunded", "also refunded", &[(1, "paid"), (1, "refunded")]),
        ("settled", "also refunded", &[(1, "paid"), (5, "refunded"), (DAY, "settled")]),
        ("early", "before this", &[(-60, "paid")]),
        ("late", "after this", &[(60, "paid")]),
        ("repeated", "one id", &[(1, "paid"), (3, "paid")]),
        ("twice", "several payments", &[(1, "paid")]),
        ("bare", "also refunded", &[(1, "paid")]),
        ("crowded", "too many rows", &[(1, "paid"); 50]),
    ] {
        reasons.push((day.lost(order, 0), why));
        for (second, status) in rows {
            day.row(order, *second, status);
        }
    }
    day.paid("twice", 1).id("other");
    day.row("", DAY, "refunded").id("pbare");

    let printed = day.run_on(day.export(), day.rows.len() - 49, &[]);

    day.is_decided(&printed, &[]);
    assert_eq!(printed.ids("check").len(), reasons.len());
    for (id, why) in &reasons {
        printed.checks(id, why);
    }
}

#[test]
fn usual_events_and_an_earlier_decline_leave_a_payment_paid() {
    let mut day = Day::new();
    for row in day.rows.clone() {
        day.row(&row.order, row.second, "received");
        day.row(&row.order, row.second + 3600, "settled");
    }
    day.row("0100", -900, "declined").id("first");
    day.is_decided(&day.run(), &[]);
}

#[test]
fn a_stored_5xx_is_released_only_if_its_order_has_no_payment() {
    let mut day = Day::new();
    day.keys.truncate(10);
    let absent = day.stored("0200", 0, 500);
    day.stored("invalid", 0, 400);
    day.stored("again", 400 - DAY, 201);
    let reasons = [
        (day.stored("0100", 20, 500), "never release"),
        (day.stored("again", 21, 500), "another key"),
        (
            day.key("resent", 22, 500, json!({ "earlier_attempt_may_have_run": true })),
            "may have run",
        ),
    ];

    let printed = day.run();

    assert_eq!((printed.ids("release-5xx"), printed.released().len()), (vec![&*absent], 1));
    assert_eq!(
        (printed.ids("resolve").len(), printed.column("check", "stored")),
        (0, vec!["500"; 3])
    );
    for (id, why) in &reasons {
        printed.checks(id, why);
    }
    printed.says("keys release --completed --ids reconciled/release-5xx.csv");
}

#[test]
fn a_refund_in_a_column_of_its_own_is_no_success() {
    let mut day = Day::new();
    let cells = ["", "0,00 €", "FALSE", "not_refunded", "19.99", "-0.01", "true", "partial"];
    let mut keys = Vec::new();
    for (number, cell) in cells.iter().enumerate() {
        keys.push(day.lost(&format!("o{number}"), 0));
        day.paid(&format!("o{number}"), 1).note(cell);
    }
    let export = day.export().replace("EUR", "0");
    day.is_decided(&day.read(export.replace("Note", "refunded_amount")), &keys[..4]);
    day.is_decided(&day.read(export.replace("Note", "Refundable")), &keys);
}

#[test]
fn what_most_controls_have_is_no_refund() {
    for cell in ["available", "Nein", "NA", "1{}.99"] {
        let mut day = Day::new();
        for (number, row) in day.rows.iter_mut().enumerate() {
            row.note(&cell.replace("{}", &number.to_string()));
        }
        day.lost("back", 0);
        day.paid("back", 1).note("Ja");
        let printed = day.read(day.export().replace("Note", "Erstattet"));
        day.is_decided(printed.says("most controls have in `erstattet`"), &[]);
    }
}

#[test]
fn the_output_explains_statuses_and_refunds() {
    let mut day = Day::new();
    day.run().says("every row counts as paid");
    day.row("", DAY, "refunded").id("refund");
    let printed = day.run();
    assert!(!printed.text.contains("warning"), "{}", printed.text);
    printed
        .says("11 `paid` (paid), 1 `refunded` (neither")
        .says("1 unpaid row without a reference");
    for (column, named) in [("Voided", "none"), ("Refunded", "`Refunded`")] {
        let printed = day.read(day.export().replace("EUR", "").replace("Note", column));
        printed.says(&format!("Columns read for refunds in export.csv: {named}.\n"));
    }
}

#[test]
fn a_resolved_key_is_no_control() {
    let mut day = Day::new();
    day.key("by-hand", 20, 201, json!({ "decided_by": "ann" }));
    day.is_decided(&day.run(), &[]);
    // Without verified operators, only its time shows that a key was resolved.
    day.keys[9]["since"] = at(500).into();
    day.run().is_withheld("5 after 2026-05-05 13:00:30");
}

#[test]
fn a_cell_stays_text() {
    let mut day = Day::new();
    let note = "\",\"paid\":false,\"x\":\"\\ ${Payment};=1+1\né";
    let key = day.lost("0300", 0);
    day.paid("0300", 1).note(note);
    day.lost("=2+2;@SUM(1)", 0);
    day.row("=2+2;@SUM(1)", 1, "pending").id("-1");
    let rounded = day.lost("0400", 0);
    day.paid("0400", 1).note("1.23457E+17");
    day.set(json!({ "answer": { "status": 200, "body": r#"{"note":"${Note}"}"# } }));

    let printed = day.run();

    day.is_decided(&printed, &[key]);
    let body = printed.column("resolve", "body")[1];
    assert_eq!(
        (body.parse::<Value>().unwrap(), body.contains(';')),
        (json!({ "note": note }), false)
    );
    let formula = &printed.checks(&rounded, "rounded").files["check"][0];
    assert_eq!(
        (&*formula["reference"], &*formula["payments"]),
        ("'=2+2;'@SUM(1)", "'shop: -1 (pending)")
    );
    let listed = printed.files["charged"].last().unwrap();
    assert_eq!((&*listed["reference"], &*listed["shop"]), ("'=2+2;'@SUM(1)", "'-1 (pending)"));
}

#[test]
fn only_a_json_number_is_stored_outside_a_string() {
    let mut day = Day::new();
    for (number, cell) in
        ["19.90", "19,90", "007", "NaN", "١", "1,\"paid\":false"].iter().enumerate()
    {
        day.lost(&format!("o{number}"), 0);
        day.paid(&format!("o{number}"), 1).note(cell);
    }
    day.set(json!({ "answer": { "body": r#"{"id":"\"${Payment}","amount":${Note}}"# } }));
    let printed = day.run();
    assert_eq!(printed.column("resolve", "body"), [r#"{"id":"\"po0","amount":19.90}"#]);
    assert_eq!(
        printed.column("check", "why"),
        ["the cell `Note` for the response is not a JSON number"; 6]
    );
}

#[test]
fn a_cell_adds_no_header_and_leaves_its_path_alone() {
    let mut day = Day::new();
    for (number, cell) in ["a\nSet-Cookie: b", "../admin", "a;=1"].iter().enumerate() {
        day.lost(&format!("o{number}"), 0);
        day.paid(&format!("o{number}"), 1).note(cell);
    }
    day.set(json!({ "answer": { "headers": { "Location": "/charges/${Note}" } } }));
    let printed = day.run();
    let headers = printed.column("resolve", "response_headers");
    assert_eq!(headers, ["Location: /charges/EUR\nContent-Type: application/json"]);
    assert_eq!(
        printed.column("check", "why").iter().filter(|why| why.contains("into a header")).count(),
        3
    );
}
