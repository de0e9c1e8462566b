//! Decides whether a route has `on_session_loss: pause`, which also depends on the ledger.

use std::time::Duration;

use oncegate_core::settings::Value;
use oncegate_ledger::Takeover;

use super::LedgerModel;
use crate::idempotency::Protection;

/// Lets a route pause if it can, unless `section`, its `idempotency`, says otherwise. Its calls take up
/// to `longest_call`.
pub fn read_pause(
    rules: &mut Protection,
    section: &Value<'_>,
    ledger: &LedgerModel,
    longest_call: Duration,
) {
    let written = section.get("on_session_loss");
    if written.as_ref().is_some_and(|it| it.text() != Some("pause")) {
        return;
    }
    match (obstacle(rules, ledger), written) {
        (None, _) => rules.pauses_within = Some(longest_call),
        (Some((wrong, right)), Some(field)) => field.error(wrong, right),
        (Some(_), None) => {}
    }
}

/// Why the route can't pause, and what to write instead.
fn obstacle(rules: &Protection, ledger: &LedgerModel) -> Option<(&'static str, &'static str)> {
    const ABORT: &str = "write `abort`, or leave it out";
    let wrong = if rules.webhook().is_some() {
        "the call would still run when the webhook's sender delivers the event again"
    } else if rules.receipts.is_some() {
        "the call would still run when `receipts` sends the request again"
    } else if rules.policy.takeover != Takeover::Never {
        "the call would still run when `unknown_outcome: retry` sends the request again"
    } else if ledger.section().session_timeout().is_none() {
        "`pause` needs a ledger with sessions, and an embedded one has none"
    } else if ledger.section().resumes_sessions() {
        return None;
    } else {
        let wrong = "`pause` needs ZooKeeper, because this ledger never resumes a session";
        return Some((wrong, "leave it out, or write `settle` in a gateway"));
    };
    Some((wrong, ABORT))
}
