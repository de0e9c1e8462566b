//! Adds up what all gateways have counted for their routes.

use axum::extract::{RawQuery, State};
use oncegate_core::domain::{Clock, Timestamp};
use oncegate_ledger::{Counts, Observed, RouteCounts};
use oncegate_tower::counts::Row;

use super::{
    Answered, Api, answer,
    attempts::Attempts,
    held_back::Tables,
    shadow::add_verdicts,
    status::Gateway,
    sums::{add_refused_retries, add_sums},
    view,
    visitor::Visitor,
};
use crate::admin::{
    problem::Problem,
    types::{ByRoute, Report, WatchedCounts},
    verdict::{self, Evidence},
};

const DEFAULT_DAYS: u32 = 7;
const MAX_DAYS: u32 = 90;
const MILLIS_PER_DAY: u64 = 86_400_000;

/// Protected routes count them, too, so they don't show that a route is watched.
const OF_ALL_ROUTES: [Observed; 4] = [
    Observed::PossibleDuplicates,
    Observed::ComparedAsBytes,
    Observed::DuplicatesStopped,
    Observed::EqualWithOtherKey,
];

struct Wanted {
    days: u32,
    explain: bool,
    /// The report's `last_blocked_at` when the reader's own scan found no order with a stored error.
    scanned_after: Option<String>,
}

pub(super) async fn show(
    State(gateway): State<Gateway>,
    visitor: Visitor,
    RawQuery(query): RawQuery,
) -> Answered {
    let (wanted, api) = (parse(&query.unwrap_or_default())?, &gateway.api);
    api.directory.store_counts().await;
    let all = api.operator.watched(wanted.days).await?;
    let (mut report, tables) = counted(api, wanted.days, &all);
    tables.add_keys_to(&mut report, api).await;
    add_sums(&mut report);
    let needs_recent = wanted.explain || !report.watched_routes.is_empty();
    let recent = if needs_recent { api.operator.watched(2).await? } else { Vec::new() };
    if !report.watched_routes.is_empty() {
        add_verdicts(&mut report, (&all, &recent), &*api.directory, Clock::system().wall());
    }
    if wanted.explain {
        let today = api.operator.watched(1).await?;
        let (recent, today) = (counted(api, 2, &recent).0, counted(api, 1, &today).0);
        let stored_5xx = api.failures.count(recent.stored_5xx.values().sum(), &*api.operator).await;
        report.notices = Some(verdict::of_report(Evidence {
            report: &report,
            today: &today,
            recent: &recent,
            status: Some(&gateway.status(&visitor).await),
            stored_5xx,
            has_no_failed_order: wanted.scanned_after.is_some_and(|after| {
                after == report.last_blocked_at.as_deref().unwrap_or_default()
            }),
        }));
        explain_rows(&mut report, api);
    }
    Ok(answer(&report))
}

fn parse(query: &str) -> Result<Wanted, Problem> {
    let mut wanted = Wanted { days: DEFAULT_DAYS, explain: false, scanned_after: None };
    for (name, value) in form_urlencoded::parse(query.as_bytes()) {
        match (&*name, value.parse(), value.parse()) {
            ("days", Ok(days @ 1..=MAX_DAYS), _) => wanted.days = days,
            ("explain", _, Ok(explain)) => wanted.explain = explain,
            ("scanned_after", ..) => wanted.scanned_after = Some(value.into_owned()),
            _ => {
                return Err(Problem::bad_request(format_args!(
                    "the query may have days, from 1 to {MAX_DAYS}, explain, as true or false, and scanned_after"
                )));
            }
        }
    }
    Ok(wanted)
}

/// Returns a report without blocked keys and sums, and the tables that name those keys.
fn counted(api: &Api, days: u32, all: &[Counts]) -> (Report, Tables) {
    let (mut sum, mut tables) = (Counts::default(), Tables::default());
    let mut attempts = Attempts::default();
    for counts in all {
        let rows = Row::all_in(counts);
        attempts.add(&rows);
        tables.add(rows);
        sum += counts.clone();
    }
    let now = Clock::system().wall();
    let first_day = (now.as_millis() / MILLIS_PER_DAY + 1).saturating_sub(days.into());
    let since = Timestamp::from_millis(first_day * MILLIS_PER_DAY);
    let of = |kind| sum.of(kind).into_iter().map(|(route, it)| (route.to_owned(), it)).collect();
    let mut report = Report {
        days,
        since: since.to_rfc3339(),
        routes: watched_routes(&sum),
        watched_routes: api.directory.watched_routes(),
        keyless_routes: api.directory.keyless_routes(),
        client_key_routes: api.directory.client_key_routes(),
        duplicates_stopped: of(Observed::DuplicatesStopped),
        possible_duplicates: of(Observed::PossibleDuplicates),
        equal_with_other_key: of(Observed::EqualWithOtherKey),
        compared_as_bytes: of(Observed::ComparedAsBytes),
        ..Report::default()
    };
    attempts.add_to(&mut report, since, now);
    tables.add_counts_to(&mut report);
    add_refused_retries(&mut report, &*api.directory);
    (report, tables)
}

fn watched_routes(sum: &Counts) -> ByRoute<WatchedCounts> {
    let mut routes = sum.routes.clone();
    for (_, route) in sum.observed.keys().filter(|(kind, _)| !OF_ALL_ROUTES.contains(kind)) {
        routes.entry(route.clone()).or_default();
    }
    let routes = routes.into_iter().map(|(route, counts)| {
        let RouteCounts { requests, duplicates, mismatches, without_key, without_scope } = counts;
        let observed = |kind| sum.observed.get(&(kind, route.clone())).copied().unwrap_or_default();
        let counts = WatchedCounts {
            requests,
            duplicates,
            mismatches,
            without_key,
            without_scope,
            equal_without_key: observed(Observed::EqualWithoutKey),
            equal_with_other_key: observed(Observed::EqualWithOtherKey),
            would_refuse: observed(Observed::WouldRefuse),
            would_be_unknown: observed(Observed::WouldBeUnknown),
            not_replayable: observed(Observed::NotReplayable),
            refused_retries: None,
        };
        (route, counts)
    });
    routes.collect()
}

fn explain_rows(report: &mut Report, api: &Api) {
    for row in report.held_back.values_mut().flatten() {
        row.blocks = Some(verdict::blocks(row, false));
    }
    for (route, rows) in &mut report.would_hold_back {
        for row in rows {
            row.blocks = Some(verdict::blocks(row, report.watched_routes.contains(route)));
        }
    }
    for blocked in &mut report.blocked_keys {
        blocked.advice = Some(verdict::advice_about_blocked(blocked));
        blocked.key = blocked.key.take().map(|key| view::with_verdict(key, &*api.directory));
    }
}
