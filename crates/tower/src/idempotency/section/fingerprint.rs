//! Reads what a retry must repeat, and what it may change.

use http::header::{AUTHORIZATION, COOKIE};
use oncegate_core::{
    domain::{BodyMode, CallerRule, Identity, Ignored, Recipe, Role},
    settings::{Field, Shape, Text, Value, forms::HEADERS},
};

use super::{
    conflicts::{Facts, table},
    headers::read_end_to_end,
};
use crate::idempotency::Proof;

pub(super) const FINGERPRINT: &[Field] = &[
    Field::default(
        "body",
        "raw",
        Shape::OneOf(&["raw", "json", "form", "multipart", "none"]),
        "How to compare bodies. `raw` compares the bytes, `json` the values, `form` and `multipart` the fields. `none` ignores the body.",
    ),
    Field::optional(
        "ignore",
        Shape::List(&Shape::Text(Text {
            pattern: "(/([^~]|~[01])*)+|(query|form):[^&=%*;]+",
            form: "a JSON pointer like `/meta/sent_at`, `query:NAME` or `form:NAME`",
        })),
        "What a retry may change: parameters of the query, fields of a form (with `body: raw` or `form`), and parts of the JSON (with `body: json`).",
    ),
    Field::optional(
        "headers",
        HEADERS,
        "More headers that a retry must repeat. `[]` compares none. There is a default if `scope` has a credential like `X-Api-Key`, but no `Authorization`, cookie, certificate or user's claim, and the route has no `keyless`. It is `Authorization`, and up to 16 headers of the first request that name a user, a tenant or an account, or have a login's token or another API key. With `receipts`, it is only `Authorization`, and none beside a `verifier`.",
    ),
    Field::default(
        "host",
        "compare",
        Shape::OneOf(&["compare", "ignore"]),
        "With `compare`, a retry must name the same host. With `ignore` it can name another one, for clients that reach the API under several names.",
    ),
];

/// Each record stores the ignored parameters and fields, so their number and names are limited.
const MAX_FIELDS: usize = 32;
const MAX_NAME_BYTES: usize = 128;

pub(super) fn read(fingerprint: &Value<'_>, facts: &Facts<'_>) -> Option<Recipe> {
    let headers = match fingerprint.get("headers") {
        Some(headers) => headers.each(|header| {
            let name = read_end_to_end(header)?;
            facts.about(header).check(table::COMPARED_HEADER)?;
            Some(name)
        }),
        None if implies_authorization(facts) => Some(vec![AUTHORIZATION]),
        None => Some(Vec::new()),
    };
    let mode = fingerprint.get("body")?.text()?;
    let (pointers, fields) = match fingerprint.get("ignore") {
        Some(list) => {
            let items = list.each(|item| read_ignored(item, facts).map(str::to_owned))?;
            let (pointers, fields): (Vec<_>, Vec<_>) =
                items.into_iter().partition(|item| item.starts_with('/'));
            if fields.len() > MAX_FIELDS {
                let wrong = format!("has more than {MAX_FIELDS} parameters and fields");
                list.error(&wrong, "name only those that change with each retry");
                return None;
            }
            (pointers, fields)
        }
        None => (Vec::new(), Vec::new()),
    };
    let body = match mode {
        "json" => BodyMode::Json,
        "form" => BodyMode::Form,
        "multipart" => BodyMode::Multipart,
        "none" => BodyMode::None,
        "raw" => BodyMode::Raw,
        _ => return None,
    };
    let compares_host = fingerprint.word("host", &[("compare", true), ("ignore", false)]);
    Some(Recipe::new(body, headers?, compares_host?).ignoring(pointers).ignoring(fields))
}

/// Whether the route compares `Authorization` without saying so. With `keyless`, the fingerprint is a part of
/// key ids and of the key rules, which must not change.
pub(super) fn implies_authorization(facts: &Facts<'_>) -> bool {
    let has_keyless = facts.get("keyless").is_some_and(|it| it.is_section());
    let has_receipts =
        facts.get("receipts").is_some_and(|it| it.is_section() || it.text() == Some("true"));
    facts.get("fingerprint.headers").is_none()
        && !has_keyless
        && facts.scope.is_some_and(|scope| hides_users(scope, facts.proof, has_receipts))
}

/// Whether several users can be one caller, so that only their `Authorization` keeps their responses apart.
/// That is the case with the API key of an app.
///
/// A claim, a cookie, a certificate or a proxy's `X-Account-Id` names the user, whose token may then be renewed.
/// A webhook has no users.
pub(super) fn hides_users(
    scope: &CallerRule,
    proof: Option<Proof<'_>>,
    has_receipts: bool,
) -> bool {
    let identities = || scope.parts().iter().map(|part| &part.identity);
    let is_user = |identity: &Identity| match identity {
        Identity::Header(name) => name == AUTHORIZATION || name == COOKIE,
        Identity::Claim(_) => identity.role() == Role::Verified,
        Identity::Certificate(_) | Identity::Cookie(_) => true,
    };
    // A request has only one of the alternatives. Beside a claim with `either:`, it can also lack all other claims.
    let others =
        scope.parts().iter().filter(|part| !part.is_alternative()).map(|part| &part.identity);
    let mut others =
        others.filter(|it| it.claim().is_none() || scope.alternative_claim().is_none());
    let mut alternatives = scope.alternatives().peekable();
    let names_user =
        others.any(is_user) || alternatives.peek().is_some() && alternatives.all(is_user);
    // A receipt hashes the fingerprint, so these routes can never begin to compare the header.
    let is_fixed = has_receipts && (proof.is_some() || scope.claims().next().is_some());
    let is_webhook = matches!(proof, Some(Proof::Signature(_)));
    identities().any(Identity::is_credential) && !names_user && !is_fixed && !is_webhook
}

fn read_ignored<'a>(item: &Value<'a>, facts: &Facts<'_>) -> Option<&'a str> {
    let text = item.text()?;
    facts.about(item).check(table::IGNORED_PART)?;
    if text.starts_with('/') {
        return item.pointer("/meta/sent_at");
    }
    let part = Ignored::new(text.to_owned());
    let Some(name) = part.parameter().or(part.field()) else {
        let right = "write a JSON pointer like `/meta/sent_at`, `query:NAME` or `form:NAME`";
        return item.is_not("is not a part of a request", right);
    };
    if !(1..=MAX_NAME_BYTES).contains(&name.len())
        || name.trim() != name
        || name.contains(['&', '=', '%', '*', ';'])
    {
        let right = format!(
            "write one name of up to {MAX_NAME_BYTES} bytes right after the colon, without escapes or wildcards"
        );
        return item.is_not("has no plain name", &right);
    }
    Some(text)
}
