//! Runs `oncegate report`: whether requests succeed, which were held back, and what protection would have done.

use clap::Args;

use super::{Failed, Output, arguments::ApiArguments, client, held_back, table};
use crate::admin::{
    ApiError,
    types::{self, ByRoute, Mood, Notice, Status, Topic, WatchedCounts},
    verdict::{
        self, Evidence,
        words::{grouped, printable, several},
    },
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

/// A count with a table of its own: its title, what it counts, what that means and what helps, and its numbers.
type Finding = (&'static str, &'static str, &'static str, fn(&types::Report) -> ByRoute<u64>);

const FINDINGS: [Finding; 7] = [
    (
        "EQUAL WITHOUT KEY",
        "request",
        "without a key ran within a minute of an equal one; to stop such requests, name the order \
         in `key.from`, or set `keyless.window`",
        |report| of_watched(report, |counts| counts.equal_without_key),
    ),
    (
        "EQUAL WITH OTHER KEY",
        "request",
        "ran within a minute of an equal one with another key; to stop such requests, name the \
         order in `key.from`, with `client_key: ignore`",
        |report| report.equal_with_other_key.clone(),
    ),
    (
        "WOULD REFUSE",
        "request",
        "would be refused for size or path; raise `max_request_body`, or correct the client or \
         `match`; the log names the reason",
        |report| of_watched(report, |counts| counts.would_refuse),
    ),
    (
        "WOULD BE UNKNOWN",
        "outcome",
        "would be unknown; `receipts` or a `probe` settle such keys without a person, and a slow API needs a longer `request_timeout`",
        |report| of_watched(report, |counts| counts.would_be_unknown),
    ),
    (
        "NOT REPLAYABLE",
        "response",
        "would be too large to replay; raise `max_stored_body`",
        |report| of_watched(report, |counts| counts.not_replayable),
    ),
    (
        "COMPARED AS BYTES",
        "request",
        "had a body that `keyless` can't read, so a retry with other bytes runs again; check \
         `fingerprint.body` and the client; the log names the first one",
        |report| report.compared_as_bytes.clone(),
    ),
    (
        "POSSIBLE DUPLICATES",
        "request",
        "repeated the key of another scope; that is fine if callers choose the same keys",
        |report| report.possible_duplicates.clone(),
    ),
];

pub(in crate::cli) async fn report(Report { api, days }: &Report) -> Result<Output, Failed> {
    let client = client(api)?;
    let reply = client.get(&format!("/report?days={days}")).await?;
    if api.json {
        return Output::as_arrived(&reply);
    }
    let report: types::Report = reply.read()?;
    let recent = client.get("/report?days=2").await?.read()?;
    let today = client.get("/report?days=1").await?.read()?;
    // Without the status, the text says that the unknown keys were not counted.
    let status: Option<Status> = match client.get("/status").await.and_then(|it| it.read()) {
        Err(error @ ApiError::Unreadable(_)) => return Err(error.into()),
        status => status.ok(),
    };
    let notices = verdict::of_report(Evidence {
        report: &report,
        today: &today,
        recent: &recent,
        status: status.as_ref(),
        stored_5xx: None,
        has_no_failed_order: false,
    });
    let of_status = status.as_ref().map_or_default(verdict::of_status);
    // Without colours, it would read like good news about the warning above it.
    let has_warning = notices.headlines.iter().any(|notice| notice.mood == Mood::Warn);
    let headlines = notices.headlines.iter().filter(|it| it.topic != Topic::Calm || !has_warning);
    let headlines = of_status.iter().chain(headlines).map(|notice| headline(notice, &report));
    let counts = notices.counts.iter().filter_map(|notice| count(notice, report.days));
    let tables = [watched(&report), held_back::tables(&report, &notices.tables)];
    let findings = FINDINGS.map(|finding| section(finding, &report));
    Ok(Output::text(headlines.chain(counts).chain(tables).chain(findings).collect()))
}

/// Adds the command that shows more.
fn headline(notice @ Notice { topic, .. }: &Notice, report: &types::Report) -> String {
    let more = if matches!(topic, Topic::UnknownPayments | Topic::UnknownEvents) {
        " See `oncegate keys list --state unknown`."
    } else if *topic == Topic::StoredFailures {
        " To see which are still stored, run `oncegate keys list --status 5xx`."
    } else if *topic == Topic::BlockedOrders && !report.blocked_keys_complete {
        " For all stored errors, run `oncegate keys list --state completed --status 4xx`, and the same with `5xx`."
    } else {
        ""
    };
    let gap = if notice.details.is_empty() { "" } else { "\n" };
    format!("{}{more}\n{gap}", notice.in_full())
}

/// `None` for a zero that would only distract.
fn count(Notice { topic, count, title, text, .. }: &Notice, days: u32) -> Option<String> {
    let count = count.filter(|count| *count > 0 || *topic != Topic::Stopped)?;
    Some(format!("{} {title} in {}. {text}\n", grouped(count), several(days.into(), "day")))
}

/// The table of the routes in shadow mode.
fn watched(report: &types::Report) -> String {
    if report.routes.is_empty() {
        // A user with only protected routes doesn't expect this table.
        let is_idle = report.attempts.is_empty();
        let text = if is_idle { "no request came to a route with `mode: watch`\n" } else { "" };
        return text.to_owned();
    }
    let titles = ["ROUTE", "REQUESTS", "DUPLICATES", "MISMATCHES", "WITHOUT KEY", "WITHOUT SCOPE"];
    let mut rows = vec![titles.map(str::to_owned).to_vec()];
    rows.extend(report.routes.iter().map(|(route, it)| {
        let counts = [it.requests, it.duplicates, it.mismatches, it.without_key, it.without_scope];
        std::iter::once(printable(route)).chain(counts.map(|it| it.to_string())).collect()
    }));
    format!("\nWhat shadow mode has counted:\n\n{}\n", table::aligned(&rows).join("\n"))
}

fn of_watched(report: &types::Report, number: fn(&WatchedCounts) -> u64) -> ByRoute<u64> {
    report.routes.iter().map(|(route, counts)| (route.clone(), number(counts))).collect()
}

/// Empty if all routes have counted nothing.
fn section((title, thing, advice, numbers): Finding, report: &types::Report) -> String {
    let mut routes = numbers(report);
    routes.retain(|_, count| *count > 0);
    if routes.is_empty() {
        return String::new();
    }
    let mut rows = vec![["ROUTE".to_owned(), title.to_owned()]];
    rows.extend(routes.iter().map(|(route, count)| [printable(route), count.to_string()]));
    let sum = several(routes.values().sum(), thing);
    format!("\n{sum} {advice}\n\n{}\n", table::aligned(&rows).join("\n"))
}
