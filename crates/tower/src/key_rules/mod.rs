//! What decides which key a request has. Gateways that share a ledger must agree on it.

mod active_ids;
mod added;
pub mod census;
mod disputed;
pub mod index;
mod keyless;
mod order;
mod paid;
mod paths;
mod retentions;
mod retire;
mod route;
pub mod shared;
mod switch;
#[cfg(test)]
mod tests;

use std::{
    array,
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    ptr,
    sync::Arc,
    time::Duration,
};

use oncegate_core::domain::{CallerRule, KeyId, KeySources, Secret, Timestamp};
use oncegate_ledger::{Conflict, ConflictKind, Finding, Generation, KeyRules, RuleNames};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use self::{
    active_ids::{ActiveIds, Switch},
    added::Addition,
    census::{Census, UnknownKeys},
    index::MatchIndex,
    retentions::Retentions,
    route::{Keys, RouteRules, names},
};
use crate::{idempotency::Protection, routing::Matcher};

/// How long gateways with the earlier configuration may go on creating keys.
const ROLLING_RESTART: Duration = Duration::from_hours(24);

/// Encloses the rules from the first switch on, so that builds which know no switches can't read them.
const ENVELOPE: [&[u8]; 2] = [b"{\"with_switches\":", b"}"];

/// The parts of a configuration that turn a request into a key. With other ones, a retry would run as
/// a new request.
///
/// The ledger stores them, so that a gateway with other ones can't start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRuleSet {
    /// It changes with `key_secret`, and does not reveal it.
    sample: String,
    routes: Vec<RouteRules>,
    /// Rules that no longer apply, but by which requests got keys that are still stored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    former: Vec<FormerRoute>,
    /// Digests of the routes that gateways had before and can go back to, the newest last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    history: Vec<String>,
    /// The changes of a scope or `key_secret` whose old keys can still exist. `None` before the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    switches: Option<Vec<Switch>>,
    /// What the last change of a shared ledger's routes has newly protected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    added: Vec<Addition>,
    /// The longest `retention.completed` that each namespace has had. It only lists those with
    /// `unknown: never`, whose routes don't say how long they keep keys. Releases up to 0.11.0 list only
    /// namespaces of orders, and drop the others.
    #[serde(rename = "orders_kept", default, skip_serializing_if = "BTreeMap::is_empty")]
    responses_kept: BTreeMap<String, Duration>,
    /// The same routes with the previous values of the file.
    #[serde(skip)]
    previous: Option<Box<Self>>,
    #[serde(skip)]
    census: Census,
    #[serde(skip)]
    retentions: Retentions,
}

/// What the key rules take from a route.
#[derive(Clone, Copy, Debug)]
pub struct RouteView<'a> {
    pub name: &'a str,
    pub matching: &'a Matcher,
    pub protection: Option<&'a Protection>,
    /// The protection that the route only simulates.
    pub watched: Option<&'a Protection>,
}

/// A route that protected requests, until it was removed or changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct FormerRoute {
    rules: RouteRules,
    /// The routes before it that took some of its requests.
    earlier: Vec<RouteRules>,
    /// When the last of its keys expires. `None` if some wait for an operator's decision.
    expires_at: Option<Timestamp>,
}

/// A protected route whose retries would run as new requests under new rules.
struct RouteConflict<'a> {
    route: &'a RouteRules,
    keys: &'a Keys,
    /// The conditions of the routes before it that took some of its requests.
    earlier: Vec<Matcher>,
    /// What the new route of the same name changes.
    changes: Vec<Conflict>,
    /// The new routes that take its requests, by index, with what each changes.
    successors: Vec<(usize, Vec<Conflict>)>,
}

// === impl KeyRuleSet ===

