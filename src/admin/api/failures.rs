//! Finds out how many 5xx are still stored. The report's count also has the released and the expired ones.

use std::{
    collections::HashSet,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use oncegate_core::domain::StatusRange;
use oncegate_ledger::{KeyState, Operator, Query};
use tokio::{sync::Mutex, time::Instant};

/// The scan runs without an operator's request, so it must be short.
const MAX_PAGES: usize = 5;
const PAGE: usize = 1000;

/// Other gateways release keys, and keys expire.
const MAX_AGE: Duration = Duration::from_secs(30);

/// The pause after a scan that was too short for the ledger.
const PAUSE_IF_TOO_LARGE: Duration = Duration::from_hours(1);

#[derive(Debug, Default)]
pub(super) struct StoredFailures {
    /// Counts the decisions at this gateway.
    decisions: AtomicU64,
    /// Locked during a scan, so that several consoles share one.
    last: Mutex<Option<Scan>>,
}

#[derive(Debug)]
struct Scan {
    at: Instant,
    /// The counted 5xx and the decisions before it began.
    after: (u64, u64),
    /// `None` if the ledger is too large.
    stored: Option<u64>,
}

// === impl StoredFailures ===

impl StoredFailures {
    pub(super) fn note_decision(&self) {
        self.decisions.fetch_add(1, Ordering::Relaxed);
    }

    /// `counted` is how many the gateways have lately stored. Returns `None` without any, and unless a scan has
    /// read the whole ledger. Cancel safe: it only reads.
    pub(super) async fn count(&self, counted: u64, operator: &dyn Operator) -> Option<u64> {
        if counted == 0 {
            return None;
        }
        let mut last = self.last.lock().await;
        let after = (counted, self.decisions.load(Ordering::Relaxed));
        let is_current = |scan: &&Scan| match scan.stored {
            Some(_) => scan.after == after && scan.at.elapsed() < MAX_AGE,
            None => scan.at.elapsed() < PAUSE_IF_TOO_LARGE,
        };
        if let Some(scan) = last.as_ref().filter(is_current) {
            return scan.stored;
        }
        let (state, status) = (Some(KeyState::Completed), StatusRange::read("5xx"));
        let mut query = Query { state, status, limit: PAGE, ..Query::default() };
        let (mut found, mut is_whole) = (HashSet::new(), false);
        for _ in 0..MAX_PAGES {
            let page = operator.list(query.clone()).await.ok()?;
            if !page.unreadable.is_empty() {
                break;
            }
            found.extend(page.entries.iter().map(|entry| entry.key));
            query.after = page.next;
            is_whole = query.after.is_none();
            if is_whole {
                break;
            }
        }
        let stored = is_whole.then_some(found.len() as u64);
        *last = Some(Scan { at: Instant::now(), after, stored });
        stored
    }
}
