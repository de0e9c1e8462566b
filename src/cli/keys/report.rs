//! Runs `oncegate report`: whether requests succeed, which were held back, and what protection would have done.

use clap::Args;
use oncegate_ledger::Observed;
use serde_json::Value;

use super::{
    Failed, Output,
    arguments::ApiArguments,
    client,
    counts::{members, several, sum},
    held_back, table, verdict,
    would_refuse::WouldRefuse,
};

#[derive(Args, Debug)]
pub(crate) struct Report {
    #[command(flatten)]
    api: ApiArguments,
    /// How many days to add up, today included.
    #[arg(long, value_name = "COUNT", default_value_t = 7,
          value_parser = clap::value_parser!(u32).range(1..=90))]
    days: u32,
}

/// The members of a route's counts, in the order of the columns.
const COLUMNS: [(&str, &str); 5] = [
    ("REQUESTS", "requests"),
    ("DUPLICATES", "duplicates"),
    ("MISMATCHES", "mismatches"),
    ("WITHOUT KEY", "without_key"),
    ("WITHOUT SCOPE", "without_scope"),
];

/// Follows each count of requests that a gateway compares in its memory.
const OWN_REQUESTS: &str = "each gateway compares only its own requests, so there can be more";

/// The counts that get a table of their own: what they count, what that means, and what helps.
const FINDINGS: [(Observed, &str, &str); 6] = [
    (
        Observed::EqualWithoutKey,
        "request",
        "without a key ran within a minute of an equal one; to stop such requests, name the order \
         in `key.from`, or set `keyless.window`",
    ),
    (
        Observed::EqualWithOtherKey,
        "request",
        "ran within a minute of an equal one with another key; to stop such requests, name the \
         order in `key.from`, with `client_key: ignore`; to list the orders, follow \
         docs/guide/find-a-payment.md#find-orders-that-were-paid-twice",
    ),
    (
        Observed::WouldRefuse,
        "request",
        "would be refused for size or path; raise `max_request_body`, or correct the client or \
         `match`; the log names the reason",
    ),
    (
        Observed::WouldBeUnknown,
        "outcome",
        "would be unknown; `receipts` or a `probe` settle such keys without a person, and a slow API needs a longer `request_timeout`",
    ),
    (Observed::NotReplayable, "response", "would be too large to replay; raise `max_stored_body`"),
    (
        Observed::ComparedAsBytes,
        "request",
        "had a body that `keyless` can't read, so a retry with other bytes runs again; check \
         `fingerprint.body` and the client; the log names the first one",
    ),
];

pub(in crate::cli) async fn report(Report { api, days }: &Report) -> Result<Output, Failed> {
    let client = client(api)?;
    let report = client.get(&format!("/report?days={days}")).await?;
    if api.json {
        return Ok(Output::json(&report));
    }
    // Yesterday counts, too, because its last minute can be just over.
    let recent = client.get("/report?days=2").await?;
    // Without the status, the text says that the unknown keys were not counted.
    let status = client.get("/status").await.unwrap_or_default();
    let mut refused_today = WouldRefuse::of(&report).total();
    if refused_today > 0 && *days > 1 {
        refused_today = WouldRefuse::of(&client.get("/report?days=1").await?).total();
    }
    let days = several(u64::from(*days), "day");
    let summary = summary(&report, &recent, &status, refused_today, &days);
    Ok(Output::text(summary + &watched(&report) + &held_back::tables(&report) + &findings(&report)))
}

/// Begins with what needs a person. Then comes what was held back, and then what has succeeded.
///
/// `refused_today` counts today's requests that protection would have refused.
fn summary(
    report: &Value,
    recent: &Value,
    status: &Value,
    refused_today: u64,
    days: &str,
) -> String {
    let mut lines = verdict::troubles(report, status, days);
    lines.extend(verdict::stored_failures(recent, status));
    // A client that was repaired before today doesn't keep the good news away.
    let is_calm = lines.is_empty() && refused_today == 0;
    let would_refuse = WouldRefuse::of(report);
    lines.extend(would_refuse.warning(refused_today, days));
    let stopped = members(&report["held_back_sums"])
        .map(|(route, sums)| (route, sums["duplicates"].as_u64().unwrap_or_default()))
        .filter(|(_, count)| *count > 0);
    lines.extend(duplicates(report, stopped, "", days));
    let would = members(&report["routes"])
        .map(|(route, counts)| (route, counts["duplicates"].as_u64().unwrap_or_default()));
    lines.extend(duplicates(report, would, "would have been ", days));
    lines.extend(unstopped(report).into_iter().chain(held_back::headlines(report, days)));
    lines.extend(would_refuse.none_so_far(days));
    lines.extend(would_refuse.maybe_missed());
    lines.extend(would_refuse.uncounted());
    lines.extend(verdict::evidence(report, status, days, is_calm));
    lines.join("\n") + "\n"
}

/// One line for the routes with keys, and one for those without. Only a key shows that a request is a
/// duplicate.
fn duplicates<'a>(
    report: &Value,
    routes: impl Iterator<Item = (&'a String, u64)>,
    tense: &str,
    days: &str,
) -> Vec<String> {
    let keyless = report["keyless_routes"].as_array().map_or(&[][..], Vec::as_slice);
    let (mut with_keys, mut without) = (None, None);
    for (route, count) in routes {
        let is_keyless = keyless.iter().any(|it| it == route);
        let sum = if is_keyless { &mut without } else { &mut with_keys };
        *sum.get_or_insert(0) += count;
    }
    let with_keys =
        with_keys.map(|sum| format!("{} {tense}stopped in {days}", several(sum, "duplicate")));
    let without = without.map(|sum| {
        let requests = several(sum, "equal request");
        format!("{requests} {tense}held back in {days} by `keyless`; some may have been meant")
    });
    with_keys.into_iter().chain(without).collect()
}

