//! Finds an address at which protected calls fail, while they succeed at another.
//!
//! The circuit breaker of a route decides which calls have failed. They are counted apart from calls without a
//! response, because a server can answer each GET, and still fail each payment.

use std::sync::atomic::{AtomicBool, Ordering};

use oncegate_core::domain::Scope;
use parking_lot::Mutex;

/// How many failed calls since the last success take an address out.
const MAX_FAILURES: u32 = 5;

/// The results of the protected calls to one address.
#[derive(Debug, Default)]
pub(super) struct ProtectedCalls {
    /// Whether `failures` has any. A success reads this, and takes no lock.
    has_failures: AtomicBool,
    /// Whether the last call has succeeded, and that was after another address last began to fail.
    is_succeeding: AtomicBool,
    failures: Mutex<Failures>,
}

/// The failures since the last success.
#[derive(Debug, Default)]
struct Failures {
    count: u32,
    /// Starts again with each ejection, so that one caller can't repeat it.
    callers: Callers,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Callers {
    #[default]
    None,
    One(Scope),
    /// Also for a route with `scope: none`, which can't tell its callers apart.
    Several,
}

/// What the failures of an address amount to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Streak {
    Begins,
    GoesOn,
    /// The address should be taken out, if another one succeeds.
    TooLong,
}

// === impl ProtectedCalls ===

impl ProtectedCalls {
    /// Returns whether this success ends a streak of failures.
    pub(super) fn succeeded(&self) -> bool {
        // Most calls only read, so that threads don't take the values away from each other.
        if !self.is_succeeding() {
            self.is_succeeding.store(true, Ordering::Relaxed);
        }
        let had_failures = self.has_failures();
        if had_failures {
            let mut failures = self.failures.lock();
            *failures = Failures::default();
            self.has_failures.store(false, Ordering::Relaxed);
        }
        had_failures
    }

    pub(super) fn failed(&self, caller: Option<Scope>) -> Streak {
        self.forget_success();
        let mut failures = self.failures.lock();
        self.has_failures.store(true, Ordering::Relaxed);
        failures.count = failures.count.saturating_add(1);
        failures.callers = match (failures.callers, caller) {
            (Callers::None, Some(caller)) => Callers::One(caller),
            (Callers::One(only), Some(caller)) if only == caller => Callers::One(only),
            (Callers::None | Callers::One(_) | Callers::Several, _) => Callers::Several,
        };
        match (failures.count, failures.callers) {
            (1, _) => Streak::Begins,
            (MAX_FAILURES.., Callers::Several) => Streak::TooLong,
            _ => Streak::GoesOn,
        }
    }

    /// The count stays, so after the ejection the failures of two callers are enough for the next one.
    pub(super) fn ejected(&self) {
        self.failures.lock().callers = Callers::None;
    }

    pub(super) fn has_failures(&self) -> bool {
        self.has_failures.load(Ordering::Relaxed)
    }

    pub(super) fn has_too_many_failures(&self) -> bool {
        self.failures.lock().count >= MAX_FAILURES
    }

    pub(super) fn is_succeeding(&self) -> bool {
        self.is_succeeding.load(Ordering::Relaxed)
    }

    pub(super) fn forget_success(&self) {
        self.is_succeeding.store(false, Ordering::Relaxed);
    }
}
