//! Checks the HMAC-SHA-256 signatures of webhooks, as each sender writes them.

#[cfg(test)]
mod tests;

use std::time::Duration;

use base64::{
    Engine, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use hmac::{Hmac, KeyInit, Mac};
use http::{HeaderMap, HeaderName, StatusCode};
use oncegate_core::domain::{Secret, Timestamp};
use sha2::Sha256;

/// How far a signed time may be from ours, in both directions.
const TOLERANCE: Duration = Duration::from_mins(5);

/// Senders sign once with each secret that is in use. Further signatures are ignored.
const MAX_SIGNATURES: usize = 32;

/// It ignores spare bits in the last digit, because Polar's secrets have them.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// Pairs of names for the same header.
static STANDARD_NAMES: [[HeaderName; 2]; 3] = [
    names("webhook-id", "svix-id"),
    names("webhook-timestamp", "svix-timestamp"),
    names("webhook-signature", "svix-signature"),
];
static SHOPIFY_NAMES: [[HeaderName; 2]; 3] = [
    names("x-shopify-hmac-sha256", "shopify-hmac-sha256"),
    names("x-shopify-webhook-id", "shopify-webhook-id"),
    names("x-shopify-event-id", "shopify-event-id"),
];

const fn names(one: &'static str, other: &'static str) -> [HeaderName; 2] {
    [HeaderName::from_static(one), HeaderName::from_static(other)]
}

/// A verifier for the deliveries of one sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Webhook {
    pub scheme: Scheme,
    /// From [`Scheme::key`].
    pub keys: Vec<Secret>,
}

/// What a sender signs, and where it puts the signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// Standard Webhooks: id, time and body.
    Standard,
    /// Time and body.
    Stripe,
    /// Only the body.
    Shopify,
    /// The handler checks the signature.
    Unverified,
    Body {
        header: HeaderName,
        prefix: Box<str>,
        encoding: Encoding,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    Hex,
    Base64,
}

/// Why a delivery is refused. It contains nothing from the request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignatureError {
    #[error("the header {0} is missing")]
    Missing(String),
    #[error("the header {0} is repeated, or does not have the sender's form")]
    Malformed(String),
    #[error("the headers {0} and {1} differ")]
    Ambiguous(&'static str, &'static str),
    #[error("no signature fits the body and a secret of this route")]
    Mismatch,
    #[error("its time is more than 5 minutes from the gateway's")]
    Stale,
}

/// What the headers of a delivery claim.
struct Claim {
    /// The signed bytes before the body.
    preamble: String,
    time: Option<Timestamp>,
    signatures: Vec<Vec<u8>>,
}

// === impl Webhook ===

impl Webhook {
    /// Each takes another pass over the body of a forged delivery.
    pub const MAX_SECRETS: usize = 8;

    /// The time that a delivery claims to be signed at, if its sender signs one.
    pub fn signed_at(&self, headers: &HeaderMap) -> Option<Timestamp> {
        self.scheme.claim(headers).ok()?.time
    }

    pub fn verify(
        &self,
        headers: &HeaderMap,
        body: &[u8],
        now: Timestamp,
    ) -> Result<(), SignatureError> {
        let Claim { preamble, time, signatures } = self.scheme.claim(headers)?;
        let has_signed = |key: &Secret| {
            Hmac::<Sha256>::new_from_slice(key.expose()).is_ok_and(|mac| {
                let mac = mac.chain_update(&preamble).chain_update(body);
                // Compares in constant time.
                signatures.iter().any(|signature| mac.clone().verify_slice(signature).is_ok())
            })
        };
        if !self.keys.iter().any(has_signed) {
            return Err(SignatureError::Mismatch);
        }
        // Checked last, so that this error tells an operator that the secret is right.
        if time.is_some_and(|time| now.since(time).max(time.since(now)) > TOLERANCE) {
            return Err(SignatureError::Stale);
        }
        Ok(())
    }
}

// === impl Scheme ===

impl Scheme {
    /// The only header with an id that a sender signs.
    pub(crate) const STANDARD_ID: &str = "webhook-id";

    pub fn github() -> Self {
        let header = HeaderName::from_static("x-hub-signature-256");
        Self::Body { header, prefix: "sha256=".into(), encoding: Encoding::Hex }
    }

