//! The members of the report that show whether requests succeed.
//!
//! The verdict that nothing succeeds is made only here. The console and `oncegate report` show it.

#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, time::Duration};

use oncegate_core::domain::Timestamp;
use oncegate_tower::counts::{Row, Table};

use crate::admin::types::{self, Report};

/// Nothing succeeds on a route if no gateway has had a success for this long,
const MIN_SILENCE: Duration = Duration::from_mins(3);

/// this many requests have failed since,
const MIN_FAILURES: u64 = 15;

/// and the last of them is at most this old.
const MAX_FAILURE_AGE: Duration = Duration::from_mins(15);

/// Adds up the results of all gateways and days.
#[derive(Default)]
pub(super) struct Attempts {
    routes: BTreeMap<String, Route>,
    /// Whether a gateway has stored counts without results.
    has_old_gateway: bool,
}

#[derive(Default)]
struct Route {
    succeeded: u64,
    failed: u64,
    refused: BTreeMap<String, u64>,
    last_success: Option<Timestamp>,
    /// With its cause.
    last_failure: Option<(Timestamp, String)>,
    /// By the time of their first failure. A streak that outlasts a day is in the counts of both days.
    streaks: BTreeMap<Timestamp, Marks>,
}

/// Each pair says that this many failures of a streak came at or after this time.
type Marks = Vec<(u64, Timestamp)>;

// === impl Attempts ===

impl Attempts {
    /// Reads the rows of one gateway on one day.
    pub(super) fn add(&mut self, rows: &[Row]) {
        let rows = rows.iter().filter(|row| row.table == Table::Responses);
        self.has_old_gateway |= !rows.clone().any(|row| row.label == Row::HAS_RESULTS);
        let mut streaks: BTreeMap<&str, Marks> = BTreeMap::new();
        for Row { route: name, label, number, .. } in rows {
            let (route, at) =
                (self.routes.entry(name.clone()).or_default(), Timestamp::from_millis(*number));
            if label == Row::SUCCEEDED {
                route.succeeded += number;
            } else if label == Row::FAILED {
                route.failed += number;
            } else if label == Row::LAST_SUCCESS {
                route.last_success = route.last_success.max(Some(at));
            } else if let Some(code) = label.strip_prefix(Row::REFUSED) {
                *route.refused.entry(code.to_owned()).or_default() += number;
            } else if let Some(cause) = label.strip_prefix(Row::LAST_FAILURE) {
                route.last_failure = route.last_failure.take().max(Some((at, cause.to_owned())));
            } else if let Some(Ok(count)) = label.strip_prefix(Row::LAST).map(str::parse) {
                streaks.entry(name).or_default().push((count, at));
            }
        }
        for (name, marks) in streaks {
            if let Some((route, (_, first))) = self.routes.get_mut(name).zip(marks.iter().max()) {
                route.streaks.entry(*first).or_default().extend(&marks);
            }
        }
    }

    /// The counts cover the time from `since` to `now`.
    pub(super) fn add_to(self, report: &mut Report, since: Timestamp, now: Timestamp) {
        let routes = self.routes.into_iter().filter(|(_, it)| it.succeeded + it.failed > 0);
        report.attempts = routes.map(|(name, route)| (name, route.shown(since, now))).collect();
        report.attempts_complete = !self.has_old_gateway;
    }
}

// === impl Route ===

impl Route {
    fn shown(&self, since: Timestamp, now: Timestamp) -> types::Attempts {
        let failures: u64 = self.streaks.values().map(|marks| self.since_success(marks)).sum();
        let last = self.last_failure.as_ref().filter(|_| failures > 0);
        let failing_since = last.and(self.last_success.or(self.streaks.keys().next().copied()));
        // A success of another gateway just before `since` would not be in these counts.
        let nothing_succeeds = failures >= MIN_FAILURES
            && failing_since.is_some_and(|at| now.since(at.max(since)) >= MIN_SILENCE)
            && last.is_some_and(|(at, _)| now.since(*at) <= MAX_FAILURE_AGE);
        types::Attempts {
            succeeded: self.succeeded,
            failed: self.failed,
            refused: self.refused.clone(),
            last_success_at: self.last_success.map(Timestamp::to_rfc3339),
            last_failure_at: self.last_failure.as_ref().map(|(at, _)| at.to_rfc3339()),
            failed_since_success: failures,
            last_cause: last.map(|(_, cause)| cause.clone()),
            failing_since: failing_since.map(Timestamp::to_rfc3339),
            nothing_succeeds,
        }
    }

    /// How many failures of a streak are known to follow the last success of all gateways.
    fn since_success(&self, marks: &Marks) -> u64 {
        // The two times come from different clocks, and each is cut to milliseconds.
        let success = self.last_success.map(|at| at.before(Duration::from_millis(2)));
        let later = marks.iter().filter(|(_, at)| Some(*at) >= success);
        later.map(|(count, _)| *count).max().unwrap_or_default()
    }
}
