//! The bounds of a quota, and when a caller may borrow beyond its own.

/// A *loan* is what a caller holds beyond its own bound. While any caller has a loan, each caller may hold at most
/// this many times the capacity that remains free. A caller that floods the gateway therefore stops at four fifths
/// of the capacity that was available to it, and leaves one fifth to others.
const TIMES_FREE: u64 = 4;

/// Room for this many callers, each with `per_scope`, is never lent. At most half of the capacity is kept in this
/// way. A loan can't be taken back before its request ends, so the callers that come later need this room.
const KEPT_CALLERS: u64 = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bounds {
    pub(crate) max: u64,
    /// What a caller may hold without a loan.
    pub(crate) per_scope: u64,
    /// What all callers together may hold beyond `per_scope`.
    pub(crate) lendable: u64,
    /// The total that fits into memory. No loan is made above it.
    pub(crate) affordable: u64,
}

// === impl Bounds ===

impl Bounds {
    pub(crate) fn fixed(max: u64, per_scope: u64) -> Self {
        Self { max, per_scope, lendable: 0, affordable: max }
    }

    /// Returns these bounds with loans allowed. `affordable` is the total that fits into memory, and
    /// `kept_in_memory` is the part of that total that is never lent.
    pub(crate) fn lending(self, affordable: u64, kept_in_memory: u64) -> Self {
        let kept = self.per_scope.saturating_mul(KEPT_CALLERS).min(self.max / 2);
        let lendable = (self.max - kept).min(affordable.saturating_sub(kept_in_memory));
        Self { lendable, affordable, ..self }
    }

    /// The loan of a caller that holds `held`.
    pub(super) fn loan(self, held: u64) -> u64 {
        if self.lendable == 0 { 0 } else { held.saturating_sub(self.per_scope) }
    }

    /// Whether a caller may hold `own`, if all callers then hold `total`, and `lent` of it as loans.
    pub(super) fn allows(self, own: u64, total: u64, lent: u64) -> bool {
        if self.lendable == 0 || lent == 0 {
            return own <= self.per_scope;
        }
        let leaves_room = own <= self.max.saturating_sub(total).saturating_mul(TIMES_FREE);
        let may_borrow = lent <= self.lendable && total <= self.affordable;
        leaves_room && (own <= self.per_scope || may_borrow)
    }
}
