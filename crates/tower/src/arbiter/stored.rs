//! Bounds the bytes of answers in the ledger, in total and for each caller.

use std::{collections::BTreeMap, fmt, time::Duration};

use oncegate_core::{
    domain::{BootInstant, Clock, Scope},
    telemetry::AnswerDropped,
};
use parking_lot::{Mutex, MutexGuard};

/// Bounds on the answers in the ledger, in bytes. `None` is no bound.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredLimits {
    pub total: Option<u64>,
    pub per_scope: Option<u64>,
}

/// Counts the bytes that this process has stored since its start, until they expire.
pub(super) struct StoredBytes {
    clock: Clock,
    started: BootInstant,
    state: Mutex<State>,
}

struct State {
    limits: StoredLimits,
    current: Counters,
    /// The bytes to subtract from `current` when they expire. The map's key is the time of expiry, counted from
    /// `started`.
    expiring: BTreeMap<Duration, Counters>,
}

/// Bytes in total and by scope, in memory that doesn't grow with the number of scopes.
///
/// This is a count-min sketch. Each scope adds to one counter in each row, chosen by its hash. The
/// smallest of these counters is an upper bound of what the scope has. The bound is far too high
/// only if the scope shares each of its counters with a caller that stores a lot. With ten such
/// callers, that happens to one scope in 100 million.
#[derive(Clone)]
struct Counters {
    total: u64,
    rows: Vec<[u64; COLUMNS]>,
}

const ROWS: usize = 4;
const COLUMNS: usize = 1024;

/// Each retention is divided into at least this many steps, and the time of expiry is rounded up to the next step.
/// Responses that expire at about the same time then share one entry of `expiring`.
const EXPIRY_STEPS: u32 = 16;

// === impl StoredBytes ===

impl StoredBytes {
    pub(super) fn new(limits: StoredLimits, clock: Clock) -> Self {
        let state = State { limits, current: Counters::new(), expiring: BTreeMap::new() };
        Self { started: clock.boot(), clock, state: Mutex::new(state) }
    }

    pub(super) fn resize(&self, limits: StoredLimits) {
        self.state().limits = limits;
    }

    /// Returns the limit that another answer of this size would exceed. `total` is the size of the
    /// ledger, if the ledger knows it.
    pub(super) fn exceeded(
        &self,
        scope: Option<Scope>,
        bytes: u64,
        total: Option<u64>,
    ) -> Option<AnswerDropped> {
        let state = self.state();
        let exceeds = |limit: Option<u64>, stored: u64| {
            limit.is_some_and(|limit| stored.saturating_add(bytes) > limit)
        };
        if scope.is_some_and(|scope| exceeds(state.limits.per_scope, state.current.of(&scope))) {
            return Some(AnswerDropped::StoredBytesPerScope);
        }
        exceeds(state.limits.total, total.unwrap_or(state.current.total))
            .then_some(AnswerDropped::StoredBytes)
    }

    /// Whether `scope` has more than its limit. This subtracts the average of a counter, which other callers
    /// have added. Otherwise many small callers together could put each of them over the limit.
    pub(super) fn is_over_limit(&self, scope: &Scope) -> bool {
        let state = self.state();
        state.limits.per_scope.is_some_and(|limit| {
            let of_others = state.current.total / COLUMNS as u64;
            state.current.of(scope).saturating_sub(of_others) > limit
        })
    }

    /// Counts an answer that was stored.
    pub(super) fn add(&self, scope: Option<Scope>, bytes: u64, retention: Duration) {
        let mut state = self.state();
        if state.limits == StoredLimits::default() {
            return;
        }
        // The step is a power of two, so that similar retentions get the same step and share entries of `expiring`.
        // That limits the memory, because each stored redirect can have a different retention.
        let step = 1_u128 << (retention / EXPIRY_STEPS).as_millis().max(1).ilog2();
        let expires = (self.clock.boot().since(self.started) + retention).as_millis();
        let rounded = u64::try_from(expires.next_multiple_of(step)).unwrap_or(u64::MAX);
        state.current.add(scope.as_ref(), bytes);
        let expiring = state.expiring.entry(Duration::from_millis(rounded));
        expiring.or_insert_with(Counters::new).add(scope.as_ref(), bytes);
    }

    /// Locks the state and subtracts what has expired.
    fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        if state.expiring.is_empty() {
            return state;
        }
        let now = self.clock.boot().since(self.started);
        while let Some(first) = state.expiring.first_entry()
            && *first.key() <= now
        {
            let expired = first.remove();
            state.current.subtract(&expired);
        }
        state
    }
}

impl fmt::Debug for StoredBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoredBytes")
            .field("total", &self.state().current.total)
            .finish_non_exhaustive()
    }
}

// === impl Counters ===

impl Counters {
    fn new() -> Self {
        Self { total: 0, rows: vec![[0; COLUMNS]; ROWS] }
    }

