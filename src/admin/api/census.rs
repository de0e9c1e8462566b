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

const MAX_PAUSE_PER_KEY: Duration = Duration::from_millis(10);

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
                    let first =
                        entry.annex().resend.as_ref().map_or(entry.since, |mark| mark.since);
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
        let mut shown = Census::default();
        record_census(Some(shown));
        loop {
            let started = Instant::now();
            if let Some(census) = self.census_for_metrics(shown).await {
                shown = census;
                record_census(Some(shown));
            }
            sleep(pause(started.elapsed(), ledger_count())).await;
        }
    }

    /// `None` if the metrics should keep their values, which are `shown`.
    async fn census_for_metrics(&self, shown: Census) -> Option<Census> {
        // Where the ledger's count is usually right, a gateway without unknown keys reads nothing.
        let by_ledger = (!self.directory.needs_census()).then(ledger_count);
        if by_ledger == Some(0) {
            return Some(Census::default());
        }
        // If the keys can't be read there, a count with aliases is still better than zero.
        let fallback = by_ledger.filter(|_| shown.unknown == 0);
        let fallback = fallback.map(|unknown| Census { unknown, ..Census::default() });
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

/// The time until the next census, after one that `took` this long for the `keys` that the ledger counts.
fn pause(took: Duration, keys: u64) -> Duration {
    let mut pause = took * SHARE;
    // If a few keys took long, the ledger has hung. That can leave more unknown keys, which must not stay hidden.
    if let Ok(keys @ 1..) = u32::try_from(keys) {
        pause = pause.min(MAX_PAUSE_PER_KEY * keys);
    }
    pause.max(INTERVAL)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_many_unknown_keys_delay_their_next_count_and_a_ledger_that_hung_does_not() {
        let seconds = Duration::from_secs;
        assert_eq!(pause(seconds(4), 5), INTERVAL);
        assert_eq!(pause(seconds(4), 50_000), seconds(80));
    }
}