    /// The other name that this sender has for a header.
    pub(crate) fn other_name(&self, name: &str) -> Option<&'static HeaderName> {
        let pairs: &[_] = match self {
            Self::Standard => &STANDARD_NAMES,
            Self::Shopify => &SHOPIFY_NAMES,
            Self::Stripe | Self::Unverified | Self::Body { .. } => &[],
        };
        pairs.iter().find_map(|[one, other]| {
            (one == name).then_some(other).or((other == name).then_some(one))
        })
    }

    /// Shopify's review of an app demands 401 for a wrong signature.
    pub(crate) fn refusal_status(&self) -> Option<StatusCode> {
        (*self == Self::Shopify).then_some(StatusCode::UNAUTHORIZED)
    }

    /// The HMAC key for a secret as the sender shows it. `None` if it is empty or can't be decoded.
    pub fn key(&self, secret: &str) -> Option<Secret> {
        let key = match self {
            Self::Standard => BASE64.decode(secret.trim_prefix("whsec_")).ok()?,
            Self::Stripe | Self::Shopify | Self::Unverified | Self::Body { .. } => secret.into(),
        };
        (!key.is_empty()).then(|| Secret::new(key))
    }

    /// Whether `header` can differ between the deliveries of one event.
    pub(crate) fn renews(&self, header: &HeaderName) -> bool {
        let mut names = [header].into_iter().chain(self.other_name(header.as_str()));
        names.any(|it| it == self.header() || *self == Self::Standard && it == "webhook-timestamp")
    }

    fn header(&self) -> &str {
        match self {
            Self::Standard => "webhook-signature",
            Self::Stripe => "stripe-signature",
            Self::Shopify => "x-shopify-hmac-sha256",
            Self::Unverified => "",
            Self::Body { header, .. } => header.as_str(),
        }
    }

    /// The header `name`, or else the one with its other name.
    fn line<'a>(&self, headers: &'a HeaderMap, name: &str) -> Result<&'a str, SignatureError> {
        let other = self.other_name(name).filter(|_| !headers.contains_key(name));
        line(headers, other.filter(|it| headers.contains_key(*it)).map_or(name, HeaderName::as_str))
    }

    fn claim(&self, headers: &HeaderMap) -> Result<Claim, SignatureError> {
        let name = self.header();
        let (text, malformed) =
            (self.line(headers, name)?, || SignatureError::Malformed(name.into()));
        let claim = match self {
            Self::Standard => {
                let id = self.line(headers, Self::STANDARD_ID)?;
                // The handler could read another id than the one that was signed.
                let [own, other] = STANDARD_NAMES[0].each_ref().map(HeaderName::as_str);
                if self.line(headers, other)? != id {
                    return Err(SignatureError::Ambiguous(own, other));
                }
                let time = self.line(headers, "webhook-timestamp")?;
                Claim {
                    preamble: format!("{id}.{time}."),
                    time: Some(seconds(time, "webhook-timestamp")?),
                    signatures: Encoding::Base64.decode_all(text.split(' '), "v1,"),
                }
            }
            Self::Stripe => {
                let items = text.split(',').map(str::trim);
                let time = only(items.clone().filter_map(|item| item.strip_prefix("t=")));
                let time = time.ok_or_else(malformed)?;
                Claim {
                    preamble: format!("{time}."),
                    time: Some(seconds(time, name)?),
                    signatures: Encoding::Hex.decode_all(items, "v1="),
                }
            }
            Self::Shopify => Claim::of_body(Encoding::Base64.decode_all([text], "")),
            Self::Body { prefix, encoding, .. } => {
                Claim::of_body(encoding.decode_all([text], prefix))
            }
            Self::Unverified => Claim::of_body(Vec::new()),
        };
        if claim.signatures.is_empty() { Err(malformed()) } else { Ok(claim) }
    }
}

/// With two lines, the handler could read another one than the gateway.
fn line<'a>(headers: &'a HeaderMap, name: &str) -> Result<&'a str, SignatureError> {
    if !headers.contains_key(name) {
        return Err(SignatureError::Missing(name.into()));
    }
    let text = only(headers.get_all(name).iter()).and_then(|line| line.to_str().ok());
    text.ok_or_else(|| SignatureError::Malformed(name.into()))
}

fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    items.next().filter(|_| items.next().is_none())
}

fn seconds(text: &str, header: &str) -> Result<Timestamp, SignatureError> {
    let seconds: u64 = text.parse().map_err(|_| SignatureError::Malformed(header.into()))?;
    Ok(Timestamp::from_millis(seconds.saturating_mul(1000)))
}

// === impl Claim ===

impl Claim {
    fn of_body(signatures: Vec<Vec<u8>>) -> Self {
        Self { preamble: String::new(), time: None, signatures }
    }
}

// === impl Encoding ===

impl Encoding {
    /// Skips the items without `prefix`, which belong to other algorithms.
    fn decode_all<'a>(
        self,
        items: impl IntoIterator<Item = &'a str>,
        prefix: &str,
    ) -> Vec<Vec<u8>> {
        let texts = items.into_iter().filter_map(|item| item.strip_prefix(prefix));
        texts.take(MAX_SIGNATURES).filter_map(|text| self.decode(text)).collect()
    }

    fn decode(self, text: &str) -> Option<Vec<u8>> {
        let byte = |pair: &[u8]| {
            let digit = |at: usize| char::from(*pair.get(at)?).to_digit(16);
            u8::try_from(digit(0)? * 16 + digit(1)?).ok()
        };
        match self {
            Self::Hex => text.as_bytes().chunks(2).map(byte).collect(),
            Self::Base64 => BASE64.decode(text).ok(),
        }
    }
}
