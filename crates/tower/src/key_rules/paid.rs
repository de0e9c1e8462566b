//! Finds the keys that a command would forget too early, and knows when they expire.
//!
//! An ordinary key is needed until its client stops retrying, which an operator can know. But an order can
//! be paid again at any time, and a key under a previous id costs nothing to keep. So these two are needed
//! for their whole retention.

use std::{
    collections::{BTreeMap, HashMap},
    ptr,
};

use oncegate_core::{BoxError, domain::Timestamp, telemetry::Chain};
use oncegate_ledger::{ConflictKind, Inventory, KeyRules, backend::Backend};

use super::{
    KeyRuleSet, ROLLING_RESTART,
    active_ids::Switch,
    census::{self, UnknownKeys},
    retentions::Longest,
    route::RouteRules,
    switch::PROLONG_INTERVAL,
};

const FORGET: &str = "run `oncegate keys rebind --forget-previous`";

// === impl KeyRuleSet ===

impl KeyRuleSet {
    /// The rules that a rebind stores. They remember each removed route of orders that they don't contradict,
    /// so that it can't come back with other ids.
    pub fn rebound(self, stored: &[u8], now: Timestamp) -> Self {
        let Ok(stored) = Self::parse(stored) else { return self };
        let mut own = self.switched_as(&stored);
        own.inherit_retentions(&stored);
        let active = own.previous.as_deref().unwrap_or(&own);
        if stored.sample != active.sample {
            return own;
        }
        let conflicts = stored.route_conflicts(active).into_iter();
        let contradicted: Vec<_> = conflicts.map(|found| found.route.clone()).collect();
        let mut former = stored.former_after(active, now);
        former.retain(|old| old.rules.has_orders() && !contradicted.contains(&old.rules));
        if former.is_empty() { own } else { Self { former, ..active.clone() } }
    }

    /// Lists the unknown keys, if a switch in the `stored` rules waits for them. The date of such a switch
    /// proves nothing without this list, because only running gateways move it.
    ///
    /// # Errors
    ///
    /// The ledger is unavailable, or a key is unreadable.
    pub async fn awaited_keys(
        backend: &dyn Backend,
        stored: &[u8],
    ) -> Result<UnknownKeys, BoxError> {
        let switches = Self::parse(stored).ok().and_then(|stored| stored.switches);
        let mut unknown = UnknownKeys::new();
        if switches.iter().flatten().any(|switch| switch.ends_at().is_none()) {
            let open = backend.open_keys().await.map_err(|error| {
                let cause = Chain(&*error);
                format!("nothing was changed, because the unknown keys can't be listed: {cause}")
            })?;
            for key in open {
                census::count(&mut unknown, key);
            }
        }
        Ok(unknown)
    }

    /// Like [`keys_lost`](Self::keys_lost), for a rebind to these rules.
    pub fn keys_lost_by_rebind(
        &self,
        backend: &dyn Backend,
        Inventory { rules, keys, .. }: &Inventory,
        unknown: &UnknownKeys,
        now: Timestamp,
    ) -> Option<String> {
        if (*keys == 0 && !backend.has_record_store()) || self.replace(rules, now, now).is_ok() {
            return None;
        }
        let next = self.clone().rebound(rules, now).text();
        self.keys_lost(rules, &next, unknown, now)
    }

    /// Describes the paid orders, and the keys under previous ids, that would be forgotten if `next` replaced
    /// the `stored` rules. `None` if there are none. `unknown` are the [awaited keys](Self::awaited_keys).
    pub fn keys_lost(
        &self,
        stored: &[u8],
        next: &[u8],
        unknown: &UnknownKeys,
        now: Timestamp,
    ) -> Option<String> {
        let (stored, next) = (Self::read(stored, now).ok()?, Self::parse(next).ok()?);
        let (retentions, switched) = (self.retentions_in(&stored), stored.routes_by_ids());
        let stays = |switch: &Switch| next.switches.iter().flatten().any(|own| own.is_same(switch));
        let ended = stored.switches.iter().flatten().filter(|switch| !stays(switch));
        let (mut ends, mut sentences) = (Vec::new(), BTreeMap::new());
        for switch in ended {
            for route in switched.get(&switch.active).into_iter().flatten() {
                ends.push((*route, end_of_previous(&retentions, route, switch)));
                if stored.has_open_key(route, switch, unknown) {
                    let text = "has an unknown key that can be from before the switch";
                    sentences.insert(&route.name, text.to_owned());
                }
            }
        }
        for route in stored.orders_changed_by(&next) {
            ends.push((route, stored.end_of_keys(&retentions, route, now)));
        }
        // The latest end of each name comes last, and replaces its other sentences.
        ends.retain(|(_, end)| end.is_none_or(|end| now < end));
        ends.sort_by_key(|(_, end)| (end.is_none(), *end));
        for (route, end) in ends {
            let keys = if route.has_orders() { "paid orders" } else { "keys" };
            let unknown = "its `retention.completed` has passed, which this file doesn't have \
                (to get a date, add the route again, with `mode: retire`)";
            let end = end.map_or_else(|| unknown.to_owned(), |end| end.to_string());
            sentences.insert(&route.name, format!("can have {keys} under its old ids until {end}"));
        }
        let sentences = sentences.into_iter().map(|(name, text)| format!("route `{name}` {text}"));
        Some(sentences.collect::<Vec<_>>().join(", and ")).filter(|text| !text.is_empty())
    }

