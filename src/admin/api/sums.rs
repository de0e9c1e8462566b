//! Divides the requests that did not run by what they got, for the headlines of the report.

use oncegate_tower::counts::Row;

use crate::admin::{
    Directory,
    types::{HeldBack, HeldBackSums, Report},
};

/// Adds `held_back_sums` and each `own_decline`.
pub(super) fn add_sums(report: &mut Report) {
    mark_own_declines(report);
    let routes = report.duplicates_stopped.keys().chain(report.held_back.keys());
    report.held_back_sums = routes.map(|route| (route.clone(), sums_of(report, route))).collect();
}

/// Marks the rows of shadow mode that protection would have refused, and adds them up for each route.
pub(super) fn add_refused_retries(report: &mut Report, directory: &dyn Directory) {
    for route in &report.watched_routes {
        let mut sum = 0;
        for row in report.would_hold_back.get_mut(route).into_iter().flatten() {
            row.refused = directory.would_refuse_retry(route, &row.cause);
            sum += if row.refused { row.count } else { 0 };
        }
        if let Some(counts) = report.routes.get_mut(route) {
            counts.refused_retries = Some(sum);
        }
    }
}

/// A client that gets its own 4xx again can take a new key, so people don't call it blocked.
fn mark_own_declines(report: &mut Report) {
    let routes = &report.client_key_routes;
    for route in routes {
        for row in report.held_back.get_mut(route).into_iter().flatten() {
            row.own_decline = is_decline(&row.cause);
        }
    }
    for blocked in &mut report.blocked_keys {
        let has_client_key =
            !blocked.order && blocked.key.as_ref().is_some_and(|key| routes.contains(&key.route));
        blocked.own_decline = has_client_key && is_decline(&blocked.cause);
    }
}

/// The client of a 403 often retries with the same key once it has cured the cause.
fn is_decline(cause: &str) -> bool {
    cause.starts_with('4') && cause != "403"
}

fn sums_of(report: &Report, route: &str) -> HeldBackSums {
    let held = |fits: fn(&HeldBack) -> bool| -> u64 {
        let rows = report.held_back.get(route).into_iter().flatten();
        rows.filter(|row| fits(row)).map(|row| row.count).sum()
    };
    let stopped = report.duplicates_stopped.get(route).copied().unwrap_or_default();
    // `key-reused` blocks a request, but is no part of `duplicates_stopped`.
    let errors = held(|row| is_blocked(row) && row.cause != Row::KEY_REUSED);
    let unblocked = stopped.saturating_sub(errors);
    // A retry that follows a redirect is in two rows, but was stopped once.
    let duplicates = held(is_success).min(unblocked);
    HeldBackSums { duplicates, refused: unblocked - duplicates, blocked: held(is_blocked) }
}

fn is_blocked(row: &HeldBack) -> bool {
    row.blocked == Some(true) && !row.own_decline
}

fn is_success(HeldBack { cause, .. }: &HeldBack) -> bool {
    cause.starts_with(['2', '3']) && !matches!(cause.get(..3), Some("307" | "308"))
}
