//! Runs that judge only the keys between `--from` and `--until`.

use serde_json::json;

use crate::day::{DAY, Day, LISTED, at};

#[test]
fn each_key_is_in_one_of_two_consecutive_windows() {
    let mut day = Day::new();
    let later = day.lost("0300", 10);
    day.is_decided(&day.run_with(&["--from", &at(0), "--until", &at(10)]), &[]);
    let printed = day.run_with(&["--from", &at(10), "--until", &at(20)]);
    assert_eq!((printed.ids("resolve").len(), printed.released()), (0, vec![&*later]));
}

#[test]
fn a_window_without_errors_gives_an_empty_list() {
    assert_eq!(Day::new().run_with(&["--from", &at(100)]).lists(&[], &[]).code, 0);
}

#[test]
fn a_night_without_payments_gives_an_empty_list() {
    let (mut day, night) = (Day::new(), ["--from", &at(1000), "--until", &at(9000)]);
    day.rows.clear();
    // In the second round, the keys of the last payments have expired.
    for _ in 0..2 {
        assert_eq!(day.run_with(&night).lists(&[], &[]).code, 0);
        day.keys.clear();
    }
    // An export with payments shows that this is the wrong list.
    day.run_on(day.export(), 3, &night).is_refused("no key of the route charges");
    day.stored("lost", 2000, 500);
    day.judge_only("chargse");
    day.run_with(&night).is_refused("no key of the route chargse");
}

#[test]
fn each_error_of_a_quiet_night_gets_maybe() {
    let (mut day, night) = (Day::new(), ["--from", &at(1000), "--until", &at(9000)]);
    day.rows.clear();
    day.stored("lost", 2000, 500);
    for number in 0..5 {
        // Some programs write no header if there is no row.
        let export = if number == 0 { "\n".to_owned() } else { day.export() };
        day.run_on(export, day.rows.len(), &night)
            .is_withheld("too few payments")
            .lists(&[], &["lost"]);
        day.sell(&format!("night{number}"), 3000 + number);
    }
    // With five payments, it is the export that is wrong.
    day.rows.clear();
    day.run_with(&night).is_refused("--rows must be above 0");
    day.run_on(day.export(), 5, &night).is_refused("a header, but no rows");
}

#[test]
fn a_window_that_the_list_cannot_show_is_refused() {
    let day = Day::new();
    day.run_with(&["--until", &at(LISTED + 60)]).is_refused("list the keys again");
    day.run_with(&["--from", &at(9), "--until", &at(8)]).is_refused("later than --until");
    day.run_with(&["--from", "2026-05-05 13:00"]).is_refused("write a time with its zone");
}

#[test]
fn a_gap_follows_the_retention_of_the_keys() {
    let mut day = Day::new();
    assert_eq!(day.run_with(&["--from", &at(LISTED - DAY)]).code, 0);
    day.key("brief", 3 * 3600, 500, json!({ "expires_at": at(5 * 3600) }));
    let printed = day.run_with(&["--from", &at(0)]);
    assert_eq!(printed.says("13:00:00 UTC to 2026-05-05 15:00:00 UTC have expired").code, 4);
}

#[test]
fn with_a_long_timeout_only_the_keys_that_the_export_does_not_cover_get_maybe() {
    let mut day = Day::empty();
    day.set(json!({ "request_timeout": "10m" }));
    for minute in -20..17 {
        day.sell(&format!("o{}", 100 + minute), 60 * minute);
    }
    day.stored("unpaid", 0, 500);
    day.stored("charged", 0, 500);
    day.paid("charged", 0);
    // Its server can still charge after the end of the export.
    day.key("uncovered", 500, 0, json!({ "cause": "status-502" }));
    day.run_with(&["--until", &at(600)]).lists(&["charged"], &["uncovered"]);
}
