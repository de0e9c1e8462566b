//! Decides whether a route has `on_session_loss: pause`, which also depends on the ledger.

use std::time::Duration;

use oncegate_core::settings::Value;

use super::Ledger;
use crate::idempotency::{
    Protection,
    section::{conflicts::table, protection::facts},
};

/// Lets a route pause if it can, unless `section`, its `idempotency`, says otherwise. Its calls take up
/// to `longest_call`.
pub fn read_pause(
    rules: &mut Protection,
    section: &Value<'_>,
    ledger: &Ledger,
    longest_call: Duration,
) {
    let written = section.get("on_session_loss");
    if written.as_ref().is_some_and(|it| it.text() != Some("pause")) {
        return;
    }
    let facts = facts(rules, section);
    if !facts.allows(table::PAUSE) {
        facts.check(table::PAUSE);
        return;
    }
    match (obstacle(ledger), written) {
        (None, _) => rules.pauses_within = Some(longest_call),
        (Some((wrong, right)), Some(field)) => field.error(wrong, right),
        (Some(_), None) => {}
    }
}

/// Why no route can pause with this ledger, and what to write instead.
fn obstacle(ledger: &Ledger) -> Option<(&'static str, &'static str)> {
    if ledger.section().session_timeout().is_none() {
        let wrong = "`pause` needs a ledger with sessions, and an embedded one has none";
        Some((wrong, "write `abort`, or leave it out"))
    } else if ledger.section().resumes_sessions() {
        None
    } else {
        let wrong = "`pause` needs ZooKeeper, because this ledger never resumes a session";
        Some((wrong, "leave it out, or write `settle` in a gateway"))
    }
}