    fn add(&mut self, scope: Option<&Scope>, bytes: u64) {
        self.total += bytes;
        let Some(scope) = scope else { return };
        for (row, column) in self.rows.iter_mut().zip(columns(scope)) {
            row[column] += bytes;
        }
    }

    fn subtract(&mut self, other: &Self) {
        self.total -= other.total;
        for (row, others) in self.rows.iter_mut().zip(&other.rows) {
            for (counter, other) in row.iter_mut().zip(others) {
                *counter -= other;
            }
        }
    }

    fn of(&self, scope: &Scope) -> u64 {
        let counters = self.rows.iter().zip(columns(scope)).map(|(row, column)| row[column]);
        counters.min().unwrap_or_default()
    }
}

/// The scope's counter in each row. A scope is a digest, so its bytes are random already.
fn columns(scope: &Scope) -> impl Iterator<Item = usize> {
    let (pairs, _) = scope.as_bytes().as_chunks();
    pairs.iter().map(|&pair| usize::from(u16::from_be_bytes(pair)) % COLUMNS)
}

#[cfg(test)]
mod tests {
    use http::{HeaderMap, HeaderName, HeaderValue};
    use oncegate_core::domain::{CallerRule, Timestamp};

    use super::*;

    const HOUR: Duration = Duration::from_hours(1);

    fn scope(value: &str) -> Option<Scope> {
        let name = HeaderName::from_static("x-api-key");
        let headers = HeaderMap::from_iter([(name.clone(), HeaderValue::from_str(value).unwrap())]);
        CallerRule::of_headers([name]).scope_of(&headers).ok()
    }

    #[tokio::test(start_paused = true)]
    async fn what_a_caller_stores_counts_until_it_expires() {
        let limits = StoredLimits { total: Some(1000), per_scope: Some(100) };
        let stored = StoredBytes::new(limits, Clock::following_tokio(Timestamp::from_millis(0)));
        stored.add(scope("a"), 60, 2 * HOUR);
        stored.add(scope("a"), 40, HOUR);
        assert_eq!(stored.exceeded(scope("a"), 1, None), Some(AnswerDropped::StoredBytesPerScope));
        assert_eq!(stored.exceeded(scope("b"), 100, None), None);
        // Rounding may free it late, but not early.
        tokio::time::advance(Duration::from_millis(3_599_999)).await;
        assert!(stored.exceeded(scope("a"), 1, None).is_some());
        tokio::time::advance(HOUR / EXPIRY_STEPS).await;
        assert_eq!(stored.exceeded(scope("a"), 40, None), None);
        assert!(stored.exceeded(scope("a"), 41, None).is_some());
        tokio::time::advance(2 * HOUR).await;
        assert_eq!(stored.exceeded(scope("a"), 100, None), None);
    }

    #[test]
    fn many_small_callers_do_not_use_up_each_others_part() {
        let limits = StoredLimits { total: Some(1_000_000), per_scope: Some(100_000) };
        let stored = StoredBytes::new(limits, Clock::system());
        for caller in 0..9_000 {
            stored.add(scope(&caller.to_string()), 100, HOUR);
        }
        for caller in 0..10_000 {
            assert_eq!(stored.exceeded(scope(&caller.to_string()), 95_000, None), None);
        }
        assert_eq!(stored.exceeded(None, 100_001, None), Some(AnswerDropped::StoredBytes));
    }

    #[test]
    fn among_many_small_callers_only_a_large_one_is_over_the_limit() {
        let limits = StoredLimits { total: None, per_scope: Some(1000) };
        let stored = StoredBytes::new(limits, Clock::system());
        let small: Vec<_> = (0..15_000).map(|it| scope(&it.to_string()).unwrap()).collect();
        for caller in &small {
            stored.add(Some(*caller), 100, HOUR);
        }
        stored.add(scope("large"), 3000, HOUR);
        assert!(stored.is_over_limit(&scope("large").unwrap()));
        assert!(!small.iter().any(|caller| stored.is_over_limit(caller)));
    }

    #[test]
    fn memory_does_not_grow_with_the_number_of_retentions() {
        let limits = StoredLimits { total: Some(1000), per_scope: None };
        let (clock, _control) = Clock::manual(Timestamp::from_millis(0));
        let stored = StoredBytes::new(limits, clock);
        for seconds in 0..100 {
            stored.add(None, 1, 360 * HOUR + Duration::from_secs(seconds));
        }
        assert_eq!(stored.state().expiring.len(), 1);
    }

    #[test]
    fn the_total_is_the_ledgers_if_it_knows_one() {
        let limits = StoredLimits { total: Some(100), per_scope: None };
        let stored = StoredBytes::new(limits, Clock::system());
        assert_eq!(stored.exceeded(None, 10, Some(91)), Some(AnswerDropped::StoredBytes));
        stored.add(None, 95, HOUR);
        assert_eq!(stored.exceeded(None, 10, Some(90)), None);
    }
}
