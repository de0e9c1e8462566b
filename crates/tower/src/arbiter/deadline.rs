//! Stops a resend whose time runs out between the ledger's decision and its first byte.

use std::sync::Arc;

use oncegate_core::domain::{BootInstant, Clock, ResendMark};
use oncegate_ledger::{Gate, Lease};

/// When the resends of a key end, on a clock that never steps.
#[derive(Clone, Debug)]
pub(crate) struct ResendDeadline {
    clock: Clock,
    end: BootInstant,
}

/// The lease of a gate, which also ends at a deadline.
#[derive(Debug)]
struct Limited(Gate, ResendDeadline);

// === impl ResendDeadline ===

impl ResendDeadline {
    pub(super) fn new(mark: &ResendMark, clock: &Clock) -> Self {
        let now = clock.boot();
        let left = mark.end().since(clock.wall()).min(mark.length);
        Self { clock: clock.clone(), end: now.after(left) }
    }

    pub(crate) fn has_passed(&self) -> bool {
        self.clock.boot() >= self.end
    }

    /// Returns a clone of `gate` that no longer opens after the deadline.
    pub(crate) fn guard(&self, gate: &Gate) -> Gate {
        gate.clone().with_lease(Arc::new(Limited(gate.clone(), self.clone())))
    }
}

// === impl Limited ===

impl Lease for Limited {
    fn is_running(&self) -> bool {
        self.0.is_leased() && !self.1.has_passed()
    }
}
