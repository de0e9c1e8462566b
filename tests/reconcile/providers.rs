//! Several exports of one route, and several routes in one run.

use serde_json::json;

use crate::{
    day::{DAY, Day, Payment, layout, route},
    printed::Printed,
};

/// The provider has all rows that the shop has so far.
fn with_provider() -> (Day, Vec<Payment>) {
    let mut day = Day::new();
    day.set(json!({ "exports": { "provider": layout() } }));
    let provider = day.rows.clone();
    (day, provider)
}

fn run(day: &Day, others: &[(&str, &[Payment])]) -> Printed {
    let options: Vec<_> =
        others.iter().flat_map(|(name, rows)| day.options_of(name, rows)).collect();
    day.run_with(&options.iter().map(String::as_str).collect::<Vec<_>>())
}

/// Adds a route whose keys follow those of `charges`. Its only export has its name. Returns the rows of its controls.
fn add_later_route(day: &mut Day, name: &str, status: &str) -> Vec<Payment> {
    let mut later = route();
    (later["shop"], later["exports"]) = (name.into(), json!({ name: layout() }));
    later["exports"][name]["paid"] = json!([status]);
    day.file["routes"][name] = later;
    let mut rows = Vec::new();
    for second in (-200..-190).chain(200..210) {
        let order = format!("{name}{}", second + 1000);
        day.sell(&order, second - 1);
        day.key(&order, second, 200, json!({ "route": name }));
        rows.push(Payment::new(&order, second, status));
    }
    for second in 100..130 {
        day.sell(&format!("single{second}"), second);
    }
    rows
}

#[test]
fn a_payment_that_only_the_provider_has_is_never_released() {
    let (mut day, mut provider) = with_provider();
    let (pending, stored) = (day.lost("0300", 0), day.stored("0400", 2, 500));
    day.row("0300", 1, "pending");
    day.stored("0500", 2, 500);
    let never = day.stored("never", 3, 500);
    provider.extend(["0200", "0300", "0400"].map(|order| Payment::new(order, 1, "paid")));
    provider.push(Payment::new("0500", 1, "pending"));
    provider[11].note("=1+1;@A1");

    let printed = run(&day, &[("provider", &provider)]);

    assert_eq!(
        (printed.ids("provider-only"), printed.released()),
        (vec![&*day.absent, &pending], vec![&*never])
    );
    assert_eq!(printed.ids("resolve"), [&day.ran]);
    printed.checks(&stored, "never release").lists(&["0100", "0200", "0300", "0400"], &["0500"]);
    let row = &printed.files["provider-only"][0];
    let cells = ["status", "body", "response_headers", "provider.Payment", "provider.Note"]
        .map(|it| &*row[it]);
    assert_eq!(cells, ["", "", "Content-Type: application/json", "'p0200", "'=1+1;'@A1"]);
    let cells = ["key_id", "error", "shop", "provider", "route"]
        .map(|it| &*printed.files["charged"][1][it]);
    assert_eq!(cells, [&day.absent, "timed-out", "no payment", "'p0200 (paid)", "charges"]);
    let release =
        day.command(&["release", "--ids=reconciled/provider-only.csv", "--reason=r", "--yes"]);
    assert_eq!(release.says("its payments have run").code, 2);
}

#[test]
fn the_shop_must_show_that_it_lacks_the_payment() {
    let (mut day, mut provider) = with_provider();
    provider.push(Payment::new("0200", 1, "paid"));
    let options = day.options_of("provider", &provider);
    let options = options.each_ref().map(String::as_str);
    day.run_on(day.export(), 99, &options)
        .checks(&day.absent, "shop: no row, but the export may be incomplete");
    day.run_only(&options)
        .checks(&day.absent, "shop: this run has no such --export. provider: paid");
    day.row("0200", 1, "refunded");
    day.run_with(&options).checks(&day.absent, "shop: refunded");
}

#[test]
fn a_refund_a_failure_or_a_second_payment_at_the_provider_is_no_success() {
    for (rows, why) in [
        (&[("a", "paid"), ("a", "refunded")][..], "provider: paid, but also refunded"),
        (&[("a", "declined")], "provider: only failed"),
        (&[("a", "pending")], "provider: pending"),
        (&[("a", "paid"), ("b", "paid")], "provider: several payments"),
    ] {
        let (day, mut provider) = with_provider();
        provider.pop();
        provider
            .extend(rows.iter().map(|(id, status)| Payment::new("0100", 1, status).id(id).clone()));
        assert!(
            run(&day, &[("provider", &provider)]).checks(&day.ran, why).ids("resolve").is_empty()
        );
    }
    let (mut day, provider) = with_provider();
    day.is_decided(
        run(&day, &[("provider", &provider[..10])]).says("no other export confirms"),
        &[],
    );
    day.set(json!({ "exports": { "second": layout() } }));
    day.is_decided(&run(&day, &[("provider", &provider), ("second", &provider[..10])]), &[]);
    run(&day, &[("provider", &provider), ("second", &provider)])
        .checks(&day.ran, "several providers");
}

