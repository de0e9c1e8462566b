//! The key rules of a gateway whose ledger other gateways change, too.
//!
//! Another gateway can begin to protect requests that this one forwards. This one then keeps its
//! ledger, and refuses only those requests. So does a gateway that was rolled back.

use std::{collections::HashSet, sync::Arc};

use oncegate_core::domain::Timestamp;
use oncegate_ledger::{Conflict, Finding, Generation, KeyRules, MAX_RULES_BYTES, RuleNames};
use parking_lot::Mutex;

use super::{
    KeyRuleSet, RouteConflict, active_ids::ActiveIds, added::Delays, census::UnknownKeys,
    disputed::disputes_at, short_digest,
};
use crate::routing::Disputes;

/// How many earlier sets of routes a gateway can go back to.
const MAX_HISTORY: usize = 16;

/// The rules of one configuration. A reload that changes them makes new ones.
#[derive(Debug)]
pub struct SharedRules {
    own: KeyRuleSet,
    disputes: Disputes,
    /// The conflicts with the stored rules. `None` until the ledger has accepted this gateway.
    conflicts: Mutex<Option<Vec<Conflict>>>,
    delays: Mutex<Delays>,
    rollout: Rollout,
}

/// How a gateway with other routes takes the place of this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rollout {
    /// An operator reloads or restarts each gateway. A rollback starts, because the gateway that it
    /// replaces may have stopped already.
    InPlace,
    /// The old gateways serve until the new ones are ready. So a rollback that would refuse requests
    /// doesn't start.
    Rolling,
    /// The only gateway stops first. A rollback starts, so that the other routes work. No request has
    /// to wait for other gateways.
    Recreate,
}

// === impl SharedRules ===

impl SharedRules {
    pub fn of(own: KeyRuleSet) -> Self {
        Self::in_rollout(own, Rollout::InPlace)
    }

    pub(crate) fn in_rollout(own: KeyRuleSet, rollout: Rollout) -> Self {
        let disputes = Disputes::new(own.routes.len());
        if rollout == Rollout::Recreate {
            disputes.routes().iter().for_each(|route| route.add_delays([]));
        }
        Self { own, disputes, conflicts: Mutex::default(), delays: Mutex::default(), rollout }
    }

    /// The requests that each route must refuse. They change with the stored rules.
    pub fn disputes(&self) -> Disputes {
        self.disputes.clone()
    }

    /// Whether these rules are from before a route was added, or continue such rules. Other conflicts
    /// are likely a mistake, and refusing the configuration does less harm than refusing payments.
    fn is_rollback(&self, own: &KeyRuleSet, stored: &KeyRuleSet, conflicts: &[Conflict]) -> bool {
        let accepted: HashSet<_> = stored.conflicts(stored).into_iter().collect();
        // A conflict that the ledger has accepted stops no gateway, or none could ever restart.
        let may_add_conflicts = self.rollout != Rollout::Rolling || self.conflicts.lock().is_some();
        stored.only_moves_requests(own)
            && stored.early_removals(own).is_empty()
            && ((may_add_conflicts && stored.history.contains(&digest(own)))
                || conflicts.iter().all(|conflict| accepted.contains(conflict)))
    }
}

impl KeyRules for SharedRules {
    fn text(&self) -> Vec<u8> {
        self.own.text()
    }

    fn replace_unused(&self, stored: &[u8], past: Timestamp) -> Vec<u8> {
        let text = self.text();
        let (Ok(stored), Ok(own)) = (KeyRuleSet::read(stored, past), KeyRuleSet::read(&text, past))
        else {
            return text;
        };
        KeyRuleSet { history: history_after(&stored, &own), ..own }.text()
    }

