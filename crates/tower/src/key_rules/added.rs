//! Finds the requests that new key rules protect for the first time, and delays them.
//!
//! Gateways with the old rules refuse these requests once they have read the new ones, which they do every
//! second. The ledger stores the list, because the next gateway with the new rules finds nothing changed.

use std::{collections::HashMap, mem, time::Duration};

use oncegate_core::domain::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{
    KeyRuleSet,
    disputed::disputes_at,
    index_of,
    route::{Keys, RouteRules, names},
    successors_of,
};
use crate::routing::{Dispute, Disputes, KeyPlace};

/// How long requests wait after the ledger has stored their rule.
const DELAY: Duration = Duration::from_secs(3);

/// The longest time from the stamp of an [`Addition`] until the ledger has stored it. After a slower write,
/// the delay is shorter at other gateways than the one that wrote it.
const MAX_WRITE: Duration = Duration::from_secs(3);

/// Requests of one route whose retries would run again at a gateway with the earlier rules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Addition {
    at: Timestamp,
    route: String,
    /// The route that took them before, with only the methods in question.
    from: RouteRules,
    /// The routes before that one.
    except: Vec<RouteRules>,
    header: String,
    place: KeyPlace,
}

/// What the rules of one configuration remember between two looks at the ledger.
#[derive(Debug, Default)]
pub(super) struct Delays {
    /// What this gateway has tried to store. A write can succeed although its reply is lost.
    expected: Vec<Addition>,
    /// Whether the ledger has had these rules.
    is_stored: bool,
    /// The stored additions at the last look.
    seen: Vec<Addition>,
}

// === impl Addition ===

impl Addition {
    pub(super) fn is_recent(&self, past: Timestamp) -> bool {
        !self.left(past).is_zero()
    }

    /// How long a gateway that first sees it must delay its requests.
    fn left(&self, past: Timestamp) -> Duration {
        self.at.after(MAX_WRITE + DELAY).since(past).min(DELAY)
    }

    fn requests(&self) -> Dispute {
        Dispute {
            requests: self.from.matching(),
            except: self.except.iter().map(RouteRules::matching).collect(),
            header: self.header.clone(),
            place: self.place,
        }
    }
}

// === impl KeyRuleSet ===

impl KeyRuleSet {
    /// The requests that a gateway with the `stored` rules begins to refuse when these replace them.
    pub(super) fn additions_to(&self, stored: &Self, at: Timestamp) -> Vec<Addition> {
        // Some fields are not stored, so a comparison of the routes themselves would differ.
        let text = |rules: &Self| serde_json::to_vec(&rules.routes).ok();
        if text(self) == text(stored) {
            return Vec::new();
        }
        let (own_index, old_index) = (index_of(&self.routes), index_of(&stored.routes));
        let bare = |route: &RouteRules| RouteRules { keys: None, ..route.clone() };
        let mut former: HashMap<_, Vec<_>> = HashMap::new();
        for it in &stored.former {
            former.entry(&it.rules.name).or_default().push(it);
        }
        let mut added = Vec::new();
        for (index, route) in self.routes.iter().enumerate() {
            let Some(keys) = route.new_keys() else { continue };
            let keyed = route.keyed(keys);
            // A gateway with the old rules has stored its own again, and already refuses these requests.
            let mut namesakes = former.get(&route.name).into_iter().flatten();
            if namesakes.any(|it| {
                it.rules.keys.as_ref().is_some_and(|old| old.replaced || !keys.replaced)
                    && route.gives_the_keys_of(&it.rules)
                    && it.earlier.iter().all(|it| self.routes[..index].contains(it))
            }) {
                continue;
            }
            for old in successors_of(&keyed, &own_index, index, &old_index) {
                let earlier = || old_index.overlapping(&keyed).into_iter().filter(|it| *it < old);
                let from = &stored.routes[old];
                for Dispute { requests, header, place, .. } in unprotected_at(from, route, keys) {
                    let mut taken = requests.methods.unwrap_or_default();
                    taken.retain(|method| old_index.at(old).has_method(method));
                    added.extend((!taken.is_empty()).then(|| Addition {
                        at,
                        route: route.name.clone(),
                        from: RouteRules { methods: Some(names(&taken)), ..bare(from) },
                        except: earlier().map(|it| bare(&stored.routes[it])).collect(),
                        header,
                        place,
                    }));
                }
            }
        }
        added
    }
}

/// The requests of `route` that a gateway would run again if it gave them to `old`.
fn unprotected_at(old: &RouteRules, route: &RouteRules, keys: &Keys) -> Vec<Dispute> {
    // Releases without `replace` would resend an unknown key without its UUID.
    if keys.replaced && old.keys.as_ref().is_some_and(|old| !old.replaced) {
        let (requests, header) = (route.keyed(keys), keys.header_name().to_owned());
        return vec![Dispute { requests, except: Vec::new(), header, place: KeyPlace::Either }];
    }
    if keys.changes_for_requests(old).is_empty() {
        return Vec::new();
    }
    disputes_at(old, route, keys, &[])
}

// === impl Delays ===

impl Delays {
    pub(super) fn expect(&mut self, new: &[Addition]) {
        if !new.is_empty() {
            self.expected = new.to_vec();
        }
    }

    /// Starts the delays that follow from the `stored` rules, for a gateway with its `own`.
    pub(super) fn follow(
        &mut self,
        own: &KeyRuleSet,
        stored: &KeyRuleSet,
        past: Timestamp,
        disputes: &Disputes,
    ) {
        // A reload can apply rules while the ledger is away.
        let missing = if self.is_stored { Vec::new() } else { own.additions_to(stored, past) };
        self.is_stored = missing.is_empty();
        let expected = if self.is_stored { mem::take(&mut self.expected) } else { Vec::new() };
        let unseen = stored.added.iter().filter(|it| it.is_recent(past) && !self.seen.contains(it));
        let now = Instant::now();
        let ends = missing.iter().map(|it| (it, None));
        let ends = ends.chain(expected.iter().map(|it| (it, Some(now + DELAY))));
        let mut by_route: HashMap<_, Vec<_>> = HashMap::new();
        for (addition, end) in ends.chain(unseen.map(|it| (it, Some(now + it.left(past))))) {
            by_route.entry(addition.route.as_str()).or_default().push((addition.requests(), end));
        }
        for (route, disputes) in own.routes.iter().zip(disputes.routes()) {
            disputes.add_delays(by_route.remove(route.name.as_str()).unwrap_or_default());
        }
        self.seen.clone_from(&stored.added);
    }
}
