//! Checks that the ledger exists, and that no gateway would replace a missing one with an empty one.

use oncegate_ledger::{Creation, Finding};
use uuid::Uuid;

use crate::{
    session::{creation::no_ledger, error::OpenError},
    settings::Settings,
};

/// The finding about the id that was `found`. Without a ledger, it fails if a start would.
pub(super) fn ledger_id(settings: &Settings, found: &Result<Option<Uuid>, OpenError>) -> Finding {
    const SUBJECT: &str = "ledger id";
    let guard = &settings.key_rules.id;
    let Ok(found) = *found else { return guard.unreadable() };
    if guard.required.is_some() || settings.creation == Creation::Always {
        return guard.finding(found);
    }
    match found {
        Some(id) => Finding::ok(SUBJECT, format!("{id} (no gateway starts without a ledger)")),
        None => Finding::fail(SUBJECT, no_ledger(settings).to_string()),
    }
}

/// `None` unless `create: true` lets gateways create a ledger.
pub(super) fn warning(settings: &Settings) -> Option<Finding> {
    let detail = "a gateway creates a missing ledger, so retries run again after a typo in root or \
                  a wipe; remove `create: true` from ledger.zookeeper";
    let creates = settings.key_rules.id.required.is_none() && settings.creation == Creation::Always;
    creates.then(|| Finding::warn("create", detail))
}
