//! Reads an issuer's public keys (RFC 7517), and checks signatures with them.

use aws_lc_rs::signature::{ECDSA_P521_SHA512_FIXED, UnparsedPublicKey};
use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use jsonwebtoken::{DecodingKey, crypto};
use oncegate_core::{domain::Json, text};

use crate::verifier::claims::{listed, present};

/// A key with the only algorithm that it is used for (RFC 8725 section 3.1).
#[derive(Clone)]
pub(super) struct Key {
    pub(super) id: Option<String>,
    pub(super) algorithm: &'static str,
    public: DecodingKey,
    /// As published, to recognise it in the next read.
    pub(super) jwk: Json,
}

/// Each with its type of key and its curve. The first that fits a key is its default.
const ALGORITHMS: [(&str, &str, Option<&str>); 10] = [
    ("RS256", "RSA", None),
    ("RS384", "RSA", None),
    ("RS512", "RSA", None),
    ("PS256", "RSA", None),
    ("PS384", "RSA", None),
    ("PS512", "RSA", None),
    ("ES256", "EC", Some("P-256")),
    ("ES384", "EC", Some("P-384")),
    ("ES512", "EC", Some("P-521")),
    ("EdDSA", "OKP", Some("Ed25519")),
];

const MIN_RSA_BYTES: usize = 2048 / 8;

/// The accepted algorithm that an `alg` names.
pub(super) fn algorithm(name: &Json) -> Option<&'static str> {
    // Newer issuers name the curve.
    let name = if name == "Ed25519" { "EdDSA" } else { name.as_str()? };
    ALGORITHMS.into_iter().map(|(known, ..)| known).find(|known| *known == name)
}

/// The keys in a JWKS that can check signatures. `None` if it is no JWKS.
pub(super) fn parse_set(bytes: &[u8]) -> Option<Vec<Key>> {
    let set = Json::parse(text::decode(bytes).as_bytes())?;
    Some(set["keys"].as_array()?.iter().filter_map(Key::parse).collect())
}

// === impl Key ===

impl Key {
    fn parse(jwk: &Json) -> Option<Self> {
        let allows = |field: &str, purpose: &str| {
            present(jwk, field).is_none_or(|value| listed(value).iter().any(|it| it == purpose))
        };
        if !allows("use", "sig") || !allows("key_ops", "verify") {
            return None;
        }
        let (algorithm, kind, _) = ALGORITHMS.into_iter().find(|&(name, kind, curve)| {
            jwk["kty"] == *kind
                && present(jwk, "crv").and_then(Json::as_str) == curve
                && present(jwk, "alg").is_none_or(|named| algorithm(named) == Some(name))
        })?;
        // Some issuers add padding, or a zero in front of the modulus.
        let part = |name: &str| Some(jwk[name].as_str()?.trim_end_matches('='));
        let number = |name: &str| -> Option<Vec<u8>> {
            let bytes = BASE64_URL_SAFE_NO_PAD.decode(part(name)?).ok()?;
            Some(bytes.into_iter().skip_while(|byte| *byte == 0).collect())
        };
        let coordinate = |name: &str| {
            let length = match algorithm {
                "ES384" => 48,
                "ES512" => 66,
                _ => 32,
            };
            part(name)
                .filter(|it| BASE64_URL_SAFE_NO_PAD.decode(it).is_ok_and(|it| it.len() == length))
        };
        let public = match kind {
            "RSA" => {
                let modulus = number("n").filter(|bytes| bytes.len() >= MIN_RSA_BYTES)?;
                DecodingKey::from_rsa_raw_components(
                    &modulus,
                    &number("e").filter(|it| !it.is_empty())?,
                )
            }
            "EC" => DecodingKey::from_ec_components(coordinate("x")?, coordinate("y")?).ok()?,
            _ => DecodingKey::from_ed_components(coordinate("x")?).ok()?,
        };
        Some(Self { id: jwk["kid"].as_str().map(Into::into), algorithm, public, jwk: jwk.clone() })
    }

    /// Whether it would be used for `algorithm`, if it had that as its `alg`.
    pub(super) fn lacks_name_of(&self, algorithm: &str) -> bool {
        let is_rsa = ALGORITHMS.contains(&(algorithm, "RSA", None)) && self.jwk["kty"] == *"RSA";
        is_rsa && self.algorithm != algorithm && present(&self.jwk, "alg").is_none()
    }

    pub(super) fn has_signed(&self, message: &[u8], signature: &str) -> bool {
        if let Ok(algorithm) = self.algorithm.parse() {
            return crypto::verify(signature, message, &self.public, algorithm).unwrap_or(false);
        }
        // `jsonwebtoken` lacks ES512.
        let point = self.public.try_get_as_bytes().unwrap_or_default();
        let key = UnparsedPublicKey::new(&ECDSA_P521_SHA512_FIXED, point);
        BASE64_URL_SAFE_NO_PAD.decode(signature).is_ok_and(|it| key.verify(message, &it).is_ok())
    }
}
