//! Limits the log lines that name single requests, for each route and each kind of line.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;

/// How many lines of one kind a route may log between two renewals.
const MAX_LINES: u64 = 60;

/// Counts the lines of one kind and one route.
#[derive(Debug, Default)]
pub struct LogLimit {
    /// Also counts those that were left out.
    lines: AtomicU64,
}

/// The limits of all routes, by the route and the member of the report that counts such requests.
#[derive(Debug, Default)]
pub(super) struct LogLimits(Mutex<BTreeMap<(String, &'static str), Arc<LogLimit>>>);

// === impl LogLimit ===

impl LogLimit {
    /// Counts a line, and returns whether it may be written.
    pub fn allows_line(&self) -> bool {
        self.lines.fetch_add(1, Ordering::Relaxed) < MAX_LINES
    }
}

// === impl LogLimits ===

impl LogLimits {
    pub(super) fn of(&self, route: &str, kind: &'static str) -> Arc<LogLimit> {
        Arc::clone(self.0.lock().entry((route.to_owned(), kind)).or_default())
    }

    /// Says how many lines were left out since the last report, and allows no further ones.
    pub(super) fn report(&self) {
        self.report_and_keep(MAX_LINES);
    }

    /// Says the same, and lets each route log again.
    pub(super) fn renew(&self) {
        self.report_and_keep(0);
    }

    fn report_and_keep(&self, kept_lines: u64) {
        for ((route, kind), limit) in &*self.0.lock() {
            let lines = limit.lines.fetch_min(kept_lines, Ordering::Relaxed);
            if let left_out @ 1.. = lines.saturating_sub(MAX_LINES) {
                tracing::info!(
                    route,
                    kind,
                    left_out,
                    "log lines about single requests were left out"
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_route_and_kind_logs_sixty_lines_until_the_next_renewal() {
        let limits = LogLimits::default();
        let allowed =
            |route, kind| (0..100).filter(|_| limits.of(route, kind).allows_line()).count();
        assert_eq!([allowed("a", "x"), allowed("a", "y"), allowed("b", "x")], [60; 3]);
        limits.report();
        assert_eq!(allowed("a", "x"), 0);
        limits.renew();
        assert_eq!(allowed("a", "x"), 60);
    }
}