    fn replace(
        &self,
        text: &[u8],
        past: Timestamp,
        now: Timestamp,
    ) -> Result<Vec<u8>, Vec<Conflict>> {
        let stored = KeyRuleSet::read(text, past)?;
        let (own, of_switches) = (self.own.replacing(&stored), self.own.switch_conflicts(&stored));
        let mut conflicts = stored.conflicts(&own);
        let agrees = conflicts.is_empty() || self.is_rollback(&own, &stored, &conflicts);
        if !agrees || !of_switches.is_empty() {
            conflicts.extend(of_switches);
            conflicts.extend(stored.early_removals(&own));
            let keeps_running = self.conflicts.lock().is_some() && stored.sample == own.sample;
            if !keeps_running {
                return Err(conflicts);
            }
            return Ok(stored.still_protected_by(&own, now).unwrap_or_else(|| text.to_vec()));
        }
        let history = history_after(&stored, &own);
        let mut added = stored.added.clone();
        if stored.routes != own.routes && self.rollout != Rollout::Recreate {
            let new = own.additions_to(&stored, now);
            self.delays.lock().expect(&new);
            added.retain(|it| it.is_recent(past));
            added.extend(new);
        }
        let former = stored.former_after(&own, now);
        let next = self.own.reviewed(KeyRuleSet { former, history, added, ..own }, now);
        let text = next.text();
        // Without the list, only this gateway delays the requests.
        let fits = text.len() <= MAX_RULES_BYTES;
        Ok(if fits { text } else { KeyRuleSet { added: Vec::new(), ..next }.text() })
    }

    fn follow(&self, stored: &[u8], past: Timestamp) {
        let Ok(stored) = KeyRuleSet::read(stored, past) else { return };
        let own = self.own.replacing(&stored);
        let mut disputes = vec![Vec::new(); own.routes.len()];
        for RouteConflict { route, keys, earlier, successors, .. } in stored.route_conflicts(&own) {
            for (successor, _) in successors {
                disputes[successor].extend(disputes_at(
                    &own.routes[successor],
                    route,
                    keys,
                    &earlier,
                ));
            }
        }
        if self.rollout != Rollout::Recreate {
            self.delays.lock().follow(&own, &stored, past, &self.disputes);
        }
        let mut conflicts = self.conflicts.lock();
        self.disputes.set(disputes);
        *conflicts = Some([stored.conflicts(&own), self.own.switch_conflicts(&stored)].concat());
    }

    fn open_conflicts(&self) -> Vec<Conflict> {
        self.conflicts.lock().clone().unwrap_or_default()
    }

    fn announcement(&self) -> Vec<u8> {
        self.own.wish()
    }

    fn switch(&self, stored: &[u8], now: Timestamp) -> Option<Vec<u8>> {
        self.own.next_step(stored, now)
    }

    fn generation(&self, stored: &[u8]) -> Option<Arc<dyn Generation>> {
        Some(Arc::new(ActiveIds::read(stored)))
    }

    fn prolong(&self, stored: &[u8], rule_names: &RuleNames, now: Timestamp) -> Option<Vec<u8>> {
        KeyRuleSet::prolonged(stored, rule_names, now)
    }

    fn needs_census(&self) -> bool {
        self.own.needs_census()
    }

    fn note_unknown(&self, routes: UnknownKeys) {
        self.own.note_unknown(routes);
    }

    fn switch_findings(&self, stored: &[u8], past: Timestamp) -> Vec<Finding> {
        self.own.switch_findings(stored, past)
    }
}

/// The sets of routes that a gateway can go back to, once `own` has replaced `stored`.
fn history_after(stored: &KeyRuleSet, own: &KeyRuleSet) -> Vec<String> {
    let mut history = stored.history.clone();
    if stored.routes != own.routes {
        let replaced = digest(stored);
        history.retain(|earlier| *earlier != replaced);
        history.push(replaced);
        history.drain(..history.len().saturating_sub(MAX_HISTORY));
    }
    history
}

fn digest(rules: &KeyRuleSet) -> String {
    let (former, history, added, responses_kept) = Default::default();
    let routes =
        KeyRuleSet { former, history, added, responses_kept, switches: None, ..rules.clone() };
    short_digest(&routes.text())
}
