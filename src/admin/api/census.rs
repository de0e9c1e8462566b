//! Separates the unknown keys that only wait for a retry from those that need the probe or a person.
//!
//! The list that it reads has no aliases, and lets each unknown one follow its key.

use std::time::Duration;

use oncegate_core::{
    domain::Clock,
    telemetry::{Census, ledger_count, record_census},
};
use oncegate_ledger::{KeyState, ListError, Query};
use tokio::time::{Instant, sleep};

use super::Api;

const PAGE: usize = 1000;

/// The pages that are read for the metrics. Keys beyond them count as needing a person.
const MAX_PAGES: usize = 100;

/// Between two counts for the metrics. Longer if counting takes long.
const INTERVAL: Duration = Duration::from_secs(2);

/// The part of the time that goes into counting.
const SHARE: u32 = 20;

// === impl Api ===

impl Api {
    /// Reads up to `max_pages` of the unknown keys, if there are any. On almost any route, some can be aliases.
    pub(super) async fn census(&self, max_pages: usize) -> Result<Census, ListError> {
        let total = self.operator.count_unknown().await?;
        if total == 0 {
            return Ok(Census::default());
        }
        let mut query = Query { state: Some(KeyState::Unknown), limit: PAGE, ..Query::default() };
        let mut census = Census::default();
        for _ in 0..max_pages {
            let page = self.operator.list(query.clone()).await?;
            for entry in &page.entries {
                if let Some(Ok(_)) = self.directory.resent_until(entry) {
                    // Retries that keep failing must not hide an old key.
                    let first = entry.annex().resend.map_or(entry.since, |mark| mark.since);
                    census.longest_wait =
                        census.longest_wait.max(Clock::system().wall().since(first));
                    census.awaiting_retry += 1;
                } else {
                    census.unknown += 1;
                }
            }
            census.unknown += page.unreadable.len() as u64;
            query.after = page.next;
            if query.after.is_none() {
                return Ok(census);
            }
        }
        Ok(Census { unknown: total.saturating_sub(census.awaiting_retry), ..census })
    }

    /// Keeps the metrics current. Runs until its future is dropped.
    pub(crate) async fn report_census(self) {
        // Start with zeros. Otherwise the metric would show the ledger's count until the first census. That
        // includes keys which only await a retry, and would raise an alert.
        record_census(Some(Census::default()));
        loop {
            let started = Instant::now();
            if let Some(census) = self.census_for_metrics().await {
                record_census(Some(census));
            }
            sleep(INTERVAL.max(started.elapsed() * SHARE)).await;
        }
    }

    /// `None` if the metrics should keep their values.
    async fn census_for_metrics(&self) -> Option<Census> {
        // Where the ledger's count is usually right, a gateway without unknown keys reads nothing.
        let by_ledger = (!self.directory.needs_census()).then(ledger_count);
        if by_ledger == Some(0) {
            return Some(Census::default());
        }
        // There, a count that is too high is also better than one that stays at zero.
        let fallback = by_ledger.map(|unknown| Census { unknown, ..Census::default() });
        let was_in_doubt = self.operator.is_duty_in_doubt();
        let Ok(keys) = self.operator.unsettled().await else { return fallback };
        // Only the elected gateway has any, so the sum over all gateways is right.
        if !keys.is_empty() {
            return self.census(MAX_PAGES).await.ok().or(fallback);
        }
        if was_in_doubt || self.operator.is_duty_in_doubt() {
            return None;
        }
        Some(Census::default())
    }
}
