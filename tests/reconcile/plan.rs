//! Mistakes in `reconcile.yaml` and in the command line.

use std::fs;

use oncegate_core::text::encodings;
use serde_json::json;

use crate::day::Day;

const FILE: &str = r#"# The shop's routes
routes:
  charges:
    reference: order
    request_timeout: 30s
    exports_cover_everything: true
    answer:
      status: 201
      body: '{"id": "${Payment}"}'
    exports:
      shop: { reference: Order, id: Payment, time: Created, status: Status, paid: paid }
"#;

fn with_old_result() -> Day {
    let mut day = Day::new();
    day.stored("refused", 200, 402);
    day.row("refused", 200, "declined");
    fs::create_dir(day.path("reconciled")).unwrap();
    day.save("reconciled/release.csv", "id\n");
    day
}

#[test]
fn the_file_is_read_however_an_editor_saves_it() {
    let day = Day::new();
    day.run();
    for saved in encodings(&FILE.replace('\n', "\r\n")) {
        day.save("reconcile.yaml", saved);
        day.is_decided(&day.repeat(), &[]);
    }
}

#[test]
fn each_mistake_is_named_with_its_line() {
    let day = Day::new();
    day.run();
    day.save(
        "reconcile.yaml",
        FILE.replace("30s", "30").replace("paid: paid", "payd: paid").replace("201", "402"),
    );
    let printed = day.repeat();
    printed.says("reconcile.yaml:5:").says("reconcile.yaml:8:").is_refused("did you mean `paid`?");
}

#[test]
fn a_wrong_column_writes_nothing_and_removes_earlier_results() {
    for (field, value, why) in [
        ("reference", json!("Payment"), "check `reference`"),
        ("reference", json!("Invoice"), "no column `Invoice`"),
        ("time", json!(["Note"]), "check `time`"),
        ("id", json!("Note"), "check `id`"),
        ("paid", json!(["ok"]), "check `status`, `paid`"),
        ("paid", json!(["paid", "Refunded"]), "`Refunded` doesn't mean that a payment is paid"),
        ("failed", json!(["PAID"]), "is also in `paid`"),
        ("pattern", json!("Order (\\d+)"), "is not a pattern"),
    ] {
        let mut day = with_old_result();
        day.set_column(field, value);
        day.run().is_refused(why);
    }
}

#[test]
fn a_wrong_route_writes_nothing_and_removes_earlier_results() {
    for (changes, why) in [
        (json!({ "reference": "invoice" }), "has the route's `reference`"),
        (json!({ "exports": { "shop": { "status": "Note", "paid": ["EUR"] } } }), "got a 402"),
        (json!({ "answer": { "body": r#"{"id":1${Payment}}"# } }), "in place of a number"),
        (json!({ "answer": { "body": r#"{"id":"\${Payment}"}"# } }), "in place of a number"),
        (json!({ "answer": { "body": r#"{"id":"${Charge}"}"# } }), "no column `Charge`"),
        (json!({ "answer": { "status": 204 } }), "not allowed with the status 204"),
        (json!({ "answer": { "headers": { "-A": "c" } } }), "not the name of a header"),
        (json!({ "answer": { "headers": { "A": "b\nC: d" } } }), "one line in ASCII"),
        (json!({ "shop": "own" }), "is not among this route's exports"),
    ] {
        let mut day = with_old_result();
        day.set(changes);
        day.run().is_refused(why);
    }
}

#[test]
fn a_wrong_option_writes_nothing_and_removes_earlier_results() {
    for (options, why) in [
        (&["--mistyped"][..], "unexpected argument"),
        (&["--mistyped", "--out", "reconciled"], "unexpected argument"),
        (&["--export=export.csv"], "like `shop=shop.csv`"),
        (&["--export=provider=export.csv"], "no route has the export `provider`"),
        (&["--export=shop=missing.csv"], "could not read missing.csv"),
        (&["--rows=shop=-1"], "a whole number"),
        (&["--rows=shop=1"], "names `shop` twice"),
        (&["--rows=provider=1"], "but no --export does"),
    ] {
        with_old_result().run_with(options).is_refused(why);
    }
    let day = with_old_result();
    day.run_only(&[]).is_refused("like `--export shop=shop.csv");
    day.run_on(day.export(), 0, &[]).is_refused("--rows must be above 0");
}
