//! The rules for all OAuth tokens: where they are, whom they are for, and who may send them.

use std::time::Duration;

use base64::{
    Engine,
    prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD},
};
use http::{HeaderName, HeaderValue, header, request::Parts};
use oncegate_core::domain::{Connection, Json, Timestamp};
use sha2::{Digest, Sha256};

use super::{
    Refusal,
    claims::{listed, present},
    flaw::Flaw,
};

/// The SHA-256 of the certificate that a token is bound to (RFC 8705), if any.
pub(super) struct Binding(Option<Vec<u8>>);

/// When a token is valid, including the leeway.
pub(super) struct Lifetime {
    start: Option<Timestamp>,
    end: Option<Timestamp>,
}

/// How far the issuer's clock may be off.
const LEEWAY: Duration = Duration::from_mins(1);

/// The challenge for a request without a token names no error (RFC 6750 section 3.1).
pub(super) const CHALLENGE: HeaderValue = HeaderValue::from_static("Bearer");

const MAX_TOKEN_BYTES: usize = 16 * 1024;

/// Reads the token in `header`, where `Bearer` is optional, or else `Authorization: Bearer`.
pub(super) fn token<'a>(head: &'a Parts, header: Option<&HeaderName>) -> Result<&'a [u8], Refusal> {
    const SCHEME: &[u8] = b"bearer ";
    let missing = || Refusal::Invalid { reason: Flaw::NoToken, challenge: CHALLENGE };
    let mut lines = head.headers.get_all(header.unwrap_or(&header::AUTHORIZATION)).iter();
    let line = lines.next().ok_or_else(missing)?.as_bytes();
    // The API might read the other one.
    ensure(lines.next().is_none(), Flaw::SeveralLines)?;
    let token = match line.split_at_checked(SCHEME.len()) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case(SCHEME) => token.trim_ascii(),
        _ if header.is_some() => line,
        _ => &[],
    };
    ensure(token.len() <= MAX_TOKEN_BYTES, Flaw::TooLarge)?;
    if token.is_empty() { Err(missing()) } else { Ok(token) }
}

/// Refuses a token that is not meant for this API. Without `audiences`, any audience will do.
pub(super) fn check_purpose(claims: &Json, audiences: &[String]) -> Result<(), Refusal> {
    let is_listed =
        |audience: &String| listed(&claims["aud"]).iter().any(|it| it == audience.as_str());
    let is_ours = audiences.is_empty() || audiences.iter().any(is_listed);
    ensure(is_ours, Flaw::OtherAudience)?;
    // Each issuer has its own name and word for it.
    let mut types = ["token_type", "token_use", "typ"].iter().filter_map(|it| claims[it].as_str());
    let is_refresh = |name: &str| {
        name.to_ascii_lowercase().contains("refresh") || name.eq_ignore_ascii_case("offline")
    };
    ensure(!types.any(is_refresh), Flaw::RefreshToken)
}

pub(super) fn ensure(holds: bool, reason: Flaw) -> Result<(), Refusal> {
    if holds { Ok(()) } else { Err(invalid(reason)) }
}

pub(super) fn invalid(reason: Flaw) -> Refusal {
    let challenge = HeaderValue::from_static(r#"Bearer error="invalid_token""#);
    Refusal::Invalid { reason, challenge }
}

// === impl Lifetime ===

impl Lifetime {
    /// Some issuers write seconds as a string. A time in another form is refused if `is_strict`.
    pub(super) fn of(claims: &Json, is_strict: bool) -> Result<Self, Refusal> {
        let time = |name| {
            let seconds: f64 = present(claims, name)?.as_text()?.parse().ok()?;
            let since_epoch = Duration::try_from_secs_f64(seconds.max(0.0)).ok()?;
            Some(Timestamp::from_millis(0).after(since_epoch))
        };
        let (start, end) = (time("nbf"), time("exp"));
        let is_whole = end.is_some() && start.is_some() == present(claims, "nbf").is_some();
        ensure(is_whole || !is_strict, Flaw::NoTime)?;
        Ok(Self { start: start.map(|it| it.before(LEEWAY)), end: end.map(|it| it.after(LEEWAY)) })
    }

    pub(super) fn check(&self, now: Timestamp) -> Result<(), Refusal> {
        ensure(self.end.is_none_or(|end| now < end), Flaw::Expired)?;
        ensure(self.start.is_none_or(|start| start <= now), Flaw::NotYetValid)
    }
}

// === impl Binding ===

impl Binding {
    /// Refuses other bindings, like `DPoP`, because a thief could use such a token here.
    pub(super) fn of(claims: &Json) -> Result<Self, Refusal> {
        let Some(confirmation) = present(claims, "cnf") else { return Ok(Self(None)) };
        let digest =
            confirmation["x5t#S256"].as_str().filter(|_| confirmation["jkt"] == Json::Null);
        let digest = digest.and_then(|digest| BASE64_URL_SAFE_NO_PAD.decode(digest).ok());
        ensure(digest.is_some(), Flaw::OtherBinding)?;
        Ok(Self(digest))
    }

    pub(super) fn check(&self, head: &Parts) -> Result<(), Refusal> {
        let Some(digest) = &self.0 else { return Ok(()) };
        let is_holder = certificate(head).is_some_and(|der| Sha256::digest(der)[..] == digest[..]);
        ensure(is_holder, Flaw::OtherCertificate)
    }
}

fn certificate(head: &Parts) -> Option<Vec<u8>> {
    let certificate = head.extensions.get::<Connection>()?.certificate.as_ref()?;
    BASE64_STANDARD.decode(certificate.line.to_str().ok()?.trim_matches(':')).ok()
}
