//! Names callers for operators, without showing a credential.
//!
//! A name is a text, a digest, or both with a space between them: `shop-1`, `#3fa1-9c41d87be05a` or
//! `shop-1 #3fa1-9c41d87be05a`. The first four digits of a digest are its *maker*, which stands for the
//! secret and the parts of the scope. Stored references have these names, so their form never changes.

use std::borrow::Cow;

use super::{CallerRule, ClaimValues, Identity, Scope};
use crate::domain::{CertificateNames, References, Secret, digest::Digest};

/// Makes the names of the callers of one route.
#[derive(Debug)]
pub struct CallerNames {
    /// The parts of the scope that a name has as text.
    shown: Vec<Identity>,
    /// Whether the scope has other parts, too.
    has_hidden: bool,
    /// The scope of the requests that name no caller, if the route accepts them.
    anonymous: Option<Scope>,
    /// `None` without a secret, or if all clients are one caller.
    maker: Option<(Secret, [u8; MAKER_BYTES])>,
}

/// A name that [`CallerNames`] has made. Any other text counts as a name without a digest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CallerName<'a> {
    text: &'a str,
    /// The maker, and the digits of the caller.
    digest: Option<(&'a str, &'a str)>,
}

const MAKER_LABEL: &str = "oncegate caller maker 1";
const LABEL: &str = "oncegate caller 1";

const MAKER_BYTES: usize = 2;
const CALLER_BYTES: usize = 6;

/// With its `#` and its dash.
const DIGEST_LENGTH: usize = 2 + 2 * (MAKER_BYTES + CALLER_BYTES);

/// With this much of a scope, the label and the scope fit into one block of SHA-256.
const HASHED_SCOPE_BYTES: usize = 16;

/// Leaves room in a reference for a space and a digest.
const MAX_TEXT_BYTES: usize = References::MAX_LENGTH as usize - 1 - DIGEST_LENGTH;

// === impl CallerNames ===

impl CallerNames {
    /// `is_credential` says whether the claim with a name must be hidden like a header.
    pub fn new(
        rule: &CallerRule,
        secret: Option<&Secret>,
        is_credential: impl Fn(&str) -> bool,
    ) -> Self {
        let identities = || rule.parts().iter().map(|part| &part.identity);
        let is_shown = |identity: &&Identity| match identity {
            Identity::Claim(_) => !identity.claim().is_some_and(&is_credential),
            Identity::Certificate(_) => true,
            Identity::Header(_) | Identity::Cookie(_) => false,
        };
        let shown: Vec<_> = identities().filter(is_shown).cloned().collect();
        let maker = secret.filter(|_| !rule.parts().is_empty()).map(|secret| {
            let mut digest = Digest::new(Some(secret), MAKER_LABEL);
            digest.option(rule.verifier().map(str::as_bytes));
            for identity in identities() {
                digest.bytes(identity.as_str().as_bytes());
            }
            let [first, second, ..] = digest.finish();
            (secret.clone(), [first, second])
        });
        let anonymous = rule.anonymous.then(Scope::anonymous);
        Self { has_hidden: shown.len() < rule.parts().len(), shown, anonymous, maker }
    }

    /// The name of the caller that has this scope, this certificate and these claims.
    ///
    /// A long text is cut, and gets a digest so that two callers still differ. An anonymous request has no name.
    pub fn name(
        &self,
        scope: &Scope,
        certificate: Option<&CertificateNames>,
        claims: &ClaimValues,
    ) -> Option<String> {
        if self.anonymous == Some(*scope) {
            return None;
        }
        let mut name = self.text(certificate, claims);
        if CallerName::read(&name).digest.is_some() {
            name = format!("\"{name}\"");
        }
        let is_cut = name.len() > MAX_TEXT_BYTES;
        if is_cut {
            name.truncate(name.floor_char_boundary(MAX_TEXT_BYTES - '…'.len_utf8()));
            name.push('…');
        }
        let digest = (self.has_hidden || is_cut).then(|| self.digest(scope)).flatten();
        match digest {
            None => (!name.is_empty()).then_some(name),
            Some(digest) if name.is_empty() => Some(digest),
            Some(digest) => Some(format!("{name} {digest}")),
        }
    }

