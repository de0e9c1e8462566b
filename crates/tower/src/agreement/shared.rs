//! The key rules of a gateway whose ledger other gateways change, too.
//!
//! Another gateway can begin to protect requests that this one forwards. This one then keeps its
//! ledger, and refuses only those requests.

use std::{collections::HashSet, sync::Arc};

use oncegate_core::domain::Timestamp;
use oncegate_ledger::{Basis, Finding, Generation, KeyRules};
use parking_lot::Mutex;

use super::{
    Agreement, Conflict,
    retire::UnknownKeys,
    route::{Keys, RouteRules, methods},
    short_digest,
    switch::ActiveIds,
};
use crate::routing::{Dispute, Disputes, KeyPlace, Matcher};

/// How many earlier sets of routes a gateway can go back to.
const MAX_HISTORY: usize = 16;

/// The rules of one configuration. A reload that changes them makes new ones.
#[derive(Debug)]
pub struct SharedRules {
    own: Agreement,
    disputes: Disputes,
    /// The conflicts with the stored rules. `None` until the ledger has accepted this gateway.
    conflicts: Mutex<Option<Vec<String>>>,
}

// === impl SharedRules ===

impl SharedRules {
    pub fn of(own: Agreement) -> Self {
        let disputes = Disputes::new(own.routes.len());
        Self { own, disputes, conflicts: Mutex::default() }
    }

    /// The requests that each route must refuse. They change with the stored rules.
    pub fn disputes(&self) -> Disputes {
        self.disputes.clone()
    }

    /// Whether these rules are from before a route was added, or continue such rules. Other conflicts
    /// are likely a mistake, and refusing the configuration does less harm than refusing payments.
    fn is_rollback(own: &Agreement, stored: &Agreement, conflicts: &[String]) -> bool {
        let accepted: HashSet<_> = stored.conflicts(stored).into_iter().collect();
        stored.only_moves_requests(own)
            && stored.early_removals(own).is_empty()
            && (stored.history.contains(&digest(own))
                || conflicts.iter().all(|conflict| accepted.contains(conflict)))
    }
}

impl KeyRules for SharedRules {
    fn text(&self) -> Vec<u8> {
        self.own.text()
    }

    fn replace(
        &self,
        text: &[u8],
        past: Timestamp,
        now: Timestamp,
    ) -> Result<Vec<u8>, Vec<String>> {
        let stored = Agreement::read(text, past)?;
        let (own, of_switches) = (self.own.replacing(&stored), self.own.switch_conflicts(&stored));
        let mut conflicts = stored.conflicts(&own);
        let agrees = conflicts.is_empty() || Self::is_rollback(&own, &stored, &conflicts);
        if !agrees || !of_switches.is_empty() {
            conflicts.extend(of_switches);
            conflicts.extend(stored.early_removals(&own));
            let keeps_running = self.conflicts.lock().is_some() && stored.sample == own.sample;
            if !keeps_running {
                return Err(conflicts);
            }
            return Ok(stored.still_protected_by(&own, now).unwrap_or_else(|| text.to_vec()));
        }
        let mut history = stored.history.clone();
        if stored.routes != own.routes {
            let replaced = digest(&stored);
            history.retain(|earlier| *earlier != replaced);
            history.push(replaced);
            history.drain(..history.len().saturating_sub(MAX_HISTORY));
        }
        let former = self.own.reviewed(stored.former_after(&own, now), now);
        Ok(Agreement { former, history, ..own }.text())
    }

    fn follow(&self, stored: &[u8], past: Timestamp) {
        let Ok(stored) = Agreement::read(stored, past) else { return };
        let own = self.own.replacing(&stored);
        let mut disputes = vec![Vec::new(); own.routes.len()];
        for conflict in stored.route_conflicts(&own) {
            for (heir, _) in &conflict.heirs {
                disputes[*heir].extend(disputes_at(&own.routes[*heir], &conflict));
            }
        }
        let mut conflicts = self.conflicts.lock();
        self.disputes.set(disputes);
        *conflicts = Some([stored.conflicts(&own), self.own.switch_conflicts(&stored)].concat());
    }

    fn open_conflicts(&self) -> Vec<String> {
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

    fn prolong(&self, stored: &[u8], basis: &Basis, now: Timestamp) -> Option<Vec<u8>> {
        Agreement::prolonged(stored, basis, now)
    }

    fn note_unknown(&self, routes: UnknownKeys) {
        self.own.note_unknown(routes);
    }

    fn switch_findings(&self, stored: &[u8], past: Timestamp) -> Vec<Finding> {
        self.own.switch_findings(stored, past)
    }
}

/// The requests of the route in `conflict` to which `heir` gives another key, or none.
fn disputes_at(heir: &RouteRules, conflict: &Conflict<'_>) -> Vec<Dispute> {
    let Conflict { route, keys, earlier, .. } = conflict;
    // With the same `key.from`, an heir that compares the header refuses each other key by itself.
    let compares = |own: &Keys| own.key_from == keys.key_from && !own.ignores_client_key();
    let comparing = heir.keys.as_ref().is_some_and(compares).then(|| keys.comparing());
    let keys = comparing.as_ref().unwrap_or(keys);
    let dispute = |methods, place| Dispute {
        requests: Matcher { methods: Some(methods), ..route.matching() },
        except: earlier.clone(),
        header: keys.header_name().to_owned(),
        place,
    };
    // The sender of a webhook can have a second name for the header.
    let anywhere = if keys.key_from.is_some() || keys.keyless.is_some() || keys.is_webhook() {
        KeyPlace::Either
    } else {
        KeyPlace::Header
    };
    // The header is no key that both sides share if one of them ignores it.
    let is_ignored = heir.keys.iter().chain([keys]).any(Keys::ignores_client_key);
    let key_from = keys.key_from.clone().filter(|_| is_ignored);
    let common = Keys { key_from, keyless: None, ..(*keys).clone() };
    if !common.changes(heir).is_empty() {
        return vec![dispute(methods(&keys.methods), anywhere)];
    }
    let mut disputes = vec![dispute(keys.methods_lost_at(heir), anywhere)];
    if !keys.changes(heir).is_empty() {
        disputes.push(dispute(methods(&keys.methods), KeyPlace::Body));
    }
    disputes
}

fn digest(rules: &Agreement) -> String {
    let routes =
        Agreement { former: Vec::new(), history: Vec::new(), switches: None, ..rules.clone() };
    short_digest(&routes.text())
}
