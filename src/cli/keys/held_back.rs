//! The parts of `oncegate report` that show how the requests of each route have ended.

use super::{
    columns::NOTHING,
    table::{aligned, number, word},
};
use crate::admin::{
    types::{ByRoute, HeldBack, Key, Notice, Report, Topic},
    verdict::{
        blocks, is_second_payment,
        words::{minute, printable},
    },
};

/// The only column whose zeros are news.
const SUCCEEDED: &str = "SUCCEEDED";

/// Leaves out the tables and the columns that have nothing to say.
pub(super) fn tables(report: &Report, notes: &[Notice]) -> String {
    let about = |topic| notes.iter().filter(move |note| note.topic == topic);
    let note = |topic| about(topic).next().map_or("", |note| &note.text);
    let responses = report.responses.iter().map(|(route, it)| {
        let failures = number(report.stored_5xx.get(route));
        [printable(route), it.stored.to_string(), it.released.to_string(), failures]
    });
    let keys = |is_paid| {
        let all = report.blocked_keys.iter().filter(|it| !it.own_decline);
        all.filter(move |it| is_second_payment(it) == is_paid).map(|it| {
            let key = it.key.as_ref();
            let (route, status) =
                (word(key.map(|it| &*it.route)), number(key.and_then(Key::status)));
            [route, printable(&it.at), printable(&it.cause), status, printable(&it.id)]
        })
    };
    let attempts = report.attempts.iter().map(|(route, it)| {
        let last = it.last_success_at.as_deref().map(minute);
        [
            printable(route),
            it.succeeded.to_string(),
            it.failed.to_string(),
            word(last.as_deref()),
            it.failed_since_success.to_string(),
            word(it.last_cause.as_deref()),
        ]
    });
    let refusals = report.attempts.iter().flat_map(|(route, it)| {
        it.refused
            .iter()
            .map(|(code, count)| [printable(route), count.to_string(), printable(code)])
    });
    let cured = about(Topic::Cured403)
        .map(|note| format!("\nOn `{}`: {}\n", word(note.route.as_deref()), note.text));
    [
        section(
            "How requests ended, without replayed successes:",
            ["ROUTE", SUCCEEDED, "FAILED", "LAST SUCCESS", "FAILED SINCE", "LATELY WITH"],
            attempts,
        ),
        section("The gateway's own errors:", ["ROUTE", "REFUSED", "WITH"], refusals),
        section(
            "What the API's responses did to their keys:",
            ["ROUTE", "STORED", "RELEASED", "STORED 5XX"],
            responses,
        ),
        section(
            "Requests that a stored response kept from the API:",
            ["ROUTE", "HELD BACK", "BLOCKED", "BY"],
            rows(&report.held_back, &[]),
        ),
        section(
            note(Topic::BlockedKeys),
            ["ROUTE", "LAST BLOCKED", "BY", "STORED", "ID"],
            keys(false),
        ),
        section(
            "Paid orders that have refused a second payment:",
            ["ROUTE", "LAST REFUSED", "BY", "STORED", "ID"],
            keys(true),
        ),
        section(
            &format!(
                "Requests that protection would have held back.\n{}",
                note(Topic::WatchedRows)
            ),
            ["ROUTE", "REQUESTS", "BLOCKED", "THE API RESPONDED"],
            rows(&report.would_hold_back, &report.watched_routes),
        ),
        cured.collect(),
    ]
    .concat()
}

/// Empty if each first response is a 201. The headline counts those, and any other response can keep a
/// buyer from paying.
fn rows(routes: &ByRoute<Vec<HeldBack>>, watched: &[String]) -> impl Iterator<Item = [String; 4]> {
    let has_news = routes.values().flatten().any(|row| row.cause != "201");
    routes.iter().filter(move |_| has_news).flat_map(|(route, rows)| {
        let is_watched = watched.contains(route);
        rows.iter().map(move |row| {
            let then = row.then.as_ref().map_or_default(|then| format!(", then {then}"));
            let cause = printable(&format!("{}{then}", row.cause));
            [printable(route), row.count.to_string(), blocks(row, is_watched).to_owned(), cause]
        })
    })
}

fn section<const N: usize>(
    text: &str,
    titles: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    let rows: Vec<_> = rows.collect();
    let has_news = |column: usize| {
        let mut cells = rows.iter().map(|row| row[column].as_str());
        cells.any(|cell| titles[column] == SUCCEEDED || !["0", NOTHING].contains(&cell))
    };
    let columns: Vec<usize> = (0..N).filter(|column| has_news(*column)).collect();
    // The first column only names the route.
    if columns.len() <= 1 {
        return String::new();
    }
    let shown = |row: &[String; N]| columns.iter().map(|column| row[*column].clone()).collect();
    let lines: Vec<Vec<String>> =
        [titles.map(str::to_owned)].iter().chain(&rows).map(shown).collect();
    format!("\n{text}\n\n{}\n", aligned(&lines).join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::types::{Attempts, Responses};

    fn row(cause: &str, then: Option<&str>) -> HeldBack {
        let (cause, then) = (cause.to_owned(), then.map(str::to_owned));
        HeldBack { cause, then, count: 1, blocked: Some(false), ..HeldBack::default() }
    }

    #[test]
    fn a_healthy_shop_gets_no_column_of_zeros_and_no_table_of_201s() {
        let attempts = |succeeded| Attempts { succeeded, ..Attempts::default() };
        let mut report = Report {
            attempts: [("charges".into(), attempts(9)), ("refunds".into(), attempts(0))].into(),
            responses: [("charges".into(), Responses { stored: 9, released: 0 })].into(),
            held_back: [("charges".into(), vec![row("201", None)])].into(),
            ..Report::default()
        };
        let text = tables(&report, &[]);
        assert!(text.contains("ROUTE    SUCCEEDED\ncharges  9\nrefunds  0\n"), "{text}");
        assert!(text.ends_with("ROUTE    STORED\ncharges  9\n"), "{text}");

        report.attempts.insert("charges".into(), attempts(0));
        report.held_back.insert("refunds".into(), vec![row("200", None)]);
        let text = tables(&report, &[]);
        assert!(text.contains("SUCCEEDED") && text.contains("HELD BACK"), "{text}");
    }

    #[test]
    fn shadow_mode_has_its_table_unless_each_first_response_is_a_201() {
        let text = |rows: &[(&str, &str)]| {
            let rows = rows.iter().map(|(cause, then)| row(cause, Some(then))).collect();
            tables(
                &Report { would_hold_back: [("pay".into(), rows)].into(), ..Report::default() },
                &[],
            )
        };
        assert_eq!(text(&[("201", "201"), ("201", "409")]), "");

        let text = text(&[("201", "409"), ("200", "303"), ("200", "200")]);
        for row in ["no       201, then 409", "maybe    200, then 303", "no       200, then 200"] {
            assert!(text.contains(row), "{text}");
        }
    }
}
