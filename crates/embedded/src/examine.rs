//! Checks the ledger's file without opening it as a ledger.

use oncegate_ledger::{Finding, transfer::marked};

use super::{
    Durability, OpenError, Settings,
    key_rules::judge,
    store::file::{Check, check, id, rules_of_keys},
};

/// Blocks, because it reads the file. Does not disturb a running gateway, but one that starts at this
/// moment may find the file in use.
pub fn examine(settings: &Settings) -> Vec<Finding> {
    let subject = "ledger";
    let Durability::Fsync { path } = &settings.durability else {
        let detail = "embedded, in memory: a restart forgets every key; set \
                      ledger.embedded.durability to fsync unless this is a test";
        return vec![Finding::warn(subject, detail)];
    };
    let file = format!("embedded, {} with durability fsync", path.display());
    let finding = match check(path) {
        Ok(Check::Closed { bytes }) => {
            Finding::ok(subject, format!("{file}: {bytes} bytes, can be opened"))
        }
        Ok(Check::InUse) => {
            Finding::skipped(subject, format!("{file}: in use by a running process, so not opened"))
        }
        Ok(Check::Missing) => {
            let path = std::path::absolute(path).unwrap_or_else(|_| path.clone());
            Finding::fail(subject, OpenError::Missing { path }.to_string())
        }
        Ok(Check::Killed { bytes }) => Finding::warn(
            subject,
            format!(
                "{file}: {bytes} bytes, not closed cleanly; the next start repairs it, and \
                 keys that were in progress are unknown then (`oncegate keys list --state unknown`)"
            ),
        ),
        Err(error) => Finding::fail(subject, oncegate_core::telemetry::Chain(&error).to_string()),
    };
    let Some(stored) = rules_of_keys(path) else {
        let unread =
            settings.key_rules.get().map(|it| it.switch_findings(&[], settings.clock.wall()));
        return [finding].into_iter().chain(unread.unwrap_or_default()).collect();
    };
    if let Some(closed) = marked::finding(id::of_closed(path).unwrap_or_default(), &stored) {
        return vec![finding, closed];
    }
    let switches =
        settings.key_rules.get().map(|it| it.switch_findings(&stored, settings.clock.wall()));
    [finding]
        .into_iter()
        .chain(judge(settings, &stored))
        .chain(switches.unwrap_or_default())
        .collect()
}

/// Blocks like [`examine`]. `None` without a usable file.
pub(crate) fn examine_id(settings: &Settings) -> Option<Finding> {
    let Durability::Fsync { path } = &settings.durability else { return None };
    let guard = &settings.key_rules.id;
    Some(match (check(path).ok()?, id::of_used(path)) {
        (Check::Missing, _) if guard.required.is_none() => return None,
        (Check::Missing | Check::Closed { .. }, _) => guard.finding(id::of_closed(path)),
        (Check::InUse, Some(id)) => guard.finding(Some(id)),
        (Check::InUse | Check::Killed { .. }, _) => guard.unreadable(),
    })
}
