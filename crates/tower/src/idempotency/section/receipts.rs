//! Refuses the settings that contradict `receipts`.

use http::StatusCode;
use oncegate_core::{
    domain::{Receipt, StatusRange},
    settings::{Value, Words},
};

use crate::arbiter::Disposition;

/// `rules` is the `idempotency` of a route.
pub(super) fn check(rules: &Value<'_>, is_webhook: bool) {
    let Some(receipts) =
        rules.get("receipts").filter(|it| it.is_section() || it.text() == Some("true"))
    else {
        return;
    };
    if is_webhook {
        let wrong = "keeps a failure for all retries, but a webhook runs until it succeeds";
        return receipts.error(wrong, "leave it out, and let the handler record the event's id");
    }
    if let Some(field) =
        rules.get("unknown_outcome").filter(|it| it.is_section() || it.text() == Some("retry"))
    {
        let wrong = "also sends retries that have no receipt, which `receipts` must refuse";
        field.error(wrong, "leave it out: `receipts` sends all retries that are safe");
    }
    if let Some(field) = rules.get("on_session_loss").filter(|it| it.text() == Some("settle")) {
        let wrong = "the call would still run when `receipts` sends the request again";
        field.error(wrong, "write `abort`");
    }
    let unknown = rules.get("retention").and_then(|retention| retention.get("unknown"));
    if let Some(field) = unknown.filter(|it| it.text() == Some("never")) {
        let wrong = "with `receipts`, the API would have to keep each receipt for ever";
        field.error(wrong, "write a time like `7d`, and keep receipts longer than that");
    }
    each_response(rules, check_rule);
}

/// Whether a rule applies to a status.
pub(super) type Applies<'a> = &'a dyn Fn(StatusCode) -> bool;

/// Visits the word of each item of `responses` and `response_rules`.
pub(super) fn each_response(rules: &Value<'_>, visit: impl Fn(&Value<'_>, Applies<'_>)) {
    let table = rules.get("responses").map(|table| table.entries()).unwrap_or_default();
    let exact: Vec<_> = table.iter().filter_map(|(status, _)| StatusRange::read(status)).collect();
    for (status, then) in &table {
        let Some(range) = StatusRange::read(status) else { continue };
        // A status comes before its class.
        let is_own = |it| range == StatusRange::One(it) || !exact.contains(&StatusRange::One(it));
        visit(then, &|status| range.contains(status) && is_own(status));
    }
    for rule in rules.get("response_rules").map(|list| list.items()).unwrap_or_default() {
        let range = rule.get("status").and_then(|status| StatusRange::read(status.text()?));
        if let Some(then) = rule.get("then") {
            visit(&then, &|status| range.is_none_or(|range| range.contains(status)));
        }
    }
}

/// `then` is the word of a rule, and `applies` says for which statuses.
fn check_rule(then: &Value<'_>, applies: Applies<'_>) {
    let Some(disposition) = then.text().and_then(Disposition::from_word) else { return };
    let mut statuses =
        (200..600).filter_map(|it| StatusCode::from_u16(it).ok()).filter(|it| applies(*it));
    let contradiction = statuses.find_map(|status| {
        let code = status.as_u16();
        let why = match (Receipt::keeps(status), disposition) {
            (true, Disposition::Release | Disposition::Unknown) => {
                "the API keeps it, so each retry would get it again"
            }
            (false, Disposition::Store) => "the API rolls it back, so it must not be final",
            (false, Disposition::Release) if status.is_server_error() && code != 503 => {
                "it can follow a commit, so its key must not become free"
            }
            (true, Disposition::Store) | (false, _) => return None,
        };
        Some(format!("contradicts `receipts` for status {code}: {why}"))
    });
    if let Some(wrong) = contradiction {
        then.error(&wrong, "leave the rule out, or name other statuses");
    }
}