/// The table of the routes in shadow mode.
fn watched(report: &Value) -> String {
    let routes: Vec<_> = members(&report["routes"]).collect();
    if routes.is_empty() {
        // A user with only protected routes doesn't expect this table.
        let is_idle = members(&report["attempts"]).next().is_none();
        let text = if is_idle { "no request came to a route with `mode: watch`\n" } else { "" };
        return text.to_owned();
    }
    let titles = std::iter::once("ROUTE").chain(COLUMNS.map(|(title, _)| title));
    let mut rows = vec![titles.map(str::to_owned).collect::<Vec<_>>()];
    rows.extend(routes.into_iter().map(|(route, counts)| {
        let counts = COLUMNS.map(|(_, member)| table::word(&counts[member]));
        std::iter::once(route.clone()).chain(counts).collect()
    }));
    format!("\n{}\n", table::aligned(&rows).join("\n"))
}

/// Follows the headline, whose 0 would otherwise read as "no duplicates".
fn unstopped(report: &Value) -> Option<String> {
    let equal = [Observed::EqualWithoutKey, Observed::EqualWithOtherKey];
    let counts = equal.into_iter().flat_map(|observed| by_route(report, observed));
    let sum = sum(counts.map(|(_, count)| count));
    let duplicates = several(sum, "likely duplicate");
    (sum > 0).then(|| format!("{duplicates} had no key or a new one ({OWN_REQUESTS}); see below"))
}

fn by_route(report: &Value, observed: Observed) -> Vec<(&String, &Value)> {
    if let Some(of_all_routes) = report.get(observed.member()) {
        return members(of_all_routes).collect();
    }
    members(&report["routes"]).map(|(route, counts)| (route, &counts[observed.member()])).collect()
}

fn findings(report: &Value) -> String {
    let of_routes = FINDINGS
        .map(|finding @ (observed, ..)| section(finding, by_route(report, observed).into_iter()));
    let advice = "repeated the key of another scope; that is fine if callers choose the same keys, but if credentials change between retries, use a `verifier`";
    let possible = Observed::PossibleDuplicates;
    of_routes.concat()
        + &section((possible, "request", advice), members(&report[possible.member()]))
}

/// Empty if all routes have counted nothing.
fn section<'a>(
    (observed, thing, advice): (Observed, &str, &str),
    routes: impl Iterator<Item = (&'a String, &'a Value)>,
) -> String {
    let title = observed.member().replace('_', " ").to_uppercase();
    let (mut rows, mut sum) = (vec![vec!["ROUTE".to_owned(), title]], 0);
    for (route, count) in routes {
        if let Some(count @ 1..) = count.as_u64() {
            sum += count;
            rows.push(vec![route.clone(), count.to_string()]);
        }
    }
    if sum == 0 {
        return String::new();
    }
    let is_compared_in_memory = matches!(
        observed,
        Observed::EqualWithoutKey | Observed::EqualWithOtherKey | Observed::PossibleDuplicates
    );
    let limit = if is_compared_in_memory { format!("\n{OWN_REQUESTS}") } else { String::new() };
    format!("\n{} {advice}{limit}\n\n{}\n", several(sum, thing), table::aligned(&rows).join("\n"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn text(report: &Value, days: u64) -> String {
        let mut report = report.clone();
        report["attempts_complete"] = true.into();
        report["blocked_keys_complete"] = true.into();
        report["watched_routes"] = members(&report["routes"]).map(|it| it.0.clone()).collect();
        summary(&report, &Value::Null, &json!({ "unknown_keys": 0 }), 0, &several(days, "day"))
            + &watched(&report)
    }

    #[test]
    fn the_first_lines_add_up_all_routes() {
        let counts = |duplicates| {
            json!({ "requests": 900, "duplicates": duplicates, "mismatches": 2,
                                          "without_key": 0, "without_scope": 1 })
        };
        let report = json!({ "routes": { "charges": counts(30), "refunds": counts(1) } });
        assert_eq!(
            text(&report, 7),
            "Protection would have refused 6 requests in 7 days, 0 of them today (UTC).\n\
             On `charges`, 1 named no valid caller, 2 reused the key of a different request.\n\
             On `refunds`, 1 named no valid caller, 2 reused the key of a different request.\n\
             Check those clients before you write `mode: protect`, because a route can't return to \
             shadow mode while it has keys. The way back is `mode: retire`.\n\
             To find them, search the gateways' logs for `would have refused`. Requests of strangers, \
             such as scanners, count too.\n\
             31 duplicates would have been stopped in 7 days\n\
             No payment with a lost response is waiting for your decision. No success and no failure \
             was counted in 7 days.\n\
             \n\
             ROUTE    REQUESTS  DUPLICATES  MISMATCHES  WITHOUT KEY  WITHOUT SCOPE\n\
             charges  900       30          2           0            1\n\
             refunds  900       1           2           0            1\n"
        );
        let one = json!({ "routes": { "charges": counts(1) } });
        assert!(text(&one, 1).contains("\n1 duplicate would have been stopped in 1 day\n"));
        let equal = json!({
            "routes": { "charges": { "equal_without_key": 1 } },
            "equal_with_other_key": { "refunds": 2 },
        });
        assert!(text(&equal, 1).contains("in 1 day\n3 likely duplicates had no key"));
        assert!(text(&equal, 1).contains(OWN_REQUESTS));
        assert_eq!(findings(&equal).matches(OWN_REQUESTS).count(), 2);
        assert!(text(&json!({ "routes": {} }), 7).contains("no request"));
    }
}
