//! Guesses from its name whether a header carries a credential.

use http::HeaderName;
use oncegate_core::domain::CallerRule;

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

pub(super) fn sounds_secret(name: &HeaderName) -> bool {
    has_any(name, &CREDENTIALS)
}

fn has_any(name: &HeaderName, parts: &[&str]) -> bool {
    let name = name.as_str().replace('_', "-");
    parts.iter().any(|part| name.contains(part))
}
