//! Divides the requests that did not run by what they got, for the headlines of the report.

use oncegate_tower::watch::Row;
use serde_json::{Map, Value, json};

use crate::admin::Directory;

/// Adds `held_back_sums` and each `own_decline`.
pub(super) fn add_sums(report: &mut Value) {
    mark_own_declines(report);
    let by_route = ["duplicates_stopped", "held_back"].map(|member| report[member].as_object());
    let routes = by_route.into_iter().flatten().flat_map(Map::keys);
    let sums: Map<_, _> = routes.map(|route| (route.clone(), sums_of(report, route))).collect();
    report["held_back_sums"] = sums.into();
}

/// Marks the rows of shadow mode that protection would have refused, and adds them up for each route.
pub(super) fn add_refused_retries(report: &mut Value, directory: &dyn Directory) {
    for route in directory.watched_routes() {
        let mut sum = 0;
        let rows = report["would_hold_back"].get_mut(&route).and_then(Value::as_array_mut);
        for row in rows.into_iter().flatten() {
            if directory.would_refuse_retry(&route, cause(row)) {
                row["refused"] = true.into();
                sum += row["count"].as_u64().unwrap_or_default();
            }
        }
        if let Some(counts) = report["routes"].get_mut(&route) {
            counts["refused_retries"] = sum.into();
        }
    }
}

/// A client that gets its own 4xx again can take a new key, so people don't call it blocked.
fn mark_own_declines(report: &mut Value) {
    let routes = report["client_key_routes"].as_array().cloned().unwrap_or_default();
    for route in routes.iter().filter_map(Value::as_str) {
        let rows = report["held_back"].get_mut(route).and_then(Value::as_array_mut);
        for row in rows.into_iter().flatten().filter(|row| is_decline(row)) {
            row["own_decline"] = true.into();
        }
    }
    for key in report["blocked_keys"].as_array_mut().into_iter().flatten() {
        let has_client_key = key["order"] != true && routes.contains(&key["key"]["route"]);
        if has_client_key && is_decline(key) {
            key["own_decline"] = true.into();
        }
    }
}

/// The client of a 403 often retries with the same key once it has cured the cause.
fn is_decline(row: &Value) -> bool {
    cause(row).starts_with('4') && cause(row) != "403"
}

fn sums_of(report: &Value, route: &str) -> Value {
    let held = |fits: fn(&Value) -> bool| -> u64 {
        let rows = report["held_back"][route].as_array().into_iter().flatten();
        rows.filter(|row| fits(row)).filter_map(|row| row["count"].as_u64()).sum()
    };
    let stopped = report["duplicates_stopped"][route].as_u64().unwrap_or_default();
    // `key-reused` blocks a request, but is no part of `duplicates_stopped`.
    let errors = held(|row| is_blocked(row) && cause(row) != Row::KEY_REUSED);
    let unblocked = stopped.saturating_sub(errors);
    // A retry that follows a redirect is in two rows, but was stopped once.
    let duplicates = held(is_success).min(unblocked);
    json!({
        "duplicates": duplicates,
        "refused": unblocked - duplicates,
        "blocked": held(is_blocked),
    })
}

fn is_blocked(row: &Value) -> bool {
    row["blocked"] == true && row["own_decline"] != true
}

fn is_success(row: &Value) -> bool {
    let cause = cause(row);
    cause.starts_with(['2', '3']) && !matches!(cause.get(..3), Some("307" | "308"))
}

fn cause(row: &Value) -> &str {
    row["cause"].as_str().unwrap_or_default()
}
