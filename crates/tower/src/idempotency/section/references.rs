//! Reads `references`, and refuses those that would store a credential.

use std::sync::Arc;

use http::HeaderName;
use oncegate_core::{
    domain::{CallerRule, ReferenceRules, ReferenceSource},
    settings::{Shape, Text, Value},
};

use super::headers::end_to_end;
use crate::idempotency::{Proof, RouteVerifier};

pub(super) const REFERENCE_NAME: Text = Text {
    pattern: "[A-Za-z][A-Za-z0-9_-]{0,31}",
    form: "write up to 32 letters, digits, underscores and dashes, a letter first",
};

pub(super) const REFERENCE_SOURCE: Shape = Shape::Text(Text {
    pattern: r"(/([^~]|~[01])*)+|(path|query|form):[^\s%&+;=#]{1,128}|(claim|header):[!-~]{1,256}",
    form: "write a JSON pointer like `/order_id`, `path:NAME`, `query:NAME`, `form:NAME`, `claim:NAME` or `header:NAME`",
});

/// Parts of the names of headers that carry credentials.
const CREDENTIALS: [&str; 16] = [
    "access-key",
    "api-key",
    "apikey",
    "assertion",
    "auth",
    "bearer",
    "cookie",
    "credential",
    "dpop",
    "jwt",
    "oidc",
    "passw",
    "secret",
    "session",
    "signature",
    "token",
];

/// Parts of the names of headers that name a caller without proving it.
const NAMES: [&str; 8] =
    ["-id", "account", "company", "customer", "merchant", "org", "tenant", "user"];

/// Returns `Some(None)` if the route has none. `verifier` and `scope` are `None` if they have errors.
#[expect(clippy::option_option, reason = "the outer one means that there are errors")]
pub(super) fn read(
    rules: &Value<'_>,
    scope: Option<&CallerRule>,
    verifier: Option<Option<&RouteVerifier>>,
) -> Option<Option<Arc<ReferenceRules>>> {
    let Some(section) = rules.get("references") else { return Some(None) };
    let entries = section.is_section().then(|| section.entries())?;
    if entries.len() > ReferenceRules::MAX {
        section.error(&format!("has more than {} references", ReferenceRules::MAX), "name fewer");
        return None;
    }
    let read = |(name, value): &(&str, Value<'_>)| {
        let is_inner = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
        let is_name = name.len() <= 32 && name.starts_with(|it: char| it.is_ascii_alphabetic());
        if !is_name || !name.bytes().all(is_inner) {
            let right = "write up to 32 letters, digits, underscores and dashes, a letter first";
            section.named(name)?.error("is not the name of a reference", right);
            return None;
        }
        Some(((*name).into(), read_source(value, scope?, verifier?)?))
    };
    let all: Vec<_> = entries.iter().map(read).collect();
    let all: Vec<_> = all.into_iter().collect::<Option<_>>()?;
    Some((!all.is_empty()).then(|| Arc::new(ReferenceRules(all))))
}

fn read_source(
    value: &Value<'_>,
    scope: &CallerRule,
    verifier: Option<&RouteVerifier>,
) -> Option<ReferenceSource> {
    let Some(source) = ReferenceSource::parse(value.text()?) else {
        let right = "write a JSON pointer like `/order_id`, `path:NAME`, `query:NAME`, `form:NAME`, `claim:NAME` \
                     or `header:NAME`";
        return value.is_not("is not a source", right);
    };
    let kind = verifier.map(|verifier| verifier.proof());
    match (&source, kind) {
        (ReferenceSource::Header(name), _) if end_to_end(name.as_str()).is_none() => {
            value.is_not("belongs to one connection", "name another header")
        }
        (ReferenceSource::Header(name), _) if is_credential(name, scope, verifier) => value.is_not(
            "can carry a credential, which operators must not see",
            "name a value that describes the payment, or a claim like `claim:sub`",
        ),
        (ReferenceSource::Claim(_), None | Some(Proof::Signature(_))) => {
            value.is_not("needs a `verifier` with claims", "add one, or name another source")
        }
        (ReferenceSource::Claim(name), Some(Proof::Forwarded))
            if !name.parse().is_ok_and(|name| !has_any(&name, &CREDENTIALS)) =>
        {
            let right = "name a header of the service's response, like `claim:X-Account-Id`";
            value.is_not("is not a header name, or can carry a credential", right)
        }
        _ => Some(source),
    }
}

/// The header of a scope is usually the credential itself.
fn is_credential(name: &HeaderName, scope: &CallerRule, verifier: Option<&RouteVerifier>) -> bool {
    has_any(name, &CREDENTIALS)
        || verifier.is_some_and(|verifier| verifier.token_header() == Some(name))
        || scope.headers().any(|own| own == name)
            && (has_any(name, &["key"]) || !has_any(name, &NAMES))
}

fn has_any(name: &HeaderName, parts: &[&str]) -> bool {
    let name = name.as_str().replace('_', "-");
    parts.iter().any(|part| name.contains(part))
}
