//! Bounds on what requests hold at once, in total and for each caller.

use std::{
    fmt,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use foldhash::HashMap;
use oncegate_core::domain::Scope;
use parking_lot::{Mutex, MutexGuard};

/// A bound on something that requests hold, such as bytes of bodies. Clones share it.
#[derive(Clone)]
pub struct Quota(Arc<Inner>);

// Released programs may rely on these, which the locks inside lack.
impl std::panic::UnwindSafe for Quota {}
impl std::panic::RefUnwindSafe for Quota {}

struct Inner {
    max: AtomicU64,
    max_per_scope: AtomicU64,
    held: AtomicU64,
    callers: Arc<Callers>,
}

/// The callers that have a [`Share`].
#[derive(Default)]
struct Callers([Mutex<HashMap<Scope, Weak<Caller>>>; SHARDS]);

/// Spreads the callers over several locks.
const SHARDS: usize = 16;

/// One caller. All its shares point here, so only the first and the last of them change the table.
struct Caller {
    scope: Scope,
    held: AtomicU64,
    callers: Arc<Callers>,
}

/// What one request holds of a [`Quota`]. Dropping it gives it back.
pub struct Share {
    quota: Quota,
    caller: Option<Arc<Caller>>,
    amount: AtomicU64,
}

// Released programs may rely on these, which the locks inside lack.
impl std::panic::UnwindSafe for Share {}
impl std::panic::RefUnwindSafe for Share {}

/// Which bound is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Full {
    Total,
    Scope,
}

// === impl Quota ===

impl Quota {
    pub fn new(max: u64, max_per_scope: u64) -> Self {
        Self(Arc::new(Inner {
            max: AtomicU64::new(max),
            max_per_scope: AtomicU64::new(max_per_scope),
            held: AtomicU64::new(0),
            callers: Arc::default(),
        }))
    }

    /// Changes the bounds. Existing shares keep what they hold.
    pub fn resize(&self, max: u64, max_per_scope: u64) {
        self.0.max.store(max, Relaxed);
        self.0.max_per_scope.store(max_per_scope, Relaxed);
    }

    pub fn held(&self) -> u64 {
        self.0.held.load(Relaxed)
    }

    /// Whether more than half is held.
    pub fn is_scarce(&self) -> bool {
        self.held() > self.0.max.load(Relaxed) / 2
    }

    /// An empty share. Without a `scope` only the total bounds it.
    pub fn share(&self, scope: Option<Scope>) -> Share {
        let caller = scope.map(|scope| self.0.callers.find(scope));
        Share { quota: self.clone(), caller, amount: AtomicU64::new(0) }
    }

    /// Takes `amount` for a request that may not use the last quarter. Others can then always go on.
    pub fn take_spare(&self, amount: u64) -> Result<Share, Full> {
        let max = self.0.max.load(Relaxed);
        if self.held().saturating_add(amount) > max - max / 4 {
            return Err(Full::Total);
        }
        self.take(None, amount)
    }

    pub fn take(&self, scope: Option<Scope>, amount: u64) -> Result<Share, Full> {
        let share = self.share(scope);
        share.grow_to(amount)?;
        Ok(share)
    }
}

impl fmt::Debug for Quota {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Quota").field("held", &self.held()).finish_non_exhaustive()
    }
}

// === impl Inner ===

impl Inner {
    fn take(&self, caller: Option<&Caller>, amount: u64) -> Result<(), Full> {
        grow(&self.held, amount, &self.max).ok_or(Full::Total)?;
        let Some(caller) = caller else { return Ok(()) };
        grow(&caller.held, amount, &self.max_per_scope).ok_or_else(|| {
            self.held.fetch_sub(amount, Relaxed);
            Full::Scope
        })
    }

    fn give_back(&self, caller: Option<&Caller>, amount: u64) {
        self.held.fetch_sub(amount, Relaxed);
        if let Some(caller) = caller {
            caller.held.fetch_sub(amount, Relaxed);
        }
    }
}

/// Adds `amount` to `held`, unless the sum is above `max`.
fn grow(held: &AtomicU64, amount: u64, max: &AtomicU64) -> Option<()> {
    let fits = |held: u64| held.checked_add(amount).filter(|&sum| sum <= max.load(Relaxed));
    held.fetch_update(Relaxed, Relaxed, fits).ok().map(drop)
}

// === impl Callers ===

impl Callers {
    fn find(self: &Arc<Self>, scope: Scope) -> Arc<Caller> {
        let mut shard = self.shard(&scope);
        if let Some(caller) = shard.get(&scope).and_then(Weak::upgrade) {
            return caller;
        }
        let caller = Caller { scope, held: AtomicU64::new(0), callers: Arc::clone(self) };
        let caller = Arc::new(caller);
        shard.insert(scope, Arc::downgrade(&caller));
        caller
    }

