//! Checks the signatures of an issuer that shares a secret with the gateway (RFC 7518 section 3.2).

use jsonwebtoken::{DecodingKey, crypto};
use oncegate_core::domain::{Json, Secret};

/// One token is enough to guess a shorter secret offline.
pub(crate) const MIN_SECRET_BYTES: usize = 32;

const ALGORITHMS: [&str; 3] = ["HS256", "HS384", "HS512"];

/// The accepted algorithm that an `alg` names.
pub(super) fn algorithm(name: &Json) -> Option<&'static str> {
    ALGORITHMS.into_iter().find(|known| name == *known)
}

pub(super) fn has_signed(
    secret: &Secret,
    algorithm: &str,
    message: &[u8],
    signature: &str,
) -> bool {
    let (Ok(key), Ok(algorithm)) = (DecodingKey::from_secret(secret.expose()), algorithm.parse())
    else {
        return false;
    };
    crypto::verify(signature, message, &key, algorithm).unwrap_or(false)
}
