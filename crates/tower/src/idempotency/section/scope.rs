//! Reads how a route identifies its callers.

use oncegate_core::{
    domain::{
        CallerRule, CertificateName, ClaimValues, Cookie, Identity, Presence, ScopePart,
        is_json_pointer,
    },
    settings::{Shape, Text, Value},
};

use super::{
    conflicts::{Facts, table},
    headers::read_identity,
};

pub(super) const IDENTITY: Shape = Shape::Text(Text {
    form: "the name of a header that identifies the caller, like `X-Api-Key`",
    pattern: "(optional:|either:)?(claim:[!-~]{1,256}|certificate:(uri|dns|subject)|(cookie:)?[A-Za-z0-9!#$%&'*+.^_`|~-]+)",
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

/// The same as the limit on the header lines of a request.
const MAX_PARTS: usize = 100;

/// In bytes.
const MAX_CLAIM_NAME: usize = 256;

pub(super) fn read(facts: &Facts<'_>) -> Option<CallerRule> {
    let Some(scope) = facts.get("scope") else {
        // Only a webhook may leave it out. Its caller is its verifier.
        return Some(
            CallerRule::new(Vec::new(), false).verified_by(facts.get("verifier")?.text()?),
        );
    };
    let anonymous = facts.rules.word("scope_missing", &[("reject", false), ("anonymous", true)]);
    if !scope.is_list() {
        scope.text().and(anonymous)?;
        facts.check(table::SCOPE)?;
        return Some(CallerRule::new(Vec::new(), false));
    }
    read_list(&scope, facts, anonymous)
}

/// `None` if the route has no valid `previous_scope`.
pub(crate) fn read_previous(facts: &Facts<'_>) -> Option<CallerRule> {
    let field = facts.get("previous_scope")?;
    let previous = if field.is_list() {
        read_list(&field, facts, facts.scope.map(|current| current.anonymous))?
    } else {
        CallerRule::new(Vec::new(), false)
    };
    Facts { previous_scope: Some(&previous), ..*facts }.check(table::PREVIOUS_SCOPE);
    Some(previous)
}

fn read_list(scope: &Value<'_>, facts: &Facts<'_>, anonymous: Option<bool>) -> Option<CallerRule> {
    if scope.items().len() > MAX_PARTS {
        scope.error(&format!("has over {MAX_PARTS} parts"), "name only what identifies the caller");
        return None;
    }
    // Without their prefixes, so that a part can't be both optional and needed.
    let identities = scope.each(|part| read_part(part, facts))?;
    let parts = identities.into_iter().zip(scope.items()).map(|(identity, part)| {
        let (presence, _) = Presence::split(part.text().unwrap_or_default());
        ScopePart { identity, presence }
    });
    let rule = CallerRule::new(parts.collect(), anonymous?);
    Facts { scope: Some(&rule), ..facts.about(scope) }.check(table::SCOPE)?;
    if rule.claims().next().is_none() {
        return Some(rule);
    }
    Some(rule.verified_by(facts.get("verifier")?.text()?))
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

fn read_part(part: &Value<'_>, facts: &Facts<'_>) -> Option<Identity> {
    let (_, text) = Presence::split(part.text()?);
    if Presence::split(text).0 != Presence::Required {
        return part.is_not("has two prefixes", "write only one of `either:` and `optional:`");
    }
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
    facts.about(part).check(table::SCOPE_PART)?;
    Some(Identity::Header(name))
}
