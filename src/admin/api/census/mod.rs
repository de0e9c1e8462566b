//! Separates the unknown keys that only wait for a retry from those that need the probe or a person.
//!
//! Unknown keys can wait for months, so their number must not decide what a count costs. Each look takes the
//! ledger's total, and subtracts the keys that this gateway knows to be aliases or to await a retry. It reads the
//! keys that are new, and a few of the others. Reading an alias also lets it follow its key.

mod known;

use std::{sync::Arc, time::Duration};

use oncegate_core::{
    domain::KeyId,
    telemetry::{Census, record_census},
};
use oncegate_ledger::{KeyState, LedgerError, Query};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

pub(crate) use self::known::KnownKeys;
use self::known::{MAX_KEYS, Read};
use super::Api;

/// The keys of one page of the first list, and the most new keys that one look reads.
const PAGE: usize = 1000;

/// Keys that are read at once.
const BATCH: usize = 32;

/// Between two looks. It grows if a look takes long, but a new key must reach the metrics within ten seconds.
const MIN_PAUSE: Duration = Duration::from_secs(2);
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// The pause is this many times as long as the look.
const SHARE: u32 = 50;

/// Between two looks while more new keys wait than one look reads.
const SHORT_PAUSE: Duration = Duration::from_millis(200);

/// The result of one look.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Look {
    pub(super) census: Census,
    /// The new keys that are left for the next look. They count as needing a person.
    unread: u64,
}

// === impl Api ===

impl Api {
    /// Counts the unknown keys.
    ///
    /// Cancel safe: the next look reads the keys that this one has missed.
    pub(super) async fn look(&self) -> Result<Look, LedgerError> {
        let ids = self.operator.unknown_ids().await?;
        let mut known = self.known.lock().await;
        let mut new = known.follow(&ids.keys);
        let unread = new.split_off(PAGE.min(new.len())).len() as u64;
        let due = [known.slice(), new].concat();
        let mut settled = 0;
        for batch in due.chunks(BATCH) {
            let reads = self.read(batch).await;
            let is_down =
                |(_, read): &(_, Read)| matches!(read, Err(LedgerError::Unavailable { .. }));
            let has_failed = reads.iter().all(is_down);
            for (id, read) in reads {
                settled += u64::from(!known.learn(id, read));
            }
            // Each further batch would wait for the ledger's timeout, too.
            if has_failed {
                break;
            }
        }
        known.has_unread = unread > 0;
        Ok(Look {
            census: known.census(ids.count.saturating_sub(settled), &*self.directory),
            unread,
        })
    }

    async fn read(&self, ids: &[KeyId]) -> Vec<(KeyId, Read)> {
        let mut reads = JoinSet::new();
        for id in ids.iter().copied() {
            let operator = Arc::clone(&self.operator);
            reads.spawn(async move { (id, operator.show(id).await) });
        }
        reads.join_all().await
    }

    /// Learns the keys that are unknown at the start, because a list is much cheaper than a read of each. The
    /// looks read the aliases, which no list has, and the keys that are left after a failure.
    async fn list_all(&self) {
        let mut query = Query { state: Some(KeyState::Unknown), limit: PAGE, ..Query::default() };
        for _ in 0..MAX_KEYS / PAGE {
            let Ok(page) = self.operator.list(query.clone()).await else { return };
            let mut known = self.known.lock().await;
            for entry in page.entries {
                known.learn(entry.key, Ok(Some(entry)));
            }
            query.after = page.next;
            if query.after.is_none() {
                return;
            }
        }
    }

    /// Keeps the metrics current, and what the status subtracts. Runs until its future is dropped.
    pub(crate) async fn report_census(self) {
        // Start with zeros. Otherwise the metric would show the ledger's count until the first look. That
        // includes keys which only await a retry, and would raise an alert.
        record_census(Census::default());
        self.list_all().await;
        let mut is_first = true;
        loop {
            let started = Instant::now();
            let look = self.report(is_first).await;
            is_first = false;
            let pause = match look {
                Some(Look { unread: 1.., .. }) => SHORT_PAUSE,
                Some(_) | None => (started.elapsed() * SHARE).clamp(MIN_PAUSE, MAX_PAUSE),
            };
            sleep(pause).await;
        }
    }

    /// Only the gateway on duty reports, so that the sum over all gateways is right. If its look fails, the
    /// metrics keep their values.
    async fn report(&self, is_first: bool) -> Option<Look> {
        let was_in_doubt = self.operator.is_duty_in_doubt();
        if self.operator.is_on_duty().await.ok()? {
            let look @ Look { mut census, unread } = self.look().await.ok()?;
            if self.directory.needs_census() {
                census.unknown = census.unknown.saturating_sub(unread);
            }
            record_census(census);
            return Some(look);
        }
        if !was_in_doubt && !self.operator.is_duty_in_doubt() {
            record_census(Census::default());
        }
        let is_needed = is_first || self.known.lock().await.needs_look();
        if is_needed { self.look().await.ok() } else { None }
    }
}
