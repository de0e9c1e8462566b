//! Counts equal items.

use std::{cmp::Reverse, hash::Hash};

use foldhash::{HashMap, HashSet};

#[derive(Debug)]
pub(super) struct Tally<T>(HashMap<T, usize>);

// === impl Tally ===

impl<T: Eq + Hash> Tally<T> {
    pub(super) fn of(&self, item: &T) -> usize {
        self.0.get(item).copied().unwrap_or_default()
    }

    pub(super) fn total(&self) -> usize {
        self.0.values().sum()
    }

    pub(super) fn highest(&self) -> usize {
        self.0.values().copied().max().unwrap_or_default()
    }

    /// Whether over half of all items are equal.
    pub(super) fn has_majority(&self) -> bool {
        2 * self.highest() > self.total()
    }

    /// The items whose count `fits`.
    pub(super) fn select(self, fits: impl Fn(&T, usize) -> bool) -> HashSet<T> {
        self.0.into_iter().filter(|(item, count)| fits(item, *count)).map(|it| it.0).collect()
    }
}

impl<T: Ord> Tally<T> {
    /// The most frequent item comes first.
    pub(super) fn into_ranking(self) -> Vec<(T, usize)> {
        let mut ranking = Vec::from_iter(self.0);
        ranking.sort_unstable();
        ranking.sort_by_key(|(_, count)| Reverse(*count));
        ranking
    }
}

impl<T: Eq + Hash> FromIterator<T> for Tally<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut counts = HashMap::default();
        for item in items {
            *counts.entry(item).or_default() += 1;
        }
        Self(counts)
    }
}