#[test]
fn several_files_with_one_name_are_one_export() {
    let (mut day, mut first) = with_provider();
    let before = day.rows.len();
    for second in (-250..-245).chain(250..255) {
        day.sell(&format!("other{}", second + 1000), second);
    }
    let mut second = day.rows[before..].to_vec();
    second.push(Payment::new("0200", 1, "paid"));
    first.truncate(11);
    let ([first, _], _) = (day.options_of("provider", &first), day.options_of("second", &second));
    let printed = day.run_with(&[&first, "--export=provider=second.csv", "--rows=provider=22"]);
    assert_eq!((printed.code, printed.ids("provider-only")), (0, vec![&*day.absent]));
    day.run_with(&[&first, "--rows=provider=11"]).is_withheld("10 of 20 controls are missing");
}

#[test]
fn a_route_with_a_missing_doubted_or_damaged_export_holds_up_no_other() {
    let mut day = Day::new();
    let refunds = add_later_route(&mut day, "refunds", "succeeded");
    day.file["routes"]["refunds"]["reference"] = "refund".into();
    for key in day.keys.iter_mut().filter(|key| key["route"] == "refunds") {
        key["references"]["refund"] = key["references"]["order"].clone();
    }
    let lost =
        day.key("c700", 0, 0, json!({ "route": "refunds", "references": { "refund": "r1" } }));
    day.key("x", 0, 0, json!({ "route": "payouts" }));

    let printed = run(&day, &[("refunds", &refunds)]);
    assert_eq!((printed.code, printed.released()), (0, vec![&*day.absent, &lost]));
    printed.says("the file lacks the route payouts, whose 1 unknown key");

    for (printed, code, why) in [
        (run(&day, &[]), 3, "no such --export"),
        (
            run(&day, &[("refunds", &[&refunds[..7], &refunds[8..]].concat())]),
            3,
            "may be incomplete",
        ),
        (run(&day, &[("refunds", &refunds[..3])]), 1, "an error kept this route"),
    ] {
        assert_eq!(
            (printed.code, printed.released()),
            (code, vec![&*day.absent]),
            "{}",
            printed.text
        );
        printed.checks(&lost, why).lists(&["0100"], &["r1"]);
    }

    day.file["routes"]["refunds"]["exports"]["refunds"]["paid"] = json!(["succeeded", "refunded"]);
    run(&day, &[("refunds", &refunds)]).checks(&lost, "can stand in the row of a charge");
}

#[test]
fn a_later_step_is_resolved_by_an_export_of_its_own_but_never_released() {
    for (name, status) in [("captures", "captured"), ("refunds", "refunded")] {
        let mut day = Day::new();
        let mut shop = add_later_route(&mut day, name, status);
        day.file["routes"][name]["exports"]["provider"] =
            day.file["routes"][name]["exports"][name].clone();
        let mut provider = shop.clone();
        let [both, only, neither, repeated] =
            ["both", "only", "neither", "repeated"].map(|order| {
                day.sell(order, -1);
                day.key(order, 0, 0, json!({ "route": name }))
            });
        day.key("repeated", 60, 409, json!({ "route": name }));
        shop.extend(["both", "repeated"].map(|order| Payment::new(order, 1, status)));
        provider.extend(["both", "only", "repeated"].map(|order| Payment::new(order, 1, status)));
        // The shop's row of this order can be older than its export.
        day.stored("old", -DAY / 2, 201);
        let old = day.key("old", 0, 0, json!({ "route": name }));
        provider.push(Payment::new("old", 1, status));

        let printed = run(&day, &[(name, &shop), ("provider", &provider)]);

        let resolved: Vec<_> =
            printed.ids("resolve").into_iter().filter(|id| *id != day.ran).collect();
        assert_eq!(
            (resolved, printed.ids("provider-only")),
            (vec![&*both], vec![&*only]),
            "{printed:#?}"
        );
        printed
            .checks(&neither, "another key")
            .checks(&repeated, "another key")
            .checks(&old, "provider: paid");
        assert_eq!(printed.released(), [&day.absent]);
    }
}

#[test]
fn an_export_of_charges_neither_resolves_nor_releases_a_refund() {
    let mut day = Day::new();
    add_later_route(&mut day, "refunds", "paid");
    day.sell("recent", -1);
    let [recent, expired] =
        ["recent", "expired"].map(|order| day.key(order, 0, 0, json!({ "route": "refunds" })));

    // The file has the same export for both routes.
    day.file["routes"]["refunds"] = route();
    let by_name = run(&day, &[]);
    // Only the orders without a refund show that these are charges.
    day.file["routes"]["refunds"] = json!({ "shop": "copy", "exports": { "copy": layout() } });
    for field in ["reference", "request_timeout", "answer", "exports_cover_everything"] {
        day.file["routes"]["refunds"][field] = route()[field].clone();
    }
    let by_content = run(&day, &[("copy", &day.rows)]);

    for printed in [by_name, by_content] {
        assert_eq!(printed.released(), [&day.absent]);
        printed
            .checks(&recent, "another key of its order can have written")
            .checks(&expired, "may follow another");
    }
}

