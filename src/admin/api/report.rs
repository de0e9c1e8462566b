//! Adds up what all gateways have counted for their routes.

use axum::extract::{RawQuery, State};
use oncegate_core::domain::{Clock, Timestamp};
use oncegate_ledger::{Counts, Observed};
use oncegate_tower::watch::Row;
use serde_json::{Value, json};

use super::{
    super::problem::Problem,
    Answered, Api, answer,
    attempts::Attempts,
    held_back::Tables,
    sums::{add_refused_retries, add_sums},
};

const DEFAULT_DAYS: u32 = 7;
const MAX_DAYS: u32 = 90;
const MILLIS_PER_DAY: u64 = 86_400_000;

/// The report has a member for each. Protected routes count them, so they don't show that a route is watched.
const OF_ALL_ROUTES: [Observed; 4] = [
    Observed::PossibleDuplicates,
    Observed::ComparedAsBytes,
    Observed::DuplicatesStopped,
    Observed::EqualWithOtherKey,
];

/// The report has them among the counts of each watched route.
const OF_WATCHED_ROUTES: [Observed; 5] = [
    Observed::EqualWithoutKey,
    Observed::EqualWithOtherKey,
    Observed::WouldRefuse,
    Observed::WouldBeUnknown,
    Observed::NotReplayable,
];

pub(super) async fn show(State(api): State<Api>, RawQuery(query): RawQuery) -> Answered {
    let mut days = DEFAULT_DAYS;
    for (name, value) in form_urlencoded::parse(query.unwrap_or_default().as_bytes()) {
        let number = value.parse().ok().filter(|days| (1..=MAX_DAYS).contains(days));
        days = number.filter(|_| name == "days").ok_or_else(|| {
            Problem::bad_request(format_args!("the query may have days, from 1 to {MAX_DAYS}"))
        })?;
    }
    api.directory.store_counts().await;
    let (mut sum, mut tables) = (Counts::default(), Tables::default());
    let mut attempts = Attempts::default();
    for counts in api.operator.watched(days).await? {
        let rows = Row::all_in(&counts);
        attempts.add(&rows);
        tables.add(rows);
        sum += counts;
    }
    let mut report = json!({ "days": days });
    for kind in OF_ALL_ROUTES {
        report[kind.member()] = json!(sum.of(kind));
    }
    report["routes"] = watched_routes(&sum);
    let now = Clock::system().wall();
    let first_day = (now.as_millis() / MILLIS_PER_DAY + 1).saturating_sub(days.into());
    let since = Timestamp::from_millis(first_day * MILLIS_PER_DAY);
    report["since"] = since.to_rfc3339().into();
    report["watched_routes"] = api.directory.watched_routes().into();
    report["keyless_routes"] = api.directory.keyless_routes().into();
    report["client_key_routes"] = api.directory.client_key_routes().into();
    attempts.add_to(&mut report, since, now);
    tables.add_to(&mut report, &api).await;
    add_sums(&mut report);
    add_refused_retries(&mut report, &*api.directory);
    Ok(answer(report.to_string()))
}

fn watched_routes(sum: &Counts) -> Value {
    let mut routes = sum.routes.clone();
    for (_, route) in sum.observed.keys().filter(|(kind, _)| !OF_ALL_ROUTES.contains(kind)) {
        routes.entry(route.clone()).or_default();
    }
    let mut members = json!(routes);
    for kind in OF_WATCHED_ROUTES {
        let counts = sum.of(kind);
        for route in routes.keys() {
            members[route][kind.member()] = counts.get(route.as_str()).copied().unwrap_or(0).into();
        }
    }
    members
}