    /// The digest of the whole scope, which is safe to log. Nobody can test a guess against it without the secret.
    pub fn digest(&self, scope: &Scope) -> Option<String> {
        let (secret, maker) = self.maker.as_ref().filter(|_| self.anonymous != Some(*scope))?;
        let mut digest = Digest::new(Some(secret), LABEL);
        digest.bytes(&scope.as_bytes()[..HASHED_SCOPE_BYTES]);
        let mut text = String::with_capacity(DIGEST_LENGTH);
        for (sign, bytes) in [('#', &maker[..]), ('-', &digest.finish()[..CALLER_BYTES])] {
            text.push(sign);
            let halves = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
            text.extend(halves.filter_map(|half| char::from_digit(half.into(), 16)));
        }
        Some(text)
    }

    /// Several parts are joined like those of a key, and an absent one is empty.
    fn text(&self, certificate: Option<&CertificateNames>, claims: &ClaimValues) -> String {
        let value = |identity: &Identity| match identity {
            Identity::Claim(_) => claims.get(identity.claim()?).ok(),
            Identity::Certificate(kind) => certificate?.of(*kind).next(),
            Identity::Header(_) | Identity::Cookie(_) => None,
        };
        if let [only] = &self.shown[..] {
            return value(only).unwrap_or_default().to_owned();
        }
        if self.shown.iter().all(|identity| value(identity).is_none()) {
            return String::new();
        }
        let escaped = |identity| match value(identity) {
            Some(value) => Cow::Owned(value.replace('%', "%25").replace('/', "%2F")),
            None => Cow::Borrowed(""),
        };
        self.shown.iter().map(escaped).collect::<Vec<_>>().join("/")
    }
}

// === impl CallerName ===

impl<'a> CallerName<'a> {
    pub fn read(name: &'a str) -> Self {
        let (text, last) = name.rsplit_once(' ').unwrap_or(("", name));
        let has_bytes = |digits: &str, bytes: usize| {
            digits.len() == 2 * bytes
                && digits.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
        };
        match last.strip_prefix('#').and_then(|digits| digits.split_once('-')) {
            Some((maker, own)) if has_bytes(maker, MAKER_BYTES) && has_bytes(own, CALLER_BYTES) => {
                Self { text, digest: Some((maker, own)) }
            }
            Some(_) | None => Self { text: name, digest: None },
        }
    }

    /// Whether the names show two callers. An empty name can be anybody's, and so can the digest of another maker.
    pub fn differs_from(self, other: Self) -> bool {
        let has_texts = !self.text.is_empty() && !other.text.is_empty();
        let digests = self.digest.zip(other.digest);
        has_texts && self.text != other.text
            || digests.is_some_and(|(own, other)| own.0 == other.0 && own.1 != other.1)
    }

