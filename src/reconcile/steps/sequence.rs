//! Learns from the list of keys in which order a shop takes the steps of an order.

use foldhash::HashSet;

use crate::reconcile::{list::Key, names::Name, orders::Orders};

/// Leaves out refunds, because a payment is in an export whether or not one follows it.
#[derive(Debug)]
pub(in crate::reconcile) struct Sequence {
    /// The kinds of two successful keys of one order, the earlier one first.
    pairs: HashSet<(Name, Name)>,
    followed: HashSet<Name>,
    /// The kinds that follow no other.
    beginnings: HashSet<Name>,
}

// === impl Sequence ===

impl Sequence {
    pub(in crate::reconcile) fn new(orders: &Orders<'_>) -> Self {
        let is_step = |key: &Key| {
            let kind = orders.list.text(key.kind).trim_end_matches(['/', '*']);
            let last_word = kind.rsplit('/').next().unwrap_or_default();
            let is_refund =
                ["refund", "refunds"].iter().any(|it| last_word.eq_ignore_ascii_case(it));
            key.has_succeeded() && !key.reference.is_empty() && !is_refund
        };
        let mut pairs = HashSet::default();
        for order in orders.all().filter(|order| order.len() > 1) {
            let steps: Vec<_> = order.iter().filter(|key| is_step(key)).collect();
            for first in &steps {
                let later =
                    steps.iter().filter(|it| it.step() != first.step() && first.since <= it.since);
                pairs.extend(later.map(|second| (first.kind, second.kind)));
            }
        }
        let mut beginnings = HashSet::default();
        if !pairs.is_empty() {
            beginnings
                .extend(orders.list.keys.iter().filter(|key| is_step(key)).map(|key| key.kind));
        }
        for (_, second) in &pairs {
            beginnings.remove(second);
        }
        Self { followed: pairs.iter().map(|(first, _)| *first).collect(), pairs, beginnings }
    }

    /// Whether one key came before the other, as their steps did in a successful order.
    pub(super) fn precedes(&self, first: &Key, second: &Key) -> bool {
        first.since <= second.since && self.pairs.contains(&(first.kind, second.kind))
    }

    /// Whether any order has gone on after such a step.
    pub(in crate::reconcile) fn can_be_followed(&self, key: &Key) -> bool {
        self.followed.contains(&key.kind)
    }

    /// Any other step that follows none could have come days before this one.
    pub(super) fn is_the_only_beginning(&self, key: &Key) -> bool {
        self.beginnings.len() == 1 && self.beginnings.contains(&key.kind)
    }
}
