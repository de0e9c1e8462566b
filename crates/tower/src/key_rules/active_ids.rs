//! Tells each request under which of its two ids a new key is stored.

use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

use oncegate_core::domain::Timestamp;
use oncegate_ledger::{Generation, RuleNames, Side};
use serde::{Deserialize, Serialize};

use super::{KeyRuleSet, ROLLING_RESTART, order::before_move};

/// Keys can exist under two ids. Each is named by [`Keys::rule_name`](super::route::Keys::rule_name).
///
/// The list can have a switch twice. Attempts move the time of its first entry, and the census that of its
/// second. The later one ends the wait.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Switch {
    pub(super) active: String,
    pub(super) inactive: String,
    /// The time of the switch, or a later one at which a key under an inactive id may have been open.
    pub(super) since: Timestamp,
    /// How long keys are stored at most. `None` if some wait for an operator's decision.
    pub(super) kept: Option<Duration>,
}

/// The stored rules, indexed for requests.
#[derive(Debug, Default)]
pub(super) struct ActiveIds {
    pub(super) active: HashSet<String>,
    /// Under both of their names.
    pub(super) switches: HashMap<String, Vec<Switch>>,
    /// Whether no switch has ever begun, so that a request with one id needs no check.
    is_untouched: bool,
}

// === impl Switch ===

impl Switch {
    /// When the last key under an inactive id has expired.
    pub(super) fn ends_at(&self) -> Option<Timestamp> {
        self.kept.map(|kept| self.since.after(kept + ROLLING_RESTART))
    }

    pub(super) fn is_known_to(&self, rule_names: &RuleNames) -> bool {
        [&self.active, &self.inactive]
            .into_iter()
            .all(|name| names(rule_names).any(|own| own == name))
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.active == other.active && self.inactive == other.inactive
    }
}

pub(super) fn names(rule_names: &RuleNames) -> impl Iterator<Item = &String> {
    [&rule_names.current].into_iter().chain(&rule_names.previous)
}

// === impl ActiveIds ===

impl ActiveIds {
    /// Refuses all requests if the text is unreadable.
    pub(super) fn read(stored: &[u8]) -> Self {
        let unknown = |_| Self { is_untouched: stored.is_empty(), ..Self::default() };
        KeyRuleSet::parse(stored).map_or_else(unknown, |stored| Self::of(&stored))
    }

    pub(super) fn of(stored: &KeyRuleSet) -> Self {
        let mut switches: HashMap<_, Vec<_>> = HashMap::new();
        for switch in stored.switches.iter().flatten() {
            for name in [&switch.active, &switch.inactive] {
                switches.entry(name.clone()).or_default().push(switch.clone());
            }
        }
        let active = stored.all_keys().map(|keys| keys.rule_name(&stored.sample)).collect();
        Self { active, switches, is_untouched: stored.switches.is_none() }
    }

    pub(super) fn switches_of<'a>(
        &'a self,
        rule_names: &'a RuleNames,
    ) -> impl Iterator<Item = &'a Switch> {
        names(rule_names).filter_map(|name| self.switches.get(name)).flatten()
    }

    pub(super) fn side(&self, rule_names: &RuleNames) -> Option<Side> {
        if self.active.contains(&rule_names.current) {
            return Some(Side::Current);
        }
        self.active.contains(before_move(rule_names.previous.as_ref()?)).then_some(Side::Previous)
    }
}

impl Generation for ActiveIds {
    fn active(&self, rule_names: Option<&RuleNames>) -> Option<Side> {
        if self.is_untouched && rule_names.is_none_or(|rule_names| rule_names.previous.is_none()) {
            return Some(Side::Current);
        }
        let rule_names = rule_names?;
        self.side(rule_names)
            .filter(|_| self.switches_of(rule_names).all(|switch| switch.is_known_to(rule_names)))
    }

    fn has_inactive(&self, rule_names: &RuleNames) -> bool {
        // `keys rebind` can make the previous ids active, although the others can have keys.
        self.switches_of(rule_names).next().is_some()
            || self.side(rule_names) == Some(Side::Previous)
    }
}