    /// Whether it has a text, and the maker of its digest. Unequal names of one form always differ.
    pub fn form(self) -> (bool, Option<&'a str>) {
        (!self.text.is_empty(), self.digest.map(|(maker, _)| maker))
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderMap;

    use super::*;
    use crate::domain::{Caller, CertificateName, Cookie, Presence, ScopePart};

    /// Each part of the scope is optional, and comes with its value. An empty value is absent.
    fn name(secret: Option<&str>, parts: &[(&str, &str)]) -> Option<String> {
        let (mut headers, mut claims) = (HeaderMap::new(), ClaimValues::default());
        let mut certificate = CertificateNames::default();
        let mut part = |&(part, value): &(&str, &str)| {
            let identity = if let Some(claim) = part.strip_prefix(ClaimValues::PREFIX) {
                claims.add(claim, Some(value));
                Identity::Claim(part.into())
            } else if let Some(kind) = CertificateName::parse(part) {
                certificate.add(kind, value);
                Identity::Certificate(kind)
            } else if let Some(cookie) = Cookie::parse(part) {
                headers.append("cookie", cookie.line(value).unwrap());
                Identity::Cookie(cookie)
            } else {
                let name: http::HeaderName = part.parse().unwrap();
                headers.append(&name, value.parse().unwrap());
                Identity::Header(name)
            };
            ScopePart { identity, presence: Presence::Optional }
        };
        let rule = CallerRule::new(parts.iter().map(&mut part).collect(), true);
        let caller = Caller { headers: &headers, certificate: Some(&certificate) };
        let scope = rule.identify(caller, &claims).unwrap();
        let secret = secret.map(|secret| Secret::new(secret.as_bytes()));
        let names = CallerNames::new(&rule, secret.as_ref(), |claim| claim == "token");
        names.name(&scope, Some(&certificate), &claims)
    }

    fn differ(one: Option<&str>, other: Option<&str>) -> bool {
        let [one, other] = [one, other].map(|name| CallerName::read(name.unwrap_or_default()));
        assert_eq!(one.differs_from(other), other.differs_from(one));
        one.differs_from(other)
    }

    #[test]
    fn the_digest_of_a_caller_is_the_same_in_every_release() {
        // Computed independently of this code, from the encoding.
        assert_eq!(name(Some("secret"), &[("x-api-key", "shop-1")]).unwrap(), "#c504-c828ef6822f1");
    }

    #[test]
    fn claims_and_certificates_are_text_and_need_no_secret() {
        for (parts, wanted) in [
            (&[("claim:sub", "auth0|a/b")][..], "auth0|a/b"),
            (&[("certificate:uri", "spiffe://shop/1")], "spiffe://shop/1"),
            (&[("claim:org", "a/b"), ("claim:sub", "c")], "a%2Fb/c"),
            (&[("claim:org", "a"), ("claim:sub", "")], "a/"),
            (&[("claim:org", ""), ("claim:sub", "a")], "/a"),
            (&[("claim:sub", "#3fa1-9c41d87be05a")], "\"#3fa1-9c41d87be05a\""),
            (&[("claim:sub", "a #3fa1-9c41d87be05a")], "\"a #3fa1-9c41d87be05a\""),
        ] {
            for secret in [None, Some("secret")] {
                assert_eq!(name(secret, parts).unwrap(), wanted);
            }
            assert_eq!(CallerName::read(wanted).digest, None);
        }
    }

    #[test]
    fn a_credential_gives_a_digest_with_a_secret_and_nothing_without() {
        for part in ["x-api-key", "cookie:session", "claim:token"] {
            let digest = name(Some("secret"), &[(part, "sk_1")]).unwrap();
            assert_eq!((digest.len(), CallerName::read(&digest).text), (DIGEST_LENGTH, ""));
            assert_eq!(name(None, &[(part, "sk_1")]), None);

            let both = [("claim:sub", "shop"), (part, "sk_1")];
            assert_eq!(CallerName::read(&name(Some("secret"), &both).unwrap()).text, "shop");
            assert_eq!(name(None, &both).unwrap(), "shop");
        }
        assert_eq!(name(Some("secret"), &[]), None);
        assert_eq!(name(Some("secret"), &[("x-api-key", "")]), None);
    }

    #[test]
    fn only_digests_of_one_secret_and_one_scope_show_two_callers() {
        let first = name(Some("old"), &[("x-api-key", "a")]);
        for (secret, parts, differs) in [
            (Some("old"), &[("x-api-key", "a")][..], false),
            (Some("old"), &[("x-api-key", "b")], true),
            (Some("new"), &[("x-api-key", "b")], false),
            (None, &[("x-api-key", "b")], false),
            (Some("old"), &[("x-api-key", "a"), ("x-account", "1")], false),
            (Some("old"), &[("claim:sub", "b")], false),
        ] {
            let other = name(secret, parts);
            assert_eq!(differ(first.as_deref(), other.as_deref()), differs, "{other:?}");
        }
    }

    #[test]
    fn a_long_claim_fits_into_a_reference_and_still_tells_callers_apart() {
        let names = ["a", "b"]
            .map(|end| name(Some("secret"), &[("claim:sub", &("é".repeat(5000) + end))]).unwrap());
        assert!(names.iter().all(|name| name.len() <= References::MAX_LENGTH.into()));
        assert!(names[0].starts_with("éé") && differ(Some(&names[0]), Some(&names[1])));
    }
}