impl KeyRuleSet {
    pub(crate) fn new(secret: Option<&Secret>, routes: &[RouteView<'_>]) -> Self {
        let mut rules =
            routes.iter().flat_map(|route| route.protection.into_iter().chain(route.watched));
        // All routes with previous rules have the same secret.
        let previous = rules.find_map(|rules| rules.previous.as_ref()).map(|previous| {
            Self::with_scopes(previous.secret.as_deref(), routes, |rules| {
                rules.previous.as_ref().map_or(&rules.scope, |old| &old.scope)
            })
        });
        let current = Self::with_scopes(secret, routes, |rules| &rules.scope);
        Self { previous: previous.map(|old| Box::new(old.before_moves(routes))), ..current }
    }

    fn with_scopes(
        secret: Option<&Secret>,
        routes: &[RouteView<'_>],
        scope: fn(&Protection) -> &CallerRule,
    ) -> Self {
        let retentions = Retentions::of(routes);
        let routes = routes.iter().map(|route| RouteRules {
            name: route.name.to_owned(),
            host: route.matching.host.clone(),
            paths: paths::Paths(route.matching.paths.clone()),
            methods: route.matching.methods.as_deref().map(names),
            keys: route.protection.map(|rules| Keys {
                methods: names(&rules.methods),
                header: order::stored_header(rules),
                key_from: rules.key_from.as_ref().map(KeySources::to_text),
                scope: route::scope_of(scope(rules), rules.verifier.as_ref()),
                scope_missing: if scope(rules).anonymous { "anonymous" } else { "reject" }.into(),
                namespace: rules.namespace.to_string(),
                kept: keyless::kept(rules),
                keyless: keyless::rule(rules),
                replaced: rules.order.replaces_key,
                ends_keyless: rules.ends_keyless,
            }),
            watches: route.watched.is_some(),
            standing: retire::standing(route, routes),
        });
        let routes: Vec<_> = routes.collect();
        Self {
            sample: KeyId::sample(secret).to_string(),
            responses_kept: retentions.of_unbounded(&routes),
            routes,
            former: Vec::new(),
            history: Vec::new(),
            switches: None,
            added: Vec::new(),
            census: Census::default(),
            retentions,
            previous: None,
        }
    }

    /// The rules of `new` by which a retry would run as a new request. Empty if a
    /// gateway with `new` can take over from one with these rules.
    pub fn conflicts(&self, new: &Self) -> Vec<Conflict> {
        let mut conflicts = Vec::new();
        if self.sample != new.sample {
            conflicts.push(Conflict::new(ConflictKind::Secret, "`key_secret` has changed"));
        }
        let about = |subject: &str, change: &Conflict| {
            Conflict::new(change.kind, format!("{subject} {}", change.text))
        };
        for RouteConflict { route, changes, successors, .. } in self.route_conflicts(new) {
            let name = &route.name;
            conflicts
                .extend(changes.iter().map(|change| about(&format!("route `{name}`"), change)));
            for (successor, changes) in successors.iter().filter(|_| changes.is_empty()) {
                let successor = &new.routes[*successor].name;
                let requests = format!("route `{successor}` gets requests of route `{name}` and");
                conflicts.extend(changes.iter().map(|change| about(&requests, change)));
            }
        }
        conflicts
    }

    /// Whether all conflicts with `new` are about requests that go to another route there.
    pub fn only_moves_requests(&self, new: &Self) -> bool {
        self.sample == new.sample
            && self.route_conflicts(new).iter().all(|conflict| conflict.changes.is_empty())
    }

    fn route_conflicts<'a>(&'a self, new: &Self) -> Vec<RouteConflict<'a>> {
        let new_index = index_of(&new.routes);
        let by_name: HashMap<_, _> = new.routes.iter().map(|route| (&route.name, route)).collect();
        // The first `count` routes of `old` were before `route`.
        let compare = |route: &'a RouteRules, old: &MatchIndex, count: usize| {
            // The keys of a retired route belong to a former one.
            let keys = route.new_keys()?;
            let changes = by_name.get(&route.name).map_or_default(|now| keys.changes(now));
            let keyed = route.keyed(keys);
            let successors = successors_of(&keyed, old, count, &new_index).into_iter();
            let successors = successors.map(|index| {
                let mut changes = keys.changes_for_requests(&new.routes[index]);
                changes.extend(route.placeholder_change(&new.routes[index]).map(Conflict::other));
                (index, changes)
            });
            let successors: Vec<_> =
                successors.filter(|(_, changes)| !changes.is_empty()).collect();
            if changes.is_empty() && successors.is_empty() {
                return None;
            }
            let earlier = old.overlapping(&keyed).into_iter().take_while(|index| *index < count);
            let earlier = earlier.map(|index| old.at(index).clone()).collect();
            Some(RouteConflict { route, keys, earlier, changes, successors })
        };
        let own_index = index_of(&self.routes);
        let unchanged = self.routes.iter().zip(&new.routes).take_while(|(old, new)| old == new);
        let current = self.routes.iter().enumerate().skip(unchanged.count());
        let current = current.filter_map(|(index, route)| compare(route, &own_index, index));
        let former = self.former.iter().filter_map(|FormerRoute { rules, earlier, .. }| {
            compare(rules, &index_of(earlier), earlier.len())
        });
        current.chain(former).collect()
    }

    fn parse(stored: &[u8]) -> serde_json::Result<Self> {
        let inner = stored.strip_circumfix(ENVELOPE[0], ENVELOPE[1]);
        serde_json::from_slice(inner.unwrap_or(stored))
    }

    /// Reads stored rules, without the routes whose keys have expired by `past`.
    fn read(stored: &[u8], past: Timestamp) -> Result<Self, Vec<Conflict>> {
        let stored = Self::parse(stored);
        let mut stored: Self =
            stored.map_err(|error| vec![Conflict::other(format!("unreadable: {error}"))])?;
        stored.former.retain(|route| route.expires_at.is_none_or(|expires_at| past < expires_at));
        if let Some(switches) = &mut stored.switches {
            switches.retain(|switch| switch.ends_at().is_none_or(|end| past < end));
        }
        Ok(stored)
    }

    /// The routes to remember when `new` takes over.
    fn former_after(mut self, new: &Self, now: Timestamp) -> Vec<FormerRoute> {
        self.forget_keyless(new);
        let (own_index, new_index) = (index_of(&self.routes), index_of(&new.routes));
        // After a rollback, another route can take requests of one that is itself unchanged.
        let in_conflict: HashSet<_> =
            self.route_conflicts(new).iter().map(|found| ptr::from_ref(found.route)).collect();
        let unchanged =
            self.routes.iter().zip(&new.routes).take_while(|(old, new)| old == new).count();
        let mut ended = Vec::new();
        for (index, rules) in self.routes.iter().enumerate() {
            let Some(keys) = rules.new_keys() else { continue };
            // A new route can take a part of its requests, and be removed before their keys expire.
            let outlives_successor = || {
                let successors = successors_of(&rules.keyed(keys), &own_index, index, &new_index);
                let mut successors =
                    successors.iter().filter_map(|successor| new.routes[*successor].keys.as_ref());
                successors.any(|successor| !successor.stand_in_for(keys))
            };
            let is_current = |now: &RouteRules| {
                rules.gives_the_keys_of(now)
                    && now.keys.as_ref().is_some_and(|now| now.stand_in_for(keys))
            };
            let matching = own_index.at(index);
            if !in_conflict.contains(&ptr::from_ref(rules))
                && (index < unchanged || !outlives_successor())
                && new_index.covering(matching).into_iter().any(|at| is_current(&new.routes[at]))
            {
                continue;
            }
            let earlier = own_index.overlapping(matching).into_iter().take_while(|at| *at < index);
            ended.push(FormerRoute {
                earlier: earlier.map(|at| self.routes[at].clone()).collect(),
                expires_at: keys.kept.map(|kept| now.after(kept + ROLLING_RESTART)),
                rules: rules.clone(),
            });
        }
        let by_name: HashMap<_, _> =
            ended.iter().map(|old| (&old.rules.name, (&old.rules, &old.earlier))).collect();
        let mut former = self.former;
        former.retain(|old| by_name.get(&old.rules.name) != Some(&(&old.rules, &old.earlier)));
        former.extend(ended);
        former
    }
}

