//! Knows how long routes keep their responses. With `unknown: never`, their stored rules don't say so.

use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use super::{KeyRuleSet, RouteView, route::RouteRules};

/// The name, the namespace and `retention.completed` of each protected route. They are no key rules, so
/// all are equal.
#[derive(Clone, Debug, Default)]
pub(super) struct Retentions(Vec<(String, String, Duration)>);

/// How long the routes of some stored rules keep a response, by this file or by an earlier one.
pub(super) struct Longest<'a> {
    by_namespace: BTreeMap<String, Duration>,
    by_name: HashMap<&'a str, Duration>,
}

fn lengthen(longest: &mut BTreeMap<String, Duration>, namespace: &str, retention: Duration) {
    let known = longest.entry(namespace.to_owned()).or_default();
    *known = retention.max(*known);
}

// === impl Retentions ===

impl Retentions {
    pub(super) fn of(routes: &[RouteView<'_>]) -> Self {
        let protected = routes.iter().filter_map(|route| {
            let rules = route.protection?;
            let completed = rules.policy.retention.completed;
            Some((route.name.to_owned(), rules.namespace.to_string(), completed))
        });
        Self(protected.collect())
    }

    /// By their namespaces, for those of the same `routes` whose keys can stay unknown for ever.
    pub(super) fn of_unbounded(&self, routes: &[RouteRules]) -> BTreeMap<String, Duration> {
        let mut longest = BTreeMap::new();
        let protected = routes.iter().filter_map(|route| route.keys.as_ref());
        for (keys, (_, namespace, completed)) in protected.zip(&self.0) {
            if keys.kept.is_none() {
                lengthen(&mut longest, namespace, *completed);
            }
        }
        longest
    }
}

impl PartialEq for Retentions {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

impl Eq for Retentions {}

// === impl Longest ===

impl Longest<'_> {
    /// `None` if neither the ledger nor the file has a time for this stored route.
    pub(super) fn of(&self, route: &RouteRules) -> Option<Duration> {
        let of_namespace = self.by_namespace.get(&route.keys.as_ref()?.namespace);
        of_namespace.max(self.by_name.get(&*route.name)).copied()
    }
}

// === impl KeyRuleSet ===

impl KeyRuleSet {
    /// Takes over the longer retentions of `stored`, because a shorter one doesn't apply to earlier keys.
    pub(super) fn inherit_retentions(&mut self, stored: &Self) {
        for keys in stored.all_keys() {
            let bounded = keys.kept.filter(|_| self.responses_kept.contains_key(&keys.namespace));
            if let Some(kept) = stored.responses_kept.get(&keys.namespace).copied().max(bounded) {
                lengthen(&mut self.responses_kept, &keys.namespace, kept);
            }
        }
        if let Some(previous) = &mut self.previous {
            previous.inherit_retentions(stored);
        }
    }

    pub(super) fn retentions_in(&self, stored: &Self) -> Longest<'_> {
        let (mut by_namespace, mut by_name) = (stored.responses_kept.clone(), HashMap::new());
        for keys in stored.all_keys() {
            if let Some(kept) = keys.kept.filter(|kept| !kept.is_zero()) {
                lengthen(&mut by_namespace, &keys.namespace, kept);
            }
        }
        for (name, namespace, completed) in &self.retentions.0 {
            lengthen(&mut by_namespace, namespace, *completed);
            by_name.insert(name.as_str(), *completed);
        }
        Longest { by_namespace, by_name }
    }
}
