//! Finds changes that need a restart.

use std::collections::BTreeSet;

use oncegate_ledger::conflict::refused_change;
use oncegate_tower::common::LedgerKind;
use serde_json::Value;

use super::{Setup, model::Config};

/// What a reload can't change besides the ledger and `admin.tls`, with its name in the refusal.
const FIXED: [(&str, &str); 3] =
    [("/listen", "listen"), ("/admin/address", "admin"), ("/gateway_id", "gateway_id")];

/// A refusal names these as a whole.
const WHOLE: [&str; 4] = ["admin.tls", "ledger.postgres", "ledger.redis", "ledger.etcd"];

// === impl Setup ===

impl Setup {
    /// The changes in `new` that need a restart, a sentence each. Empty if a reload can apply them.
    ///
    /// These are changes of a listener or the ledger, and changes after which a retry would run as a
    /// new request, for example because another route takes it.
    pub(crate) fn needs_restart(&self, new: &Self) -> Vec<String> {
        self.refusals(new, self.key_conflicts(new))
    }

    /// The same, without the changes of the key rules.
    pub(crate) fn needs_restart_besides_keys(&self, new: &Self) -> Vec<String> {
        self.refusals(new, Vec::new())
    }

    fn refusals(&self, new: &Self, about_keys: Vec<String>) -> Vec<String> {
        let (before, after) = (self.shown.comparable(self), new.shown.comparable(new));
        let fixed = FIXED.iter().filter(|(place, _)| before.pointer(place) != after.pointer(place));
        let mut others = differences("admin.tls", &before["admin"]["tls"], &after["admin"]["tls"]);
        // Only the ledger's own settings know which passwords can change, and whether a restart is safe.
        let about_ledger = self.ledger_conflict(new);
        if about_ledger.is_none() {
            others.extend(differences("ledger", &before["ledger"], &after["ledger"]));
            others.retain(|name| name != "ledger.zookeeper.heap");
        }
        let refusal = |name: &str| format!("`{name}` has changed; restart to apply");
        fixed
            .map(|(_, name)| refusal(name))
            .chain(self.access_conflict(new))
            .chain(about_ledger)
            .chain(about_keys)
            .chain(others.iter().map(|name| refusal(name)))
            .collect()
    }
}

// === impl Config ===

impl Config {
    /// Whoever removes the last operator wants less access, not more.
    fn access_conflict(&self, new: &Self) -> Option<String> {
        const OPEN: &str = "`admin` has no `token`, `operators` or `sso` anymore, so everybody who \
                            reaches its address could decide; restart to apply";
        let is_open = |it: &Self| it.admin.token.is_none() && it.operators.is_empty();
        (is_open(new) && !is_open(self)).then(|| OPEN.to_owned())
    }

    /// Advises a restart only if the keys survive it.
    fn ledger_conflict(&self, new: &Self) -> Option<String> {
        const LOST: &str = "the stored keys stay behind, and their retries run again";
        if self.ledger.can_reload_into(&new.ledger) {
            return None;
        }
        let other_servers = match (&self.ledger.kind, &new.ledger.kind) {
            (LedgerKind::Embedded(old), LedgerKind::Embedded(new)) if old == new => None,
            (LedgerKind::ZooKeeper(old), LedgerKind::ZooKeeper(new))
                if old.ensemble.root == new.ensemble.root =>
            {
                (old.ensemble.servers != new.ensemble.servers).then_some("ensemble")
            }
            (LedgerKind::Shared(old), LedgerKind::Shared(new)) if place(old) == place(new) => {
                (old.driver().servers() != new.driver().servers()).then_some("cluster")
            }
            _ => return Some(format!("`ledger` names another place; after a restart {LOST}")),
        };
        let advice =
            other_servers.map(|what| format!(", but if the servers are another {what}, {LOST}"));
        Some(format!("`ledger` has changed; restart to apply{}", advice.unwrap_or_default()))
    }

    /// The rules in `new` by which retries would run as new requests, and what to do about that.
    pub(crate) fn key_conflicts(&self, new: &Self) -> Vec<String> {
        let (old, new) = (self.key_rule_set(), new.key_rule_set());
        // Only the ledger knows which of two values is active, so it decides.
        if old.has_previous() || new.has_previous() {
            return Vec::new();
        }
        let conflicts = old.conflicts(&new);
        let rebind = "stop all gateways and run `oncegate keys rebind --config FILE`";
        conflicts.into_iter().map(|conflict| refused_change(&[conflict], rebind)).collect()
    }
}

/// The names of the settings that differ, at or below `name`.
fn differences(name: &str, old: &Value, new: &Value) -> Vec<String> {
    match (old, new) {
        _ if old == new => Vec::new(),
        (Value::Object(own), Value::Object(other)) if !WHOLE.contains(&name) => {
            let keys: BTreeSet<_> = own.keys().chain(other.keys()).collect();
            let below = |key| differences(&format!("{name}.{key}"), &old[key], &new[key]);
            keys.into_iter().flat_map(below).collect()
        }
        _ => vec![name.to_owned()],
    }
}

fn place(store: &oncegate_databases::Configured) -> (&'static str, String) {
    let driver = store.driver();
    (driver.kind(), driver.place())
}
