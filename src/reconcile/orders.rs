//! Finds the keys of each order, on all routes.

use super::{
    list::{Key, List},
    names::{Groups, Name},
};

/// A reference with this many keys is no order.
const MAX_KEYS: usize = 50;

#[derive(Debug)]
pub(super) struct Orders<'a> {
    pub(super) list: &'a List,
    keys: Groups<&'a Key>,
}

// === impl Orders ===

impl<'a> Orders<'a> {
    pub(super) fn new(list: &'a List) -> Self {
        Self { list, keys: Groups::new(list.keys.iter().collect(), |key| key.order) }
    }

    /// The first keys that have this order or a similar one, the oldest first.
    pub(super) fn keys_of(&self, order: Name) -> &[&'a Key] {
        let all = self.keys.get(order);
        &all[..all.len().min(MAX_KEYS)]
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &[&'a Key]> {
        self.keys.all().map(|all| &all[..all.len().min(MAX_KEYS)])
    }

    /// Whether the key has a reference, and few others share it.
    pub(super) fn has_order(&self, key: &Key) -> bool {
        (1..MAX_KEYS).contains(&self.keys_of(key.order).len())
    }

    pub(super) fn is_sole_owner(&self, key: &Key) -> bool {
        self.keys_of(key.order).len() == 1
    }

    pub(super) fn is_sole_in_step(&self, key: &Key) -> bool {
        let same_step = self.keys_of(key.order).iter().filter(|other| other.step() == key.step());
        self.has_order(key) && same_step.count() == 1
    }

    /// Also true for a reference that is no order, whose further keys can have any step.
    pub(super) fn has_other_step(&self, key: &Key) -> bool {
        let keys = self.keys_of(key.order);
        keys.len() == MAX_KEYS || keys.iter().any(|other| other.step() != key.step())
    }

    /// Whether each other key of its order is a step on another route, which had succeeded or was declined before
    /// this key began.
    pub(super) fn only_follows_other_routes(&self, key: &Key) -> bool {
        let is_earlier_step = |other: &Key| {
            other.route != key.route
                && other.reference == key.reference
                && (other.has_succeeded() || other.was_declined() && !other.may_have_run)
                && other.since <= key.begun
        };
        self.has_order(key) && self.others(key).all(is_earlier_step)
    }

    pub(super) fn others(&self, key: &Key) -> impl Iterator<Item = &'a Key> {
        self.keys_of(key.order).iter().copied().filter(|other| other.place != key.place)
    }

    /// The later keys that repeated this request with success. Another path can be another step.
    pub(super) fn successful_retries(&self, key: &Key) -> impl Iterator<Item = &'a Key> {
        self.others(key).filter(|other| {
            other.has_succeeded()
                && other.since > key.since
                && (other.step(), other.reference) == (key.step(), key.reference)
        })
    }
}
