//! Decides whether an API that has refused the credentials of one request would refuse those of its duplicate.
//!
//! This guesses from names. A name too many only lets a duplicate run, as it would without a gateway. A name
//! too few gives a request with a good credential the refusal of another. So in doubt, a name counts.

use std::borrow::Cow;

use http::HeaderName;

use super::{Subject, form};
use crate::domain::Identity;

/// An API also checks these, although they identify no caller. A word counts if it begins or ends with one.
const PROOFS: [&str; 16] = [
    "2fa", "bearer", "captcha", "cert", "csrf", "dpop", "hmac", "mfa", "nonce", "oidc", "otp",
    "pin", "sess", "sig", "ticket", "xsrf",
];

// === impl Subject ===

impl Subject {
    /// Whether both requests have the same secrets in their headers, their query and their form.
    /// `token_header` counts whatever its name is.
    pub fn has_credentials_of(&self, other: &Self, token_header: Option<&HeaderName>) -> bool {
        let names = self.headers.keys().chain(other.headers.keys());
        let mut secrets = names.filter(|name| may_be_secret(name.as_str())).chain(token_header);
        secrets.all(|name| self.headers.get_all(name) == other.headers.get_all(name))
            && (self.query == other.query && self.body == other.body
                || self.secret_fields().eq(other.secret_fields()))
    }

    /// A route can leave these out of its fingerprint, as it does with the CSRF token in the form of an order.
    fn secret_fields(&self) -> impl Iterator<Item = (Cow<'_, str>, Cow<'_, str>)> {
        let query = self.query.as_deref().unwrap_or_default().as_bytes();
        let form = if form::is_declared(&self.headers) { &self.body[..] } else { &[] };
        let fields = form_urlencoded::parse(query).chain(form_urlencoded::parse(form));
        fields.filter(|(name, _)| may_be_secret(name))
    }
}

fn may_be_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let is_secret = |word: &str| {
        PROOFS.iter().any(|proof| word.starts_with(proof) || word.ends_with(proof))
            || word.parse().is_ok_and(|word| Identity::Header(word).is_credential())
    };
    // The clicks on one order can each have a new idempotency key.
    !name.contains("idempoten") && name.split(|it: char| !it.is_ascii_alphanumeric()).any(is_secret)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_that_an_api_may_check_counts() {
        let secrets = "Authorization Cookie X-Api-Key-2 X-Auth-User X-Session-Id X-CSRFToken X-CSRF \
            X-XSRF-TOKEN RequestVerificationToken X-WP-Nonce DPoP X-Hub-Signature-256 X-OTP \
            X-2FA-Approval X-Shopify-Hmac-Sha256 Paypal-Transmission-Sig Client-Cert X_Access_Token \
            csrfmiddlewaretoken authenticity_token _token g-recaptcha-response user[password]";
        let others = "Idempotency-Key X-Idempotency-Token idempotencyKey X-Request-Id traceparent \
            User-Agent Content-Length X-Forwarded-For X-Stainless-Retry-Count shipping amount";
        for (names, expected) in [(secrets, true), (others, false)] {
            for name in names.split_whitespace() {
                assert_eq!(may_be_secret(name), expected, "{name}");
            }
        }
    }
}
