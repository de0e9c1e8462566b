//! Changes a scope or `key_secret` while gateways run.
//!
//! The stored routes always have the *active* values, by which new keys get their ids. A gateway with
//! two values stores the active one, so a change leaves no trace until all gateways want it. The
//! *switch* then replaces the values, and remembers the inactive ones while they can have keys.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use oncegate_core::domain::Timestamp;
use oncegate_ledger::{Conflict, ConflictKind, Finding, Generation, KeyRules, RuleNames, Side};

use super::{
    KeyRuleSet,
    active_ids::{ActiveIds, Switch, names},
    order::{MOVES_TO, before_move},
    route::Keys,
    short_digest,
};

/// Attempts under inactive ids are noted at most this often. [`ROLLING_RESTART`](super::ROLLING_RESTART) covers the rest.
pub(super) const PROLONG_INTERVAL: Duration = Duration::from_hours(1);

// === impl Keys ===

impl Keys {
    /// Names all that turns a caller's key into an id. Routes that share their keys have the same name.
    pub(super) fn rule_name(&self, sample: &str) -> String {
        let Self { namespace, scope, .. } = self;
        let from =
            self.key_from.as_deref().filter(|_| self.ignores_client_key()).unwrap_or_default();
        short_digest(format!("{sample} {namespace} {scope}{from}").as_bytes())
    }
}

// === impl KeyRuleSet ===

impl KeyRuleSet {
    /// What the requests of each route tell the ledger about their ids.
    pub fn rule_names(&self) -> Vec<Option<Arc<RuleNames>>> {
        let name = |rules: &Self, at: usize| {
            Some(rules.routes[at].keys.as_ref()?.rule_name(&rules.sample))
        };
        let all = self.routes.iter().enumerate().map(|(at, route)| {
            let current = name(self, at)?;
            let previous = self.previous.as_ref().and_then(|rules| {
                let moves =
                    rules.routes[at].keys.as_ref()?.key_from != route.keys.as_ref()?.key_from;
                name(rules, at)
                    .map(|old| if moves { format!("{old}{MOVES_TO}{current}") } else { old })
            });
            let previous = previous.filter(|previous| *previous != current);
            Some(Arc::new(RuleNames { route: route.name.clone(), current, previous }))
        });
        all.collect()
    }

    /// Whether the file has `previous_scope` or `previous_key_secret`.
    pub fn has_previous(&self) -> bool {
        self.previous.is_some()
    }

    pub(super) fn all_keys(&self) -> impl Iterator<Item = &Keys> {
        self.all_routes().filter_map(|route| route.keys.as_ref())
    }

    /// These rules with only the values that are active in `stored`, and with its switches.
    pub(super) fn active_in(&self, stored: &Self) -> Self {
        let mut own = Self { previous: None, ..self.clone() };
        match self.previous.as_deref() {
            Some(previous) if previous.sample == self.sample => {
                let ids = ActiveIds::of(stored);
                for (at, rule_names) in self.rule_names().into_iter().enumerate() {
                    if rule_names
                        .is_some_and(|rule_names| ids.side(&rule_names) == Some(Side::Previous))
                    {
                        own.routes[at].revert(&previous.routes[at], stored);
                    }
                }
            }
            Some(previous) if previous.sample == stored.sample => own.clone_from(previous),
            Some(_) | None => {}
        }
        own.switches.clone_from(&stored.switches);
        own.inherit_retentions(stored);
        own.extend_switches();
        own
    }

    /// A longer retention also applies to the unknown keys that are already stored.
    fn extend_switches(&mut self) {
        let Some(mut switches) = self.switches.take() else { return };
        let mut by_name: HashMap<_, Vec<_>> = HashMap::new();
        for keys in self.all_keys() {
            by_name.entry(keys.rule_name(&self.sample)).or_default().push(keys.kept);
        }
        for switch in &mut switches {
            for kept in by_name.get(&switch.active).into_iter().flatten() {
                switch.kept = switch.kept.zip(*kept).map(|(own, other)| own.max(other));
            }
        }
        self.switches = Some(switches);
    }

