//! Refuses a gateway that would give requests other keys than those in the store.

use std::iter::once;

use oncegate_ledger::{
    Conflict, Finding, KEYS_WITHOUT_RULES, KeyRules, stored_rules::switch_at_once,
};

use super::{
    settings::Settings,
    store::{Change, Mark, Store, StoreError},
    time::LedgerTime,
};

const REBIND: &str = "stop the gateway and run `oncegate keys rebind --config FILE`";

/// Why the rules of a gateway were not stored.
#[derive(Debug, thiserror::Error)]
pub(super) enum RulesError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{}", oncegate_ledger::conflict::refused_change(.0, REBIND))]
    Conflicts(Vec<Conflict>),
}

/// Stores the rules of this gateway, unless they conflict with the stored ones. Returns what is stored.
pub(super) fn agree(
    store: &dyn Store,
    rules: &dyn KeyRules,
    time: &LedgerTime,
    mark: Mark,
) -> Result<Vec<u8>, RulesError> {
    let totals = store.totals();
    let keys = totals.completed + totals.unknown;
    if keys > 0 && store.rules()?.is_empty() {
        tracing::warn!(keys, "{KEYS_WITHOUT_RULES}");
    }
    let Some(text) = renewal(store, rules, time)? else { return Ok(store.rules()?) };
    overrule(store, text.clone(), mark)?;
    Ok(text)
}

/// Returns what must replace the stored rules before a gateway with these uses the store. `None` if they
/// are up to date.
pub(super) fn renewal(
    store: &dyn Store,
    rules: &dyn KeyRules,
    time: &LedgerTime,
) -> Result<Option<Vec<u8>>, RulesError> {
    let stored = store.rules()?;
    let text = match &stored[..] {
        // Versions before this one stored no rules.
        [] => rules.text(),
        stored => rules
            .replace(stored, time.time_for_expiry(), time.retention_start())
            .map_err(RulesError::Conflicts)?,
    };
    let text = switch_at_once(rules, text, time.retention_start());
    Ok((stored != text).then_some(text))
}

/// Stores the rules of this gateway, whatever the others are.
pub(super) fn overrule(store: &dyn Store, text: Vec<u8>, mark: Mark) -> Result<(), StoreError> {
    store.apply(&mut once(&Change::Rules { text }), mark)
}

/// Reports what a start with `settings` would find wrong in a file with keys and these `stored` rules.
pub(super) fn judge(settings: &Settings, stored: &[u8]) -> Option<Finding> {
    let (rules, now) = (settings.key_rules.get()?, settings.clock.wall());
    if stored.is_empty() {
        return Some(Finding::warn("key rules", KEYS_WITHOUT_RULES));
    }
    let conflicts = rules.replace(stored, now, now).err()?;
    Some(Finding::fail("key rules", RulesError::Conflicts(conflicts).to_string()))
}
