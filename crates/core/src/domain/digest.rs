//! Encodes everything that is hashed: a label with a version, then fields with their lengths.

use hmac::{Hmac, KeyInit, Mac};
use http::{HeaderMap, HeaderName};
use sha2::{Digest as _, Sha256};

use super::Secret;

/// Hashes fields with SHA-256, or with HMAC-SHA-256 if there is a secret. Allocates nothing.
///
/// The length of each field is hashed too, so different fields never give the same bytes.
#[derive(Clone)]
pub(super) enum Digest {
    Plain(Sha256),
    Keyed(Hmac<Sha256>),
}

// === impl Digest ===

impl Digest {
    /// `label` names what is hashed and the version of its encoding, so that two kinds of digests
    /// are never equal.
    pub(super) fn new(secret: Option<&Secret>, label: &str) -> Self {
        let mut digest = match secret {
            None => Self::Plain(Sha256::new()),
            Some(secret) => Self::Keyed(
                Hmac::new_from_slice(secret.expose()).expect("HMAC takes a secret of any length"),
            ),
        };
        digest.bytes(label.as_bytes());
        digest
    }

    /// A field of any length.
    pub(super) fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len());
        self.update(bytes);
    }

    /// A field of one byte, which says what follows.
    pub(super) fn tag(&mut self, tag: u8) {
        self.update(&[tag]);
    }

    /// The number of fields that follow.
    pub(super) fn number(&mut self, number: usize) {
        // Eight bytes on every machine, because all gateways of a ledger must agree.
        self.update(&(number as u64).to_be_bytes());
    }

    /// A field that may be absent. Absent and empty are different.
    pub(super) fn option(&mut self, bytes: Option<&[u8]>) {
        self.tag(u8::from(bytes.is_some()));
        if let Some(bytes) = bytes {
            self.bytes(bytes);
        }
    }

    /// All lines of a header, byte for byte and in order.
    pub(super) fn lines(&mut self, headers: &HeaderMap, name: &HeaderName) {
        let lines = headers.get_all(name);
        self.bytes(name.as_str().as_bytes());
        self.number(lines.iter().count());
        for line in &lines {
            self.bytes(line.as_bytes());
        }
    }

    pub(super) fn finish(self) -> [u8; 32] {
        match self {
            Self::Plain(sha) => sha.finalize().into(),
            Self::Keyed(hmac) => hmac.finalize().into_bytes().into(),
        }
    }

    fn update(&mut self, bytes: &[u8]) {
        match self {
            Self::Plain(sha) => sha.update(bytes),
            Self::Keyed(hmac) => Mac::update(hmac, bytes),
        }
    }
}