    /// The routes that would not find the keys from before a switch.
    pub(super) fn switch_conflicts(&self, stored: &Self) -> Vec<Conflict> {
        let of_webhooks = self.webhook_conflicts(stored);
        if stored.switches.is_none() {
            return of_webhooks;
        }
        let ids = ActiveIds::of(stored);
        let conflicts = self.rule_names().into_iter().flatten().filter_map(|rule_names| {
            let switch = ids.switches_of(&rule_names).find(|switch| !switch.is_known_to(&rule_names))?;
            let wait = self.wait_for(stored, switch);
            let text = format!(
                "route `{}` has keys from before and after a change, so it needs both values {wait}",
                rule_names.route
            );
            Some(Conflict::new(ConflictKind::NeedsBothValues, text))
        });
        conflicts.chain(of_webhooks).chain(self.order_conflicts(stored, &ids)).collect()
    }

    /// `client_key: ignore` renames the ids of a route, which would hide a switch under their old name.
    fn order_conflicts(&self, stored: &Self, ids: &ActiveIds) -> Vec<Conflict> {
        let conflicts = self.rule_names().into_iter().enumerate().filter_map(|(at, rule_names)| {
            let rule_names =
                rule_names.filter(|own| !names(own).any(|name| ids.active.contains(name)))?;
            self.routes[at].keys.as_ref().filter(|keys| keys.ignores_client_key())?;
            let switch = [self].into_iter().chain(self.previous.as_deref()).find_map(|rules| {
                let name = rules.routes[at].keys.as_ref()?.comparing().rule_name(&rules.sample);
                ids.switches.get(&name)?.first()
            })?;
            let (route, wait) = (&rule_names.route, self.wait_for(stored, switch));
            Some(format!("route `{route}` changes its ids, so it can't add `client_key` {wait}"))
        });
        conflicts.map(Conflict::other).collect()
    }

    /// A webhook with `key.from` ignores the key header, also under a previous scope that is no webhook's.
    fn webhook_conflicts(&self, stored: &Self) -> Vec<Conflict> {
        let Some(previous) = &self.previous else { return Vec::new() };
        let drops_header = |at: &usize| {
            let keys = self.routes[*at].keys.as_ref().zip(previous.routes[*at].keys.as_ref());
            keys.is_some_and(|(new, old)| {
                new.is_webhook() && new.key_from.is_some() && !old.is_webhook()
            })
        };
        let mut routes = BTreeSet::new();
        for old in stored.route_conflicts(self).iter().filter(|old| old.keys.key_from.is_none()) {
            let namesake = self.routes.iter().position(|new| new.name == old.route.name);
            routes.extend(
                old.successors.iter().map(|(at, _)| *at).chain(namesake).filter(drops_header),
            );
        }
        let names = routes.into_iter().map(|at| &self.routes[at].name);
        names
            .map(|name| Conflict::other(format!("route `{name}` has another `key.from`")))
            .collect()
    }

    /// In a rebind, a switch that these rules want stays made, or the old file would be accepted again.
    pub(super) fn switched_as(self, stored: &Self) -> Self {
        let ids = ActiveIds::of(stored);
        let changing: Vec<_> = self
            .rule_names()
            .into_iter()
            .flatten()
            .filter(|rule_names| rule_names.previous.is_some())
            .collect();
        if !changing.iter().any(|rule_names| ids.side(rule_names) == Some(Side::Current)) {
            return self;
        }
        let mut own = self.active_in(stored);
        if let Some(switches) = &mut own.switches {
            switches
                .retain(|switch| changing.iter().any(|rule_names| switch.is_known_to(rule_names)));
        }
        own
    }

    /// Equal for gateways that make the same ids, and want the same ones to be active.
    pub(super) fn wish(&self) -> Vec<u8> {
        let all = self.rule_names().into_iter().flatten();
        let pairs: BTreeSet<_> = all
            .filter_map(|rule_names| {
                Some(format!("{}>{}", rule_names.previous.as_ref()?, rule_names.current))
            })
            .collect();
        let text = pairs.into_iter().fold(self.sample.clone(), |text, pair| text + &pair);
        short_digest(text.as_bytes()).into_bytes()
    }