impl KeyRules for KeyRuleSet {
    fn text(&self) -> Vec<u8> {
        // Only a switch makes new values active.
        let text = serde_json::to_vec(self.previous.as_deref().unwrap_or(self));
        let text = text.expect("names and texts can be written as JSON");
        if self.switches.is_some() { [ENVELOPE[0], &text, ENVELOPE[1]].concat() } else { text }
    }

    fn replace(
        &self,
        stored: &[u8],
        past: Timestamp,
        now: Timestamp,
    ) -> Result<Vec<u8>, Vec<Conflict>> {
        let stored = Self::read(stored, past)?;
        let own = self.replacing(&stored);
        let conflicts = [stored.conflicts(&own), self.switch_conflicts(&stored)].concat();
        if !conflicts.is_empty() {
            return Err([conflicts, stored.early_removals(&own)].concat());
        }
        Ok(self.reviewed(Self { former: stored.former_after(&own, now), ..own }, now).text())
    }

    fn announcement(&self) -> Vec<u8> {
        self.wish()
    }

    fn switch(&self, stored: &[u8], now: Timestamp) -> Option<Vec<u8>> {
        self.next_step(stored, now)
    }

    fn generation(&self, stored: &[u8]) -> Option<Arc<dyn Generation>> {
        Some(Arc::new(ActiveIds::read(stored)))
    }

    fn prolong(&self, stored: &[u8], rule_names: &RuleNames, now: Timestamp) -> Option<Vec<u8>> {
        Self::prolonged(stored, rule_names, now)
    }

    fn needs_census(&self) -> bool {
        // A switch comes after the rules were replaced, so the census doesn't know it yet.
        (self.has_previous() && !self.responses_kept.is_empty())
            || self.census.is_awaited()
            || self.routes.iter().any(RouteRules::is_retired)
    }

    fn note_unknown(&self, routes: UnknownKeys) {
        self.census.note(routes);
    }

    fn switch_findings(&self, stored: &[u8], past: Timestamp) -> Vec<Finding> {
        self.progress(stored, past).into_iter().chain(self.retirements(stored, past)).collect()
    }
}

/// The `new` routes that take `keyed` requests which none of the first `count` of the `old` ones took.
fn successors_of(
    keyed: &Matcher,
    old: &MatchIndex,
    count: usize,
    new: &MatchIndex,
) -> BTreeSet<usize> {
    let methods = keyed.methods.iter().flatten();
    methods
        .flat_map(|method| keyed.paths.iter().map(|path| keyed.only(path, method)))
        .flat_map(|requests| new.taking(&requests))
        .filter(|(_, taken)| old.covering(taken).first().is_none_or(|first| *first >= count))
        .map(|(index, _)| index)
        .collect()
}

fn short_digest(text: &[u8]) -> String {
    let digest = Sha256::digest(text);
    format!("{:016x}", u64::from_be_bytes(array::from_fn(|at| digest[at])))
}

fn index_of(routes: &[RouteRules]) -> MatchIndex {
    MatchIndex::new(routes.iter().map(RouteRules::matching).collect())
}
