//! The parts of `oncegate report` that show how the requests of each route have ended.

use serde_json::Value;

use super::{
    columns::NOTHING,
    counts::{members, minute, several, sum},
    table::{aligned, word},
    would_refuse::is_watched,
};

/// The only column whose zeros are news.
const SUCCEEDED: &str = "SUCCEEDED";

const LOOK_UP: &str = "A blocked buyer may have been charged. Look the payment up at the provider \
    before you release its key.";

const ONLY_THE_SHOP: &str = "A failure and then a success can be a buyer whom protection would \
    block, or a double charge. A 200 or a redirect can be a failure, too. Only the shop's code can tell.";

const CURED_403: &str = "a success followed a 403 with the same key. Protection would store the 403, and \
    block that retry.\nIf a wrong or expired credential gets 403, return 401. Or write `\"403\": release` \
    in `responses`, but only if no 403 can follow a charge.";

/// A line for the refused retries, and one for the blocked requests, if there are any.
pub(super) fn headlines(report: &Value, days: &str) -> impl Iterator<Item = String> {
    let total = |member| sum(members(&report["held_back_sums"]).map(|(_, sums)| &sums[member]));
    let (refused, blocked) = (total("refused"), total("blocked"));
    let retries = if refused == 1 { "retry" } else { "retries" };
    let refused = (refused > 0).then(|| {
        format!("{refused} {retries} refused in {days}, after an error or an unknown outcome")
    });
    let blocked = (blocked > 0)
        .then(|| format!("{} on protected routes; see below", several(blocked, "blocked request")));
    refused.into_iter().chain(blocked)
}

/// Leaves out the tables and the columns that have nothing to say.
pub(super) fn tables(report: &Value) -> String {
    let responses = members(&report["responses"]).map(|(route, it)| {
        [
            route.clone(),
            word(&it["stored"]),
            word(&it["released"]),
            word(&report["stored_5xx"][route]),
        ]
    });
    let keys = items(&report["blocked_keys"]).filter(|it| it["own_decline"] != true).map(|it| {
        let key = &it["key"];
        [&key["route"], &it["at"], &it["cause"], &key["response"]["status"], &it["id"]].map(word)
    });
    let attempts = members(&report["attempts"]).map(|(route, it)| {
        let (succeeded, failed) = (word(&it["succeeded"]), word(&it["failed"]));
        let since = word(&it["failed_since_success"]);
        let (last, cause) = (minute(&it["last_success_at"]), word(&it["last_cause"]));
        [route.clone(), succeeded, failed, last, since, cause]
    });
    let refusals = members(&report["attempts"]).flat_map(|(route, it)| {
        members(&it["refused"]).map(move |(code, count)| [route.clone(), word(count), code.clone()])
    });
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
            rows(&report["held_back"], |_| false),
        ),
        section(LOOK_UP, ["ROUTE", "LAST BLOCKED", "BY", "STORED", "ID"], keys),
        section(
            &format!("Requests that protection would have held back.\n{ONLY_THE_SHOP}"),
            ["ROUTE", "REQUESTS", "BLOCKED", "THE API RESPONDED"],
            rows(&report["would_hold_back"], |route| is_watched(route, report)),
        ),
        cured_403s(&report["would_hold_back"]).collect(),
    ]
    .concat()
}

/// A paragraph for each route on which shadow mode has seen a 403, and then a success.
fn cured_403s(routes: &Value) -> impl Iterator<Item = String> {
    let is_cured = |row: &Value| {
        matches!(row["cause"].as_str(), Some("403" | "key-reused after 403"))
            && row["then"].as_str().is_some_and(|then| then.starts_with(['2', '3']))
    };
    let routes = members(routes).filter(move |(_, rows)| items(rows).any(is_cured));
    routes.map(|(route, _)| format!("\nOn `{route}`, {CURED_403}\n"))
}

/// Empty if each first response is a 201. The headline counts those, and any other response can keep a
/// buyer from paying.
fn rows(routes: &Value, is_watched: impl Fn(&str) -> bool) -> impl Iterator<Item = [String; 4]> {
    let has_news =
        members(routes).flat_map(|(_, rows)| items(rows)).any(|row| row["cause"] != "201");
    members(routes).filter(move |_| has_news).flat_map(move |(route, rows)| {
        let is_watched = is_watched(route);
        items(rows).map(move |row| {
            let then = row.get("then").map(|then| format!(", then {}", word(then)));
            let cause = word(&row["cause"]) + &then.unwrap_or_default();
            [route.clone(), word(&row["count"]), blocks(row, is_watched).to_owned(), cause]
        })
    })
}

/// Whether the first response of a row keeps a buyer from paying. While its route is watched, that is
/// `yes` for the rows that the first lines count.
fn blocks(row: &Value, is_watched: bool) -> &'static str {
    let is_reuse = row["cause"].as_str().is_some_and(|cause| cause.starts_with("key-reused"));
    let is_blocked = if is_watched && !is_reuse {
        Some(row["refused"] == true)
    } else {
        row["blocked"].as_bool().map(|is_blocked| is_blocked && row["own_decline"] != true)
    };
    // A form with an error gets a 200, and the corrected one a redirect.
    let has_changed = row.get("then").is_some_and(|then| *then != row["cause"]);
    match is_blocked {
        None => "?",
        Some(true) => "yes",
        Some(false) if has_changed && row["cause"] != "201" => "maybe",
        Some(false) => "no",
    }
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

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_healthy_shop_gets_no_column_of_zeros_and_no_table_of_201s() {
        let attempts =
            |succeeded| json!({ "succeeded": succeeded, "failed": 0, "failed_since_success": 0 });
        let mut report = json!({
            "attempts": { "charges": attempts(9), "refunds": attempts(0) },
            "responses": { "charges": { "stored": 9, "released": 0 } },
            "stored_5xx": { "charges": 0 },
            "held_back": { "charges": [{ "cause": "201", "count": 2, "blocked": false }] },
        });
        let text = tables(&report);
        assert!(text.contains("ROUTE    SUCCEEDED\ncharges  9\nrefunds  0\n"), "{text}");
        assert!(text.ends_with("ROUTE    STORED\ncharges  9\n"), "{text}");

        report["attempts"]["charges"] = attempts(0);
        report["held_back"]["refunds"] = json!([{ "cause": "200", "count": 1, "blocked": false }]);
        let text = tables(&report);
        assert!(text.contains("SUCCEEDED") && text.contains("HELD BACK"), "{text}");
    }

    #[test]
    fn shadow_mode_has_its_table_unless_each_first_response_is_a_201() {
        let row =
            |cause, then| json!({ "cause": cause, "then": then, "count": 1, "blocked": false });
        let text = |rows| tables(&json!({ "would_hold_back": { "pay": rows } }));
        assert_eq!(text(json!([row("201", "201"), row("201", "409")])), "");

        let text = text(json!([row("201", "409"), row("200", "303"), row("200", "200")]));
        for row in ["no       201, then 409", "maybe    200, then 303", "no       200, then 200"] {
            assert!(text.contains(row), "{text}");
        }
    }
}
