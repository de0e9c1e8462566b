//! Looks at the unknown keys, on which the waits for earlier routes and previous values depend.

use std::{
    collections::HashMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use oncegate_core::domain::Timestamp;
use oncegate_ledger::{KeyRules, KeyState, Ledger, Operator, Query, backend::OpenKey};
use parking_lot::Mutex;
use tokio::time::sleep;

/// Between two looks at the unknown keys. Much shorter than the day that each wait lasts longer than its
/// keys.
const INTERVAL: Duration = Duration::from_hours(1);

/// After a look has failed, or was not needed.
const RETRY_INTERVAL: Duration = Duration::from_mins(1);

const PAGE_SIZE: usize = 1000;

/// Each route that has unknown keys, with the start of its oldest.
pub type UnknownKeys = HashMap<Arc<str>, Timestamp>;

/// State that the rules and the census share. Clones share it too, and all values compare as equal.
#[derive(Clone, Debug, Default)]
pub(super) struct Census {
    /// The last look, until it is used.
    last: Arc<Mutex<Option<UnknownKeys>>>,
    /// Whether the stored rules had a switch or a former route that waits for unknown keys, when they were
    /// last replaced.
    is_awaited: Arc<AtomicBool>,
}

/// Waits for the next complete look at the unknown keys, and takes none unless one `is_needed`.
///
/// Cancel safe: it only reads.
pub async fn next(
    operator: Weak<dyn Operator>,
    is_needed: impl Fn() -> bool,
    is_first: bool,
) -> Option<UnknownKeys> {
    if !is_first {
        sleep(INTERVAL).await;
    }
    loop {
        let open = operator.upgrade()?;
        if is_needed()
            && let Some(unknown) = list(&*open).await
        {
            return Some(unknown);
        }
        drop(open);
        sleep(RETRY_INTERVAL).await;
    }
}

/// Keeps the waits in the stored rules current for a layer, whose rules never change. It ends after the
/// ledger was dropped, and doesn't keep it open.
pub(crate) async fn review(
    (ledger, operator): (Weak<dyn Ledger>, Weak<dyn Operator>),
    rules: Arc<dyn KeyRules>,
) {
    let mut is_first = true;
    while let Some(unknown) = next(operator.clone(), || rules.needs_census(), is_first).await
        && let Some(ledger) = ledger.upgrade()
    {
        rules.note_unknown(unknown);
        // If this fails, the next census repeats it.
        drop(ledger.change_rules(Arc::clone(&rules)).await);
        is_first = false;
    }
}

async fn list(operator: &dyn Operator) -> Option<UnknownKeys> {
    let (mut routes, mut after) = (UnknownKeys::new(), None);
    loop {
        let query =
            Query { state: Some(KeyState::Unknown), limit: PAGE_SIZE, after, ..Query::default() };
        let page = operator.list(query).await.ok().filter(|it| it.unreadable.is_empty())?;
        for entry in page.entries {
            let begun_at = entry.begun_at.unwrap_or(entry.since);
            count(&mut routes, OpenKey { route: entry.origin.route, begun_at });
        }
        after = page.next;
        if after.is_none() {
            return Some(routes);
        }
    }
}

pub(super) fn count(routes: &mut UnknownKeys, OpenKey { route, begun_at }: OpenKey) {
    let oldest = routes.entry(route).or_insert(begun_at);
    *oldest = begun_at.min(*oldest);
}

// === impl Census ===

impl Census {
    pub(super) fn note(&self, unknown: UnknownKeys) {
        *self.last.lock() = Some(unknown);
    }

    pub(super) fn take(&self) -> Option<UnknownKeys> {
        self.last.lock().take()
    }

    pub(super) fn is_awaited(&self) -> bool {
        self.is_awaited.load(Ordering::Relaxed)
    }

    pub(super) fn set_awaited(&self, is_awaited: bool) {
        self.is_awaited.store(is_awaited, Ordering::Relaxed);
    }
}

impl PartialEq for Census {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

impl Eq for Census {}
