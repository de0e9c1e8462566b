//! Reads how a route identifies its callers.

use http::HeaderName;
use oncegate_core::{
    domain::{
        CallerRule, CertificateName, ClaimValues, Cookie, Identity, ScopePart, is_json_pointer,
    },
    settings::{Shape, Text, Value},
};

use super::headers::read_identity;

pub(super) const IDENTITY: Shape = Shape::Text(Text {
    form: "write the name of a header that identifies the caller, like `X-Api-Key`",
    pattern: "(optional:)?(claim:[!-~]{1,256}|certificate:(uri|dns|subject)|(cookie:)?[A-Za-z0-9!#$%&'*+.^_`|~-]+)",
});

/// Claims that change when a token is renewed, and headers that change with each response.
const UNSTABLE_CLAIMS: &[&str] = &[
    "jti",
    "uti",
    "sid",
    "iat",
    "nbf",
    "exp",
    "auth_time",
    "nonce",
    "at_hash",
    "session_state",
    "origin_jti",
    "date",
    "set-cookie",
    "x-request-id",
];

/// In bytes.
const MAX_CLAIM_NAME: usize = 256;

/// `rules` has `scope` and `scope_missing`.
pub(super) fn read(rules: &Value<'_>, key_header: Option<&HeaderName>) -> Option<CallerRule> {
    let anonymous = rules.word("scope_missing", &[("reject", false), ("anonymous", true)]);
    let scope = rules.get("scope")?;
    if !scope.is_list() {
        scope.text()?;
        if anonymous? {
            rules.get("scope_missing")?.error("has no effect with `scope: none`", "leave it out");
            return None;
        }
        return Some(CallerRule::new(Vec::new(), false));
    }
    read_list(&scope, rules, key_header, anonymous)
}

/// `None` if `rules` has no valid `previous_scope`.
pub(crate) fn read_previous(
    rules: &Value<'_>,
    key_header: &HeaderName,
    current: &CallerRule,
) -> Option<CallerRule> {
    let field = rules.get("previous_scope")?;
    let previous = if field.is_list() {
        read_list(&field, rules, Some(key_header), Some(current.anonymous))?
    } else {
        CallerRule::new(Vec::new(), false)
    };
    if previous == *current {
        field.error("is the same as `scope`", "write the old scope here, or leave it out");
    }
    Some(previous)
}

fn read_list(
    scope: &Value<'_>,
    rules: &Value<'_>,
    key_header: Option<&HeaderName>,
    anonymous: Option<bool>,
) -> Option<CallerRule> {
    // Without their prefixes, so that a part can't be both optional and needed.
    let identities = scope.each(|part| read_part(part, key_header))?;
    let parts = identities.into_iter().zip(scope.items()).map(|(identity, part)| {
        let is_optional = part.text().is_some_and(|text| text.starts_with(ScopePart::OPTIONAL));
        ScopePart { identity, is_optional }
    });
    with_verifier(CallerRule::new(parts.collect(), anonymous?), scope, rules)
}

/// Adds the route's verifier to a `rule` with claims.
fn with_verifier(rule: CallerRule, scope: &Value<'_>, rules: &Value<'_>) -> Option<CallerRule> {
    if rule.claims().next().is_none() {
        return Some(rule);
    }
    let Some(verifier) = rules.get("verifier") else {
        scope.error(
            "has a claim, but nothing verifies it",
            "name one of the `verifiers` in `verifier`",
        );
        return None;
    };
    if rule.anonymous {
        let wrong = "would give all callers without the claim each other's responses";
        return rules.get("scope_missing")?.is_not(wrong, "leave it out");
    }
    Some(rule.verified_by(verifier.text()?))
}

pub fn check_claim_name(field: &Value<'_>, name: &str) -> Option<()> {
    let is_valid = (1..=MAX_CLAIM_NAME).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_graphic())
        && (!name.starts_with('/') || is_json_pointer(name));
    if !is_valid {
        let right = format!(
            "write a name like `sub` or a JSON pointer, in up to {MAX_CLAIM_NAME} visible characters"
        );
        field.error("names no claim", &right);
    }
    is_valid.then_some(())
}

fn read_part(part: &Value<'_>, key_header: Option<&HeaderName>) -> Option<Identity> {
    let text = part.text()?;
    let text = text.strip_prefix(ScopePart::OPTIONAL).unwrap_or(text);
    if let Some(name) = text.strip_prefix(ClaimValues::PREFIX) {
        check_claim_name(part, name)?;
        if UNSTABLE_CLAIMS.iter().any(|it| it.eq_ignore_ascii_case(name.trim_start_matches('/'))) {
            return part.is_not(
                "can change between a request and its retry, which would then run again",
                "name a claim that stays the same, like `claim:sub`",
            );
        }
        return Some(Identity::Claim(text.into()));
    }
    if text.starts_with(Cookie::PREFIX) {
        return Cookie::parse(text).map(Identity::Cookie).or_else(|| {
            part.error(
                "names no cookie",
                "write its name without a value, like `cookie:sessionid`",
            );
            None
        });
    }
    if text.starts_with("certificate:") {
        return CertificateName::parse(text).map(Identity::Certificate).or_else(|| {
            part.is_not(
                "is not a name in a certificate",
                "write `certificate:uri`, `certificate:dns` or `certificate:subject`",
            )
        });
    }
    let name = read_identity(part, text)?;
    if Some(&name) == key_header {
        return part.is_not("is the header of the key", "name a header that identifies the caller");
    }
    Some(Identity::Header(name))
}