#[test]
fn only_evidence_shows_that_a_paid_row_is_not_that_of_the_authorization() {
    // Each order is captured at once, and has one row.
    let mut day = Day::empty();
    for second in (-300..-290).chain(300..310).chain([0]) {
        let (order, status) = (format!("o{}", second + 1000), if second == 0 { 0 } else { 200 });
        day.sell(&order, second - 1);
        day.absent = day.key(&order, second, status, json!({ "route": "captures" }));
    }
    let is_checked = |day: &Day| {
        day.run().checks(&day.absent, "another key of its order can have written");
    };
    day.file["routes"]["captures"] = route();
    is_checked(&day);
    day.set_column("paid", ["paid", "settled", "processing"]);
    is_checked(&day);
    day.set(json!({ "shop": "copy" }));
    day.file["routes"]["charges"]["exports"] = json!({ "copy": layout() });
    day.run_with(&["--export=copy=export.csv"]).checks(&day.absent, "another key of its order");
    let holds: Vec<_> = day.rows.iter().map(|row| row.clone().id("hold").clone()).collect();
    assert_eq!(run(&day, &[("copy", &holds)]).ids("resolve"), [&day.absent]);
    day.judge_only("captures");
    is_checked(&day);
    // Abandoned carts say nothing about an authorization.
    for second in 0..20 {
        day.key(&format!("cart{second}"), second, 201, json!({ "request": { "path": "/carts" } }));
    }
    is_checked(&day);

    // A few such orders can have been cancelled.
    for number in 0..5 {
        is_checked(&day);
        day.stored(&format!("uncaptured{number}"), 5, 201);
        day.row(&format!("uncaptured{number}"), 5, "authorized");
    }
    assert_eq!(day.run().ids("resolve"), [&day.absent]);
    day.sell("paid-without-a-capture", 5);
    is_checked(&day);
}

#[test]
fn a_decline_before_the_authorization_keeps_no_capture_from_being_resolved() {
    let mut day = Day::empty();
    day.judge_only("captures");
    for second in (-300..-290).chain(300..310).chain([0]) {
        let (order, status) = (format!("o{}", second + 1000), if second == 0 { 0 } else { 200 });
        day.stored(&order, second - 90, 402);
        day.stored(&order, second - 60, 201);
        day.ran = day.key(&order, second, status, json!({ "route": "captures" }));
        day.paid(&order, second);
    }
    assert_eq!(day.run().ids("resolve"), [&day.ran]);
    // The row of the authorization doesn't show when it got its status.
    day.rows[20].second = -60;
    day.run().checks(&day.ran, "began before this attempt");
}

#[test]
fn a_key_needs_a_person_if_another_route_has_its_order_under_another_name() {
    let mut day = Day::new();
    day.file["routes"]["v2"] = route();
    day.file["routes"]["v2"]["reference"] = "invoice".into();
    day.is_decided(&day.run(), &[]);
    for invoice in ["100", "200"] {
        day.key("", 10, 201, json!({ "route": "v2", "references": { "invoice": invoice } }));
    }
    day.run().checks(&day.absent, "in another reference").checks(&day.ran, "in another reference");
}

#[test]
fn a_payment_that_an_export_of_refunds_names_is_no_success() {
    let (mut day, mut provider) = with_provider();
    let mut refunds = add_later_route(&mut day, "refunds", "succeeded");
    let keys = [("0300", 0), ("INV 17", 0), ("0400", 500)];
    let [kept, spaced, stored] = keys.map(|(order, status)| {
        day.paid(order, 1);
        day.stored(order, 0, status)
    });
    provider.extend_from_slice(&day.rows[11..]);
    provider.push(Payment::new("0200", 1, "paid"));
    // Somebody has refunded both by hand, so they have no keys.
    refunds.push_mut(Payment::new("r1", 60, "succeeded")).note("For order #0100.");
    refunds.push_mut(Payment::new("r2", 60, "succeeded")).note("p0200");
    refunds.extend(
        ["INV 17", "0400"].map(|order| Payment::new(order, 60, "succeeded").id("r").clone()),
    );

    let printed = run(&day, &[("provider", &provider), ("refunds", &refunds)]);

    printed
        .checks(&day.ran, "an export of refunds has")
        .checks(&day.absent, "an export of refunds has");
    printed.checks(&spaced, "an export of refunds has").checks(&stored, "never release");
    assert_eq!(printed.ids("resolve"), [&kept]);
}

#[test]
fn a_status_that_successful_payments_have_shows_no_missing_order() {
    let (mut day, mut provider) = with_provider();
    day.stored("sent", 100, 201);
    for (order, second) in [("sent", 100), ("0200", 1)] {
        day.row(order, second, "shipped");
        provider.push(Payment::new(order, second, "paid"));
    }
    run(&day, &[("provider", &provider)])
        .checks(&day.absent, "successful payments have its status");
}

#[test]
fn only_failed_payments_is_no_reason_if_another_key_may_have_paid() {
    let mut day = Day::new();
    day.key("0200", -100, 201, json!({ "route": "v1" }));
    day.row("0200", 1, "declined");
    day.run().checks(&day.absent, "no paid row, but another key");
}
