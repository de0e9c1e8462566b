//! Reads a JWT, and applies the rules that need no key.

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use oncegate_core::domain::Json;

use super::{key, secret};
use crate::verifier::{
    Refusal,
    bearer::{Lifetime, check_purpose, ensure, invalid},
    claims::present,
    flaw::Flaw,
    settings::{Jwt, Signer},
};

/// A token whose signature is still to be checked.
pub(super) struct Unverified<'a> {
    pub(super) key_id: Option<String>,
    pub(super) algorithm: &'static str,
    pub(super) message: &'a [u8],
    pub(super) signature: &'a str,
    pub(super) claims: Json,
    pub(super) lifetime: Lifetime,
}

// === impl Unverified ===

impl<'a> Unverified<'a> {
    pub(super) fn read(token: &'a [u8], rules: &Jwt) -> Result<Self, Refusal> {
        let malformed = || invalid(Flaw::NoJwt);
        let token = str::from_utf8(token).map_err(|_| malformed())?;
        let (message, signature) = token.rsplit_once('.').ok_or_else(malformed)?;
        let (header, claims) = message.split_once('.').ok_or_else(malformed)?;
        let (header, mut claims) = object(header).zip(object(claims)).ok_or_else(malformed)?;

        let algorithm = match rules.signer {
            Signer::Keys(_) => key::algorithm(&header["alg"]),
            Signer::Secrets(_) => secret::algorithm(&header["alg"]),
        };
        let algorithm = algorithm.ok_or_else(|| invalid(Flaw::OtherAlgorithm))?;
        ensure(header.get("crit").is_none(), Flaw::Extension)?;
        ensure(present(&header, "typ").is_none_or(is_for_access), Flaw::OtherType)?;
        ensure(present(&claims, "iss").is_some(), Flaw::NoIssuer)?;
        let is_known = rules.issuers.iter().any(|issuer| claims["iss"] == **issuer);
        ensure(is_known, Flaw::OtherIssuer)?;
        // A retry with a token in the other spelling is the same caller.
        if let Json::Object(members) = &mut claims {
            members.insert("iss".into(), Json::String(rules.issuers[0].clone()));
        }
        ensure(rules.audiences.is_empty() || present(&claims, "aud").is_some(), Flaw::NoAudience)?;
        check_purpose(&claims, &rules.audiences)?;
        let lifetime = Lifetime::of(&claims, true)?;
        let key_id = present(&header, "kid").map(|id| id.as_str().ok_or_else(malformed));
        let key_id = key_id.transpose()?.map(Into::into);
        Ok(Self { key_id, algorithm, message: message.as_bytes(), signature, claims, lifetime })
    }
}

fn object(part: &str) -> Option<Json> {
    Json::parse(&BASE64_URL_SAFE_NO_PAD.decode(part).ok()?).filter(Json::is_object)
}

fn is_for_access(media_type: &Json) -> bool {
    let name = media_type.as_str().unwrap_or_default().to_ascii_lowercase();
    matches!(name.trim_prefix("application/"), "jwt" | "at+jwt")
}
