//! Finds changes that need a restart.

use oncegate_ledger::conflict::refused_change;
use oncegate_tower::common::LedgerKind;

use super::model::Config;

// === impl Config ===

impl Config {
    /// The changes in `new` that need a restart, a sentence each. Empty if a reload can apply them.
    ///
    /// These are changes of a listener or the ledger, and changes after which a retry would run as a
    /// new request, for example because another route takes it.
    pub(crate) fn reload_conflicts(&self, new: &Self) -> Vec<String> {
        [self.process_conflicts(new), self.key_conflicts(new)].concat()
    }

    /// Those of the [`reload_conflicts`](Self::reload_conflicts) that are not about keys.
    pub(super) fn process_conflicts(&self, new: &Self) -> Vec<String> {
        let fields = [
            ("listen", self.listen != new.listen),
            ("admin", self.admin.address != new.admin.address),
            ("gateway_id", self.gateway_id != new.gateway_id),
        ];
        let changed = fields.iter().filter(|(_, changed)| *changed);
        let changed = changed.map(|(field, _)| format!("`{field}` has changed; restart to apply"));
        changed.chain(self.access_conflict(new)).chain(self.ledger_conflict(new)).collect()
    }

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
        let (old, new) = (self.agreement(), new.agreement());
        // Only the ledger knows which of two values is active, so it decides.
        if old.has_previous() || new.has_previous() {
            return Vec::new();
        }
        let conflicts = old.conflicts(&new);
        let rebind = "stop all gateways and run `oncegate keys rebind --config FILE`";
        conflicts.iter().map(|conflict| refused_change(conflict, rebind)).collect()
    }
}

fn place(store: &oncegate_shared::Configured) -> (&'static str, String) {
    let driver = store.driver();
    (driver.kind(), driver.place())
}
