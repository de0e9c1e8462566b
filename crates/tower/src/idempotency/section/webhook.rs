//! Refuses the settings of a webhook's route that lose or repeat events.

use oncegate_core::{
    domain::{CallerRule, ScopePart},
    settings::Value,
};

use super::webhook_defaults;
use crate::webhook::{Scheme, Webhook};

/// The caller of a route without `scope`, which only a webhook may leave out.
pub(super) fn caller(rules: &Value<'_>) -> Option<CallerRule> {
    let verifier = rules.get("verifier").filter(|_| rules.get("scope").is_none())?;
    Some(CallerRule::new(Vec::new(), false).verified_by(verifier.text()?))
}

/// `rules` is the `idempotency` of a route with this verifier.
pub(super) fn check_route(rules: &Value<'_>, webhook: &Webhook) {
    let with = |key: &str, word: &str| rules.get(key).filter(|it| it.text() == Some(word));
    for field in with("scope", "none").into_iter().chain(with("scope_missing", "anonymous")) {
        field.error("the caller of a webhook is the name of its verifier", "leave it out");
    }
    if webhook.scheme == Scheme::Unverified {
        for field in ["previous_scope", "probe"].into_iter().filter_map(|key| rules.get(key)) {
            field.error("can't find a key that has the digest of a body", "leave it out");
        }
    } else if let Some(scope) = rules.get("scope").filter(Value::is_list)
        && is_id_signed(rules, &webhook.scheme)
    {
        let wrong = "would let a signed event run again with other headers";
        scope.error(wrong, "leave it out: the caller of this webhook is the name of its verifier");
    }
    if let (Scheme::Standard, Some(field)) = (&webhook.scheme, with("forward_key", "strip")) {
        field.error("the handler needs the id to check the signature", "leave it out");
    }
    check_headers(rules, &webhook.scheme);
    check_responses(rules);
}

fn is_id_signed(rules: &Value<'_>, scheme: &Scheme) -> bool {
    let from = rules.get("key").and_then(|key| key.get("from"));
    let parts = from.iter().flat_map(|from| from.items().into_iter().chain([from.clone()]));
    let parts: Vec<_> = parts.filter_map(|part| part.text().map(str::to_owned)).collect();
    let header = rules.get("header").and_then(|it| it.text()).unwrap_or_default();
    webhook_defaults::is_id_signed(*scheme == Scheme::Standard, header, &parts)
}

fn check_headers(rules: &Value<'_>, scheme: &Scheme) {
    if rules.get("key").is_some_and(|key| key.get("from").is_some())
        && let Some(header) = rules.get("header")
        && header.text().is_some_and(|name| !name.eq_ignore_ascii_case("idempotency-key"))
    {
        header.error("is ignored, because the event's id is at `key.from`", "leave it out");
    }
    let compared = rules.get("fingerprint").and_then(|it| it.get("headers"));
    let listed = compared.into_iter().chain(rules.get("scope")).flat_map(|list| list.items());
    for field in listed.chain(rules.get("header")) {
        let name = field.text().map(|text| text.trim_start_matches(ScopePart::OPTIONAL));
        if name.and_then(|name| name.parse().ok()).is_some_and(|it| scheme.renews(&it)) {
            field.error(
                "can change when an event is redelivered",
                "name a header that stays the same",
            );
        }
    }
}

fn check_responses(rules: &Value<'_>) {
    let mut decisions = rules.get("responses").map(|table| table.entries()).unwrap_or_default();
    let listed = rules.get("response_rules").map(|list| list.items()).unwrap_or_default();
    decisions
        .extend(listed.iter().filter_map(|it| Some((it.get("status")?.text()?, it.get("then")?))));
    for (status, then) in decisions {
        if !status.starts_with('2') && then.text() == Some("store") {
            let wrong = "a webhook stores only 2xx, because a replayed failure loses the event";
            then.error(wrong, "write `release` or `unknown`");
        }
    }
}
