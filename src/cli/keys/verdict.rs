//! The first lines of `oncegate report`: what needs a person, or else what was seen to succeed.

use serde_json::Value;

use super::{
    counts::{grouped, members, minute, several, sum},
    table::word,
};

const CALM: &str = "No payment with a lost response is waiting for your decision.";

/// The ledger can still have the counts that such a gateway stored.
const TOO_OLD: &str = "In this period, a gateway was too old to count successes and failures, so its \
    requests are missing here.";

/// One line for each thing that needs a person. `status` is null if it couldn't be read.
pub(super) fn troubles(report: &Value, status: &Value, days: &str) -> Vec<String> {
    let unknown = match status["unknown_keys"].as_u64() {
        Some(0) => None,
        Some(count) => Some(format!(
            "{} may have run, and {} a decision. See `oncegate keys list --state unknown`.",
            several(count, "payment"),
            if count == 1 { "needs" } else { "need" },
        )),
        None => Some("The unknown keys could not be counted.".to_owned()),
    };
    let failing = members(&report["attempts"]).filter(|(_, it)| it["nothing_succeeds"] == true);
    let failing = failing.map(|(route, it)| {
        format!(
            "Nothing has succeeded on `{route}` since {}. About {} requests failed, lately with `{}`.",
            minute(&it["failing_since"]),
            grouped(it["failed_since_success"].as_u64().unwrap_or_default()),
            word(&it["last_cause"]),
        )
    });
    unknown.into_iter().chain(failing).chain(blocked_orders(report, days)).collect()
}

/// `recent` is the report of today and yesterday. The count stays after a release, so the line doesn't
/// say that the keys still wait.
pub(super) fn stored_failures(recent: &Value, status: &Value) -> Option<String> {
    let count = sum(members(&recent["stored_5xx"]).map(|(_, count)| count));
    // The line of the unknown keys also counts payments that may have run.
    let has_unknown = status["unknown_keys"].as_u64().is_some_and(|count| count > 0);
    (count > 0).then(|| {
        format!(
            "{} got a 5xx that was stored today or yesterday (UTC), and may have run. To see which \
             are still stored, run `oncegate keys list --status 5xx`.",
            several(count, if has_unknown { "more payment" } else { "payment" }),
        )
    })
}

fn blocked_orders(report: &Value, days: &str) -> Option<String> {
    let keys = report["blocked_keys"].as_array().into_iter().flatten();
    let count = keys.filter(|key| key["order"] == true).count() as u64;
    let orders = format!("{} {}", several(count, "order"), if count == 1 { "is" } else { "are" });
    let covered = format!("This covers the orders that blocked a request in {days}.");
    let start = match (count, report["blocked_keys_complete"] == true) {
        (0, true) => return None,
        (_, true) => return Some(format!("{orders} blocked; see below. {covered}")),
        (0, false) => "More orders may be blocked.".to_owned(),
        (_, false) => format!("At least {orders} blocked; see below."),
    };
    Some(format!(
        "{start} {covered} For all stored errors, run `oncegate keys list --state completed \
         --status 4xx`, and the same with `5xx`."
    ))
}

/// What was seen and what wasn't. Only without troubles does it begin with good news.
pub(super) fn evidence(report: &Value, status: &Value, days: &str, is_calm: bool) -> Vec<String> {
    let calm = is_calm.then(|| format!("{CALM}{}", share(report, days)));
    let awaiting = status["keys_awaiting_retry"].as_u64().filter(|count| *count > 0).map(|count| {
        let verb = if count == 1 { "awaits" } else { "await" };
        format!("{} {verb} a retry.", several(count, "unknown key"))
    });
    let too_old = (report["attempts_complete"] != true).then(|| TOO_OLD.to_owned());
    // The successes of one route say nothing about another.
    let without: Vec<_> = members(&report["attempts"])
        .filter(|(_, it)| it["succeeded"] == 0 && it["nothing_succeeds"] != true)
        .map(|(route, _)| format!("`{route}`"))
        .collect();
    let is_hidden = !without.is_empty() && without.len() < members(&report["attempts"]).count();
    let without = is_hidden.then(|| format!("None has succeeded on {}.", without.join(", ")));
    calm.into_iter().chain(without).chain(awaiting).chain(too_old).collect()
}

/// Begins with a space, unless it is empty.
fn share(report: &Value, days: &str) -> String {
    let of_routes = |member| members(&report["attempts"]).map(move |(_, it)| &it[member]);
    let (succeeded, failed) = (sum(of_routes("succeeded")), sum(of_routes("failed")));
    let last = of_routes("last_success_at").max_by_key(|at| at.as_str());
    match (last, succeeded, failed) {
        (_, 0, 0) if report["attempts_complete"] != true => String::new(),
        (_, 0, 0) => format!(" No success and no failure was counted in {days}."),
        (None, ..) | (_, 0, _) => {
            format!(" No request has succeeded in {days}, and {} failed.", grouped(failed))
        }
        (Some(last), ..) => format!(
            " {} of {} request{} got a 2xx or 3xx in {days}, the last at {}.",
            grouped(succeeded),
            grouped(succeeded + failed),
            if succeeded + failed == 1 { "" } else { "s" },
            minute(last),
        ),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_trouble_has_a_line_and_an_unread_status_is_one() {
        let pay = json!({ "nothing_succeeds": true, "failing_since": "2026-12-31T14:02:59.000Z",
                          "failed_since_success": 1310, "last_cause": "key-missing" });
        let report = json!({ "attempts": { "pay": pay }, "blocked_keys_complete": false });
        let lines = troubles(&report, &Value::Null, "1 day");
        assert_eq!(lines[0], "The unknown keys could not be counted.");
        assert_eq!(
            lines[1],
            "Nothing has succeeded on `pay` since 2026-12-31 14:02 UTC. About 1,310 requests \
             failed, lately with `key-missing`."
        );
        assert!(lines[2].starts_with("More orders may be blocked. "), "{lines:?}");
    }

    #[test]
    fn the_successes_of_one_route_hide_no_other() {
        let report = json!({ "attempts_complete": true, "attempts": {
            "pay": { "succeeded": 9, "failed": 0 }, "refund": { "succeeded": 0, "failed": 3 } } });
        let lines = evidence(&report, &Value::Null, "1 day", false);
        assert_eq!(lines, ["None has succeeded on `refund`."]);
    }

    #[test]
    fn stored_counts_without_results_are_named_and_prove_nothing() {
        let status = json!({ "unknown_keys": 0, "keys_awaiting_retry": 2 });
        assert_eq!(
            evidence(&json!({ "attempts_complete": false }), &status, "1 day", true),
            [CALM, "2 unknown keys await a retry.", TOO_OLD]
        );
    }
}
