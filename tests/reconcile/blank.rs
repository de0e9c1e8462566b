//! The file that the command prints if there is none.

use serde_json::json;

use crate::day::Day;

#[test]
fn it_has_the_routes_and_the_columns_and_works_once_it_is_filled_in() {
    let mut day = Day::new();
    day.key("", 0, 201, json!({ "route": "hooks", "event": true }));
    day.save("keys.json", day.list());
    day.save(
        "export.csv",
        format!("Payments, May\n{}", day.export().replace("Note", "\"a\u{2028}b: #c\"")),
    );

    let printed = day.repeat();

    printed
        .says("Its columns are `Payment`, `Order`, `Created`, `Status`, `a")
        .is_refused("this is a blank one");
    assert!(!printed.stdout.contains("hooks"), "{}", printed.stdout);
    // A shell creates the file before the command runs.
    day.save("reconcile.yaml", "");
    assert_eq!(day.repeat().stdout, printed.stdout);
    day.save("reconcile.yaml", &printed.stdout);
    day.repeat().is_refused("routes.charges.exports.shop.reference");

    let mut filled = printed
        .stdout
        .replace("everything: false", "everything: true")
        .replace("status:\n", "status: 201\n");
    for (field, value) in [
        ("request_timeout", "30s"),
        ("body", "'{}'"),
        ("reference", "Order"),
        ("id", "Payment"),
        ("time", "Created"),
        ("status", "Status"),
        ("paid", "[paid]"),
        ("failed", "[declined]"),
    ] {
        filled = filled.replace(&format!(" {field}: #"), &format!(" {field}: {value} #"));
    }
    day.save("reconcile.yaml", filled);
    day.is_decided(&day.repeat(), &[]);
}
