//! Reads a verifier for webhooks, and refuses settings of its routes that lose or repeat events.

use super::headers::read_end_to_end;
use crate::{
    config::webhook_defaults,
    domain::{CallerRule, ScopePart, Secret},
    settings::Value,
    verifier::{
        Kind,
        webhook::{Encoding, Scheme, Webhook},
    },
};

pub(super) fn read(webhook: &Value<'_>) -> Option<Kind> {
    let scheme = read_scheme(webhook)?;
    let secrets = match (webhook.get("secrets"), &scheme) {
        (None, Scheme::Unverified) => {
            return Some(Kind::Webhook(Webhook { scheme, keys: Vec::new() }.into()));
        }
        (Some(secrets), Scheme::Unverified) => {
            secrets.error("would not be used", "leave it out, or name a `sender` that signs");
            return None;
        }
        (None, _) => {
            let right = "add the signing secret, like `secrets: [\"${file:PATH}\"]`";
            return webhook.get("sender")?.is_not("needs `secrets`", right);
        }
        (Some(secrets), _) => secrets,
    };
    let items = secrets.is_list().then(|| secrets.items())?;
    if items.len() > Webhook::MAX_SECRETS {
        let wrong = format!("has more than {} secrets", Webhook::MAX_SECRETS);
        secrets.error(&wrong, "remove those that the sender no longer uses");
        return None;
    }
    // `Value::each` would quote a secret that is listed twice.
    let keys = items.iter().map(|secret| read_key(secret, &scheme)).collect::<Option<_>>()?;
    Some(Kind::Webhook(Webhook { scheme, keys }.into()))
}

fn read_key(secret: &Value<'_>, scheme: &Scheme) -> Option<Secret> {
    let text = secret.text()?;
    let is_api_key = ["sk_", "rk_", "pk_"].iter().any(|prefix| text.starts_with(prefix));
    if matches!(scheme, Scheme::Stripe) && (is_api_key || text.contains(' ')) {
        let right = "copy the endpoint's secret, which begins with `whsec_` and has no spaces";
        secret.error("is not a signing secret of Stripe", right);
        return None;
    }
    scheme.key(text).or_else(|| {
        let right = "copy it from the sender; if that signs with the plain text, write its base64";
        secret.error("is not `whsec_` and base64", right);
        None
    })
}

fn read_scheme(webhook: &Value<'_>) -> Option<Scheme> {
    let sender = webhook.get("sender")?;
    match (sender.text()?, webhook.get("signature")) {
        ("standard", None) => Some(Scheme::Standard),
        ("stripe", None) => Some(Scheme::Stripe),
        ("github", None) => Some(Scheme::github()),
        ("shopify", None) => Some(Scheme::Shopify),
        ("unverified", None) => Some(Scheme::Unverified),
        ("hmac", Some(signature)) => Some(Scheme::Body {
            header: read_end_to_end(&signature.get("header")?)?,
            prefix: signature.get("prefix").map_or(Some(""), |prefix| prefix.text())?.into(),
            encoding: signature
                .word("encoding", &[("hex", Encoding::Hex), ("base64", Encoding::Base64)])?,
        }),
        (_, None) => sender.is_not("needs `signature`", "add one like `{ header: X-Signature }`"),
        (_, Some(_)) => sender.is_not("takes no `signature`", "leave that out, or write `hmac`"),
    }
}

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