    /// The words for how long the previous value of a `switch` in the `stored` rules is needed.
    pub(super) fn wait_for(&self, stored: &Self, switch: &Switch) -> String {
        if let Some(end) = switch.ends_at() {
            return format!("until {end}");
        }
        let switch = stored.entries_of(switch).max_by_key(|it| it.since).unwrap_or(switch);
        let retentions = self.retentions_in(stored);
        let routes = stored.routes_by_ids().remove(&switch.active).unwrap_or_default();
        match routes.iter().filter_map(|route| end_of_previous(&retentions, route, switch)).max() {
            Some(end) => {
                format!("until {end} (later if an old key is still unknown), and then {FORGET}")
            }
            None => format!("until you {FORGET}"),
        }
    }

    /// Starts the wait of each switch again that may have an `unknown` key under a previous id. Once that
    /// is resolved, it is stored for a whole retention.
    ///
    /// The new wait is a second entry of the switch, because the time of the first tells old keys from new
    /// ones. If that moved, each new unknown key would count as an old one, and the wait might never end.
    pub(super) fn review_switches(&mut self, unknown: &UnknownKeys, now: Timestamp) {
        let Some(mut switches) = self.switches.clone() else { return };
        let by_ids = self.routes_by_ids();
        for switch in self.switches.iter().flatten() {
            let mut routes = by_ids.get(&switch.active).into_iter().flatten();
            if now >= switch.since.after(PROLONG_INTERVAL)
                && routes.any(|route| self.has_open_key(route, switch, unknown))
            {
                let second = switches.iter_mut().filter(|it| it.is_same(switch)).nth(1);
                if let Some(second) = second {
                    second.since = now.max(second.since);
                } else {
                    let mut second = switch.clone();
                    second.since = now;
                    switches.push(second);
                }
            }
        }
        self.switches = Some(switches);
    }

    fn entries_of<'a>(&'a self, switch: &'a Switch) -> impl Iterator<Item = &'a Switch> {
        self.switches.iter().flatten().filter(|it| it.is_same(switch))
    }

    /// Whether an `unknown` key can be one of `route` with an id from before a `switch` that has no end.
    fn has_open_key(&self, route: &RouteRules, switch: &Switch, unknown: &UnknownKeys) -> bool {
        let first = self.entries_of(switch).next().unwrap_or(switch);
        let last_attempt = first.since.after(PROLONG_INTERVAL);
        let mut older = unknown.iter().filter(|(_, oldest)| **oldest < last_attempt);
        switch.ends_at().is_none() && older.any(|(name, _)| self.can_be_of(name, route))
    }

    /// Whether a key that was used on the route with this `name` can be one of the stored `route`.
    pub(super) fn can_be_of(&self, name: &str, route: &RouteRules) -> bool {
        // A route that is gone can be this one under its old name.
        let named = self.routes.iter().find(|named| named.name == name);
        name == route.name || named.is_none_or(|named| named.shares_namespace(route))
    }

    pub(super) fn all_routes(&self) -> impl Iterator<Item = &RouteRules> {
        self.routes.iter().chain(self.former.iter().map(|former| &former.rules))
    }

    /// The protected routes in these stored rules, by the name of their active ids.
    fn routes_by_ids(&self) -> HashMap<String, Vec<&RouteRules>> {
        let mut routes: HashMap<_, Vec<_>> = HashMap::new();
        for route in self.all_routes() {
            if let Some(keys) = &route.keys {
                routes.entry(keys.rule_name(&self.sample)).or_default().push(route);
            }
        }
        routes
    }

    /// The routes of orders in these stored rules whose keys `next` neither finds nor remembers.
    fn orders_changed_by(&self, next: &Self) -> Vec<&RouteRules> {
        if self.sample != next.sample {
            return self.all_routes().filter(|it| it.has_orders() && !it.is_retired()).collect();
        }
        let conflicts = self.route_conflicts(next).into_iter().filter(|conflict| {
            let of_successors = conflict.successors.iter().flat_map(|(_, changes)| changes);
            conflict.changes.iter().chain(of_successors).any(|it| it.kind != ConflictKind::Issuer)
        });
        let is_remembered = |route: &RouteRules| next.former.iter().any(|old| old.rules == *route);
        let changed = conflicts.map(|conflict| conflict.route);
        changed.filter(|route| route.has_orders() && !is_remembered(route)).collect()
    }

    /// When the last order of one of these stored routes expires, if it gets no more.
    fn end_of_keys(
        &self,
        retentions: &Longest<'_>,
        route: &RouteRules,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let former = self.former.iter().find(|old| ptr::eq(&raw const old.rules, route));
        let kept = route.keys.as_ref()?.kept.or_else(|| retentions.of(route));
        former.and_then(|former| former.expires_at).or(kept.map(|kept| now.after(kept)))
    }
}

/// When the last response of a stored route expires that has an id from before `switch`.
fn end_of_previous(
    retentions: &Longest<'_>,
    route: &RouteRules,
    switch: &Switch,
) -> Option<Timestamp> {
    let by_retention = || Some(switch.since.after(retentions.of(route)? + ROLLING_RESTART));
    switch.ends_at().or_else(by_retention)
}