    /// See [`KeyRules::switch`].
    pub(super) fn next_step(&self, stored: &[u8], now: Timestamp) -> Option<Vec<u8>> {
        let previous = self.previous.as_ref()?;
        let mut stored = Self::parse(stored).ok()?;
        let ids = ActiveIds::of(&stored);
        let wanted =
            self.rule_names().into_iter().zip(&self.routes).filter_map(|(rule_names, route)| {
                let rule_names =
                    rule_names.filter(|rule_names| ids.side(rule_names) == Some(Side::Previous))?;
                Some((before_move(rule_names.previous.as_ref()?).to_owned(), route.keys.as_ref()?))
            });
        let wanted: HashMap<_, _> = wanted.collect();
        let is_done = wanted.is_empty() && stored.sample == self.sample;
        if is_done || stored.sample != previous.sample || !self.switch_conflicts(&stored).is_empty()
        {
            return None;
        }
        let Some(mut switches) = stored.switches.replace(Vec::new()) else {
            return Some(stored.text());
        };
        let mut renamed = HashMap::new();
        let former = stored.former.iter_mut().map(|former| &mut former.rules);
        for keys in stored.routes.iter_mut().chain(former).filter_map(|old| old.keys.as_mut()) {
            let inactive = keys.rule_name(&previous.sample);
            // A former route can be from before `client_key: ignore`.
            let ignoring = keys.ignoring().rule_name(&previous.sample);
            if let Some(new) = wanted.get(&inactive).or(wanted.get(&ignoring)) {
                keys.scope.clone_from(&new.scope);
                keys.scope_missing.clone_from(&new.scope_missing);
            }
            let active = keys.rule_name(&self.sample);
            if active != inactive && renamed.insert(inactive.clone(), active.clone()).is_none() {
                switches.push(Switch { active, inactive, since: now, kept: keys.kept });
            }
        }
        for (rule_names, route) in self.rule_names().iter().zip(&self.routes) {
            if let Some(rule_names) =
                rule_names.as_ref().filter(|own| ids.side(own) == Some(Side::Previous))
                && let Some(inactive) =
                    rule_names.previous.clone().filter(|id| id.contains(MOVES_TO))
            {
                let mut all = stored.move_route(route)?.into_iter();
                let kept = all.try_fold(Duration::ZERO, |longest, kept| Some(longest.max(kept?)));
                switches.push(Switch {
                    active: rule_names.current.clone(),
                    inactive,
                    since: now,
                    kept,
                });
            }
        }
        // This drops a switch that is taken back. That of a removed route stays.
        switches.retain_mut(|switch| {
            if let Some(active) = renamed.get(&switch.active) {
                switch.active.clone_from(active);
            }
            switch.active != switch.inactive
        });
        stored.sample.clone_from(&self.sample);
        stored.history.clear();
        stored.switches = Some(switches);
        stored.extend_switches();
        Some(stored.text())
    }

    /// See [`KeyRules::prolong`].
    pub(super) fn prolonged(
        stored: &[u8],
        rule_names: &RuleNames,
        now: Timestamp,
    ) -> Option<Vec<u8>> {
        let mut stored = Self::parse(stored).ok()?;
        let switch =
            stored.switches.iter_mut().flatten().find(|own| own.is_known_to(rule_names))?;
        if now < switch.since.after(PROLONG_INTERVAL) {
            return None;
        }
        switch.since = now;
        Some(stored.text())
    }

    /// Returns `stored` without the wait for any inactive value. `None` if there is no such wait.
    pub fn without_previous(stored: &[u8]) -> Option<Vec<u8>> {
        let mut stored = Self::parse(stored).ok()?;
        stored.switches.as_mut().filter(|switches| !switches.is_empty())?.clear();
        Some(stored.text())
    }

    /// How far the change of each route has come.
    pub(super) fn progress(&self, stored: &[u8], past: Timestamp) -> Vec<Finding> {
        let Ok(stored) = Self::read(stored, past) else { return Vec::new() };
        let ids = ActiveIds::of(&stored);
        let changing = self
            .rule_names()
            .into_iter()
            .flatten()
            .filter(|rule_names| rule_names.previous.is_some());
        let findings = changing.filter_map(|rule_names| {
            let subject = format!("key ids of `{}`", rule_names.route);
            Some(match (ids.active(Some(&rule_names))?, ids.switches_of(&rule_names).next()) {
                (Side::Previous, _) => Finding::warn(
                    subject,
                    "new keys get the previous ids until all gateways run with this change",
                ),
                (Side::Current, Some(switch)) => Finding::ok(
                    subject,
                    format!("switched; keep the previous value {}", self.wait_for(&stored, switch)),
                ),
                (Side::Current, None) => Finding::ok(subject, "you can remove the previous value"),
            })
        });
        findings.collect()
    }
}
