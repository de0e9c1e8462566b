//! The id under which a key is stored.

use std::{
    fmt,
    hash::{Hash, Hasher},
    str::FromStr,
};

use super::{
    IdempotencyKey, Scope, Secret,
    digest::{self, Digest},
};

/// SHA-256 (HMAC-SHA-256 under a secret) over length-prefixed namespace, scope values and key.
///
/// The hash keeps the keys of different callers apart, and what callers send out of paths and logs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyId([u8; 32]);

const HEX: &[u8; 16] = b"0123456789abcdef";

/// The shortest beginning of an id that can name a key.
const MIN_DIGITS: usize = 4;

// === impl KeyId ===

impl KeyId {
    const LABEL: &str = "oncegate key 1";

    /// How many redirects a client can follow with one key.
    pub const MAX_HOPS: usize = 5;

    /// Returns the same id on every gateway with the same secret.
    pub fn new(
        secret: Option<&Secret>,
        namespace: &str,
        scope: &Scope,
        key: &IdempotencyKey,
    ) -> Self {
        let mut digest = Digest::new(secret, Self::LABEL);
        digest.bytes(namespace.as_bytes());
        digest.bytes(scope.as_bytes());
        digest.bytes(key.as_str().as_bytes());
        Self(digest.finish())
    }

    /// The ids of the requests that follow this key's redirects, in order.
    pub fn hops(self) -> impl Iterator<Item = Self> {
        (1..=Self::MAX_HOPS).map(move |hop| {
            let mut digest = Digest::new(None, "oncegate hop 1");
            digest.bytes(&self.0);
            digest.number(hop);
            Self(digest.finish())
        })
    }

    /// Whether `other` is this key or one of its hops.
    pub fn leads_to(self, other: Self) -> bool {
        self == other || self.hops().any(|hop| hop == other)
    }

    /// The id of no key. Gateways with the same secret have the same one.
    pub fn sample(secret: Option<&Secret>) -> Self {
        Self(Digest::new(secret, Self::LABEL).finish())
    }

    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// The lowest and the highest id that begin with these hex digits.
    pub fn range(digits: &str) -> Result<(Self, Self), NotKeyId> {
        if digits.len() < MIN_DIGITS {
            return Err(NotKeyId);
        }
        Ok((format!("{digits:0<64}").parse()?, format!("{digits:f<64}").parse()?))
    }

    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl Hash for KeyId {
    fn hash<H: Hasher>(&self, state: &mut H) {
        digest::hash(&self.0, state);
    }
}

impl fmt::Display for KeyId {
    /// 64 lower-case hex digits.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut digits = [0; 64];
        for (pair, byte) in digits.as_chunks_mut::<2>().0.iter_mut().zip(self.0) {
            pair[0] = HEX[usize::from(byte >> 4)];
            pair[1] = HEX[usize::from(byte & 15)];
        }
        f.write_str(str::from_utf8(&digits).expect("hex digits are ASCII"))
    }
}

/// The text is not a key id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a key id is 64 hex digits, or at least the first 4 of them")]
pub struct NotKeyId;

impl FromStr for KeyId {
    type Err = NotKeyId;

    /// Parses what `Display` writes. Upper case is accepted too.
    fn from_str(text: &str) -> Result<Self, NotKeyId> {
        let digits: &[u8; 64] = text.as_bytes().try_into().map_err(|_| NotKeyId)?;
        let mut bytes = [0; 32];
        for (byte, pair) in bytes.iter_mut().zip(digits.as_chunks::<2>().0) {
            let digit = |at: usize| char::from(pair[at]).to_digit(16).ok_or(NotKeyId);
            *byte = u8::try_from(digit(0)? << 4 | digit(1)?).map_err(|_| NotKeyId)?;
        }
        Ok(Self(bytes))
    }
}

impl fmt::Debug for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyId({self})")
    }
}

#[cfg(test)]
mod tests {
    use http::{HeaderMap, HeaderName, HeaderValue};
    use proptest::prelude::*;

    use super::*;
    use crate::domain::{AcceptedKeys, CallerRule, KeyFormat};

    const NAME: HeaderName = HeaderName::from_static("n");

    fn id(secret: Option<&[u8]>, namespace: &str, scope: &str, key: &str) -> KeyId {
        let secret = secret.map(Secret::new);
        let rule = CallerRule::of_headers([NAME]);
        let one =
            |value: &str| HeaderMap::from_iter([(NAME, value.parse::<HeaderValue>().unwrap())]);
        let scope = rule.scope_of(&one(scope)).unwrap();
        let rules = AcceptedKeys { max_length: 255, format: KeyFormat::Any };
        let key = IdempotencyKey::read(&one(key), &NAME, rules).unwrap().unwrap();
        KeyId::new(secret.as_ref(), namespace, &scope, &key)
    }

    proptest! {
        #[test]
        fn no_two_namespaces_scopes_and_keys_share_an_id(
            a in ("[ab]{0,3}", "[ab]{1,3}", "[ab]{1,3}"),
            b in ("[ab]{0,3}", "[ab]{1,3}", "[ab]{1,3}"),
        ) {
            let equal = id(None, &a.0, &a.1, &a.2) == id(None, &b.0, &b.1, &b.2);
            prop_assert_eq!(equal, a == b);
        }
    }

    #[test]
    fn the_secret_is_part_of_the_id() {
        let ids = [None, Some(&b""[..]), Some(b"a"), Some(b"b")].map(|s| id(s, "n", "s", "k"));
        assert!((1..4).all(|at| !ids[..at].contains(&ids[at])));
    }

    #[test]
    fn the_id_of_a_key_is_the_same_in_every_release() {
        // Computed independently of this code, from the documented encoding.
        let golden = "1a73d42dead056a4393e7fda801a6bacd919cdf3f9b3ff54f8a0601c212464c5";
        assert_eq!(id(None, "charges", "alice", "order-1").to_string(), golden);
        let hop = "274ce352c08d95e56e3e1c312bc113ae22d606236822057bd4a654a35e2ec59c";
        assert_eq!(golden.parse::<KeyId>().unwrap().hops().next().unwrap().to_string(), hop);
    }

    #[test]
    fn the_first_digits_name_a_range_of_ids() {
        let (first, last) = KeyId::range("0a1b2").unwrap();
        assert_eq!(first.to_string(), format!("0a1b2{}", "0".repeat(59)));
        assert_eq!(last.to_string(), format!("0a1b2{}", "f".repeat(59)));
        assert_eq!(KeyId::range(&"0a".repeat(32)).unwrap().0.to_string(), "0a".repeat(32));
        for text in ["", "0a1", "nonsense", "0a1b/", &"0a".repeat(33)] {
            assert_eq!(KeyId::range(text), Err(NotKeyId), "{text}");
        }
    }

    #[test]
    fn an_id_is_shown_as_64_hex_digits() {
        assert_eq!(KeyId::from_bytes([0x0a; 32]).to_string(), "0a".repeat(32));
        assert_eq!("0A".repeat(32).parse(), Ok(KeyId::from_bytes([0x0a; 32])));
        for text in ["", "0a", &"0g".repeat(32), &"é".repeat(32), &"0a".repeat(33)] {
            assert_eq!(text.parse::<KeyId>(), Err(NotKeyId), "{text}");
        }
        assert_eq!(
            format!("{:?}", KeyId::from_bytes([0xf0; 32])),
            format!("KeyId({})", "f0".repeat(32))
        );
    }
}