    fn shard(&self, scope: &Scope) -> MutexGuard<'_, HashMap<Scope, Weak<Caller>>> {
        let shard = usize::from(scope.as_bytes()[0]) % SHARDS;
        self.0[shard].lock()
    }
}

impl Drop for Caller {
    fn drop(&mut self) {
        let mut shard = self.callers.shard(&self.scope);
        // The caller may have come back meanwhile, with a new entry.
        if shard.get(&self.scope).is_some_and(|caller| caller.strong_count() == 0) {
            shard.remove(&self.scope);
        }
    }
}

// === impl Share ===

impl Share {
    pub fn scope(&self) -> Option<Scope> {
        self.caller.as_ref().map(|caller| caller.scope)
    }

    /// Takes `amount` in another share, for the same caller.
    pub fn another(&self, amount: u64) -> Result<Self, Full> {
        let (quota, caller) = (self.quota.clone(), self.caller.clone());
        let share = Self { quota, caller, amount: AtomicU64::new(0) };
        share.grow_to(amount)?;
        Ok(share)
    }

    /// Takes more, so that the share is at least `amount`. On an error it stays as it is.
    pub fn grow_to(&self, amount: u64) -> Result<(), Full> {
        let more = amount.saturating_sub(self.amount.load(Relaxed));
        if more > 0 {
            self.quota.0.take(self.caller.as_deref(), more)?;
            self.amount.fetch_add(more, Relaxed);
        }
        Ok(())
    }

    /// Gives back everything above `amount`.
    pub fn shrink_to(&self, amount: u64) {
        let surplus = self.amount.fetch_min(amount, Relaxed).saturating_sub(amount);
        if surplus > 0 {
            self.quota.0.give_back(self.caller.as_deref(), surplus);
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

impl fmt::Debug for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Share").field(&self.amount).finish()
    }
}

#[cfg(test)]
mod tests {
    use http::{HeaderMap, HeaderName, HeaderValue};
    use oncegate_core::domain::ScopeRule;

    use super::*;

    fn scope(value: &'static str) -> Scope {
        let name = HeaderName::from_static("x-api-key");
        let headers = HeaderMap::from_iter([(name.clone(), HeaderValue::from_static(value))]);
        Scope::read(&headers, &ScopeRule::headers([name])).unwrap()
    }

    #[test]
    fn a_caller_over_its_bound_takes_nothing_from_the_others() {
        let quota = Quota::new(10, 4);
        let first = quota.take(Some(scope("a")), 3).unwrap();
        assert_eq!(quota.take(Some(scope("a")), 2).unwrap_err(), Full::Scope);
        assert_eq!(first.grow_to(5), Err(Full::Scope));
        let _second = quota.take(Some(scope("b")), 4).unwrap();
        let _without_scope = quota.take(None, 3).unwrap();
        assert_eq!(quota.take(Some(scope("c")), 1).unwrap_err(), Full::Total);
        drop(first);
        assert!(quota.take(Some(scope("a")), 3).is_ok());
    }

    #[test]
    fn a_share_gives_back_exactly_what_it_took() {
        let quota = Quota::new(10, 8);
        let share = quota.take(Some(scope("a")), 2).unwrap();
        share.grow_to(8).unwrap();
        share.grow_to(5).unwrap();
        assert_eq!(quota.held(), 8);
        share.shrink_to(6);
        share.shrink_to(7);
        assert_eq!(quota.held(), 6);
        drop(share);
        assert_eq!(quota.held(), 0);
        assert!(quota.0.callers.0.iter().all(|shard| shard.lock().is_empty()));
    }

    #[test]
    fn a_refused_request_leaves_no_trace() {
        let quota = Quota::new(4, 2);
        for amount in [3, 5, u64::MAX] {
            assert!(quota.take(Some(scope("a")), amount).is_err());
        }
        assert_eq!(quota.held(), 0);
        assert!(quota.0.callers.0.iter().all(|shard| shard.lock().is_empty()));
    }

    #[test]
    fn a_caller_that_returns_while_it_leaves_keeps_its_bound() {
        let quota = Quota::new(10, 1);
        let leaving = Caller {
            scope: scope("a"),
            held: AtomicU64::new(0),
            callers: Arc::clone(&quota.0.callers),
        };
        let _returned = quota.take(Some(scope("a")), 1).unwrap();
        drop(leaving);
        assert_eq!(quota.take(Some(scope("a")), 1).unwrap_err(), Full::Scope);
    }
}
