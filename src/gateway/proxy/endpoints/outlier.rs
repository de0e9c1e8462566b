//! Finds an address at which protected calls fail, while the same operation succeeds at another.
//!
//! The circuit breaker of a route decides which calls have failed. They are counted apart from calls without a
//! response, because a server can answer each GET, and still fail each payment.

use std::sync::atomic::{AtomicBool, Ordering};

use oncegate_core::domain::Scope;
use oncegate_tower::call::FailedCall;
use parking_lot::Mutex;

/// How many failed calls since the last success take an address out.
const MAX_FAILURES: u32 = 5;

/// How many of the failed operations an address remembers. It forgets the oldest first.
const MAX_OPERATIONS: usize = 16;

/// The results of the protected calls to one address.
#[derive(Debug, Default)]
pub(super) struct ProtectedCalls {
    /// Whether `failures` has any. A success reads this, and takes no lock.
    has_failures: AtomicBool,
    failures: Mutex<Failures>,
}

/// The failures since the last success.
#[derive(Debug, Default)]
struct Failures {
    count: u32,
    /// Starts again with each ejection, so that one caller can't repeat it.
    callers: Callers,
    operations: Vec<Box<str>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Callers {
    #[default]
    None,
    One(Scope),
    /// Also for a route with `scope: none`, which can't tell its callers apart.
    Several,
}

// === impl ProtectedCalls ===

impl ProtectedCalls {
    /// Returns whether this success ends a run of failures.
    pub(super) fn succeeded(&self) -> bool {
        let had_failures = self.has_failures();
        if had_failures {
            let mut failures = self.failures.lock();
            *failures = Failures::default();
            self.has_failures.store(false, Ordering::Relaxed);
        }
        had_failures
    }

    /// Returns whether the address should be taken out.
    pub(super) fn failed(&self, call: &FailedCall) -> bool {
        let mut failures = self.failures.lock();
        self.has_failures.store(true, Ordering::Relaxed);
        failures.count = failures.count.saturating_add(1);
        failures.callers = match (failures.callers, call.caller) {
            (Callers::None, Some(caller)) => Callers::One(caller),
            (Callers::One(only), Some(caller)) if only == caller => Callers::One(only),
            (Callers::None | Callers::One(_) | Callers::Several, _) => Callers::Several,
        };
        let has_failed_here = failures.operations.contains(&call.operation);
        if !has_failed_here {
            failures.operations.insert(0, call.operation.clone());
            failures.operations.truncate(MAX_OPERATIONS);
        }
        // The operation has succeeded since it failed here. A success at this address would have cleared
        // `failures`, so it was at another one.
        let succeeds_elsewhere = has_failed_here && call.is_first_in_a_row;
        succeeds_elsewhere && failures.count >= MAX_FAILURES && failures.callers == Callers::Several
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
}
