//! Chooses between the two ids that a request has while a scope or `key_secret` changes.
//!
//! The stored key rules name the *active* id, and each version of them is a *generation*. Keys are
//! created only under the active id. So an absent inactive id stays absent, and one lock is enough.

use std::{fmt, sync::Arc};

use super::Begin;

/// A request for the lock of whichever id has its key.
#[derive(Clone, Debug)]
pub struct Candidates {
    pub current: Begin,
    /// By the previous scope and secret. `None` if there are none, or the request lacks a part of them.
    pub previous: Option<Begin>,
    /// `None` if the caller does not say how it made the id.
    pub rule_names: Option<Arc<RuleNames>>,
}

/// Names the rules that made the ids of a request. Only a [`Generation`] interprets it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleNames {
    pub route: String,
    pub current: String,
    pub previous: Option<String>,
}

/// One of the [`Candidates`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Current,
    Previous,
}

/// One version of the stored key rules, parsed for requests.
pub trait Generation: fmt::Debug + Send + Sync {
    /// The id under which a request creates its key. `None` if keys can exist under an id that
    /// `rule_names` does not make.
    fn active(&self, rule_names: Option<&RuleNames>) -> Option<Side>;

    /// Whether the other id counts. Once it is forgotten, its key may have run again under the active one.
    fn has_inactive(&self, _rule_names: &RuleNames) -> bool {
        true
    }
}

// === impl Candidates ===

impl Candidates {
    pub fn only(current: Begin) -> Self {
        Self { current, previous: None, rule_names: None }
    }

    /// Each distinct id once.
    pub fn sides(&self) -> impl Iterator<Item = (Side, &Begin)> {
        let previous = self.previous.as_ref().filter(|it| it.key != self.current.key);
        previous.map(|it| (Side::Previous, it)).into_iter().chain([(Side::Current, &self.current)])
    }

    pub(super) fn is_changing(&self) -> bool {
        self.previous.is_some() || self.rule_names.as_ref().is_some_and(|it| it.previous.is_some())
    }
}
