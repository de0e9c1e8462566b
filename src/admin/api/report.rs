//! Adds up what all gateways have counted for their routes.

use axum::extract::{RawQuery, State};
use oncegate_core::domain::{Clock, Timestamp};
use oncegate_ledger::{Counts, Observed};
use oncegate_tower::watch::Row;
use serde_json::json;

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
    for mut counts in api.operator.watched(days).await? {
        let rows = Row::take(&mut counts);
        attempts.add(&rows);
        tables.add(rows);
        sum += &counts;
    }
    let possible = sum.take_possible_duplicates();
    let mut report = json!({ "days": days, "possible_duplicates": possible });
    for kind in [Observed::ComparedAsBytes, Observed::DuplicatesStopped] {
        report[kind.member()] = json!(kind.take(&mut sum));
    }
    let observed = Observed::OF_ROUTES.map(|observed| (observed, observed.take(&mut sum)));
    for (kind, counts) in &observed {
        // Protected routes count this, too, and `routes` has only the watched ones.
        if *kind == Observed::EqualWithOtherKey {
            report[kind.member()] = json!(counts);
        } else {
            for route in counts.keys() {
                sum.0.entry(route.clone()).or_default();
            }
        }
    }
    let mut routes = json!(sum);
    for route in sum.0.keys() {
        for (kind, counts) in &observed {
            routes[route][kind.member()] = counts.get(route).copied().unwrap_or_default().into();
        }
    }
    report["routes"] = routes;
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
