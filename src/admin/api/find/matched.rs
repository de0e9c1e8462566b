//! Says which values of a key equal the text of a search, and how much that means.

use crate::admin::{
    FORWARDED_KEY, ORDER, is_listed_apart, types::MatchedValues, verdict::words::trim,
};

/// The values of one key that equal the text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Matched {
    pub(super) rank: Rank,
    pub(super) key: Option<Fit>,
    /// Their names.
    pub(super) references: Vec<String>,
}

/// How much of a key's name equals the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fit {
    Whole,
    /// One part of a joined key.
    Part,
}

/// Each rank has a limit of its own, so that none crowds another out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rank {
    /// The text is the order, the key or the forwarded key.
    Order,
    /// It may be the order, because the route has no reference `order`, or because it is a part of the key.
    Possible,
    /// It is another reference, such as the customer, on a route that has the reference `order`.
    Beside,
    /// It is only an amount or the caller. Such a key is no match.
    Apart,
}

// === impl Matched ===

impl Matched {
    /// `None` if nothing equals the text. `expects_order` says whether the key's route has the reference `order`.
    pub(super) fn of(
        text: &str,
        key: Option<Fit>,
        all: &[(String, String)],
        expects_order: impl FnOnce() -> bool,
    ) -> Option<Self> {
        let equal = all.iter().filter(|(_, value)| trim(value) == text);
        let references: Vec<String> = equal.map(|(name, _)| name.clone()).collect();
        if key.is_none() && references.is_empty() {
            return None;
        }
        let has_order = all.iter().any(|(name, _)| name == ORDER);
        let is_order = references.iter().any(|name| name == ORDER || name == FORWARDED_KEY);
        let is_apart = !references.is_empty() && references.iter().all(|it| is_listed_apart(it));
        let rank = match key {
            _ if is_order => Rank::Order,
            Some(Fit::Whole) => Rank::Order,
            Some(Fit::Part) if !has_order => Rank::Order,
            // A joined key can have the caller as a part.
            Some(Fit::Part) | None if is_apart => Rank::Apart,
            None if has_order || expects_order() => Rank::Beside,
            Some(Fit::Part) | None => Rank::Possible,
        };
        Some(Self { rank, key, references })
    }

    /// Whether the key counts in the warnings about an order.
    pub(super) const fn counts(&self) -> bool {
        matches!(self.rank, Rank::Order | Rank::Possible)
    }

    pub(super) fn values(&self) -> MatchedValues {
        let references = self.references.clone();
        MatchedValues { key: self.key.is_some(), references, counts: self.counts() }
    }
}
