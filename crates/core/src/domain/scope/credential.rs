//! Guesses from its name whether a header or a cookie is a secret of its sender.
//!
//! This decides on which routes fingerprints have `Authorization`. Receipts hash those, so the lists never change.

use super::Identity;

/// The last word of such a header ends with one of these.
const HEADER_ENDS: [&str; 16] = [
    "assertion",
    "auth",
    "authentication",
    "authorization",
    "cookie",
    "credential",
    "credentials",
    "jwt",
    "key",
    "passphrase",
    "password",
    "secret",
    "session",
    "sessionid",
    "signature",
    "token",
];

/// A header with one of these words proves nothing, like `X-Public-Key`.
const OTHER_WORDS: [&str; 5] = ["csrf", "idempotency", "public", "publishable", "xsrf"];

/// Parts of the names of such cookies. ASP.NET Core has `.AspNetCore.Cookies`.
const COOKIE_PARTS: [&str; 5] = ["auth", "cookies", "jwt", "sess", "token"];

impl Identity {
    /// Whether this is a header or a cookie whose name says that it is a credential. Claims and
    /// certificates are none, because the gateway has verified them.
    pub fn is_credential(&self) -> bool {
        match self {
            Self::Header(name) => is_credential_header(name.as_str()),
            Self::Cookie(cookie) => is_credential_cookie(&cookie.name().to_ascii_lowercase()),
            Self::Claim(_) | Self::Certificate(_) => false,
        }
    }
}

fn is_credential_header(name: &str) -> bool {
    HEADER_ENDS.iter().any(|end| name.ends_with(end))
        && !words(name).any(|word| OTHER_WORDS.contains(&word))
}

fn is_credential_cookie(name: &str) -> bool {
    let is_secret =
        COOKIE_PARTS.iter().any(|part| name.contains(part)) || words(name).any(|it| it == "sid");
    is_secret && !name.contains("csrf") && !name.contains("xsrf")
}

fn words(name: &str) -> impl Iterator<Item = &str> {
    name.split(|it: char| !it.is_ascii_alphanumeric())
}

#[cfg(test)]
mod tests {
    use super::{super::Cookie, *};

    #[test]
    fn a_credential_is_known_by_its_name() {
        let credentials = "X-Api-Key apikey X_API_KEY Ocp-Apim-Subscription-Key Authorization \
            X-Auth PRIVATE-TOKEN X-Client-Secret X-SessionId Cookie cookie:sessionid \
            cookie:PHPSESSID cookie:connect.sid cookie:.AspNetCore.Cookies cookie:access_token";
        let others = "X-Account-Id X-Api-Key-Id X-Auth-User X-Public-Key X-Publishable-Key \
            Idempotency-Key X-CSRF-Token X_XSRF_TOKEN cookie:csrftoken cookie:XSRF-TOKEN \
            cookie:user_id cookie:inside";
        for (names, expected) in [(credentials, true), (others, false)] {
            for name in names.split_whitespace() {
                let header = || Identity::Header(name.parse().unwrap());
                let identity = Cookie::parse(name).map_or_else(header, Identity::Cookie);
                assert_eq!(identity.is_credential(), expected, "{name}");
            }
        }
    }
}
