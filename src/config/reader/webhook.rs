//! Reads a verifier for webhooks.

use oncegate_core::{domain::Secret, settings::Value};
use oncegate_tower::{
    idempotency::section::headers::read_end_to_end,
    webhook::{Encoding, Scheme, Webhook},
};

use crate::verifier::Kind;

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
