//! Guesses from its name whether a header carries a credential.

use http::HeaderName;
use oncegate_core::domain::{CallerRule, Identity};

use crate::idempotency::Proof;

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

/// The header of a scope is usually the credential itself.
pub(super) fn is_credential(
    name: &HeaderName,
    scope: &CallerRule,
    proof: Option<Proof<'_>>,
) -> bool {
    sounds_secret(name)
        || matches!(proof, Some(Proof::Token { header: Some(header), .. }) if header == name)
        || scope.headers().any(|own| own == name)
            && (has_any(name, &["key"]) || !has_any(name, &NAMES))
}

/// The claims of `forward_auth` are headers. A token's claim is often named by a URL or a JSON pointer, so only
/// the end of its name counts.
pub(in crate::idempotency) fn is_credential_claim(name: &str, proof: Option<Proof<'_>>) -> bool {
    let end =
        name.rsplit(|it: char| !it.is_ascii_alphanumeric() && !matches!(it, '-' | '_')).next();
    let is_forwarded = matches!(proof, Some(Proof::Forwarded));
    is_forwarded && name.parse().is_ok_and(|name| sounds_secret(&name))
        || end
            .and_then(|end| end.parse().ok())
            .is_some_and(|end| Identity::Header(end).is_credential())
}

pub(super) fn sounds_secret(name: &HeaderName) -> bool {
    has_any(name, &CREDENTIALS)
}

fn has_any(name: &HeaderName, parts: &[&str]) -> bool {
    let name = name.as_str().replace('_', "-");
    parts.iter().any(|part| name.contains(part))
}
