//! Adds the verdict of each watched route to the report.

use oncegate_core::domain::Timestamp;
use oncegate_ledger::Counts;
use oncegate_tower::counts::Observations;

use crate::admin::{
    Directory,
    types::{Report, Shadow},
    verdict::shadow_verdict,
};

/// `all` are the counts of the report's days, and `recent` those of today and yesterday.
pub(super) fn add_verdicts(
    report: &mut Report,
    (all, recent): (&[Counts], &[Counts]),
    directory: &dyn Directory,
    now: Timestamp,
) {
    let mut obstacles = directory.obstacles(recent);
    let seen = [all, recent].map(|counts| Observations::in_counts(counts, now));
    for route in &report.watched_routes {
        let starts = seen.iter().filter_map(|routes| routes.get(route)?.since);
        let since = starts.chain(directory.watched_since(route)).min().unwrap_or(now);
        let obstacles = obstacles.remove(route).unwrap_or_default();
        let succeeded = seen[0].get(route).map_or(0, |seen| directory.good_requests(route, seen));
        let verdict = shadow_verdict(&obstacles, succeeded);
        let watched_minutes = now.since(since).as_secs() / 60;
        report
            .shadow
            .insert(route.clone(), Shadow { verdict, watched_minutes, succeeded, obstacles });
    }
}
