//! Encodes everything that is hashed: a label with a version, then fields with their lengths.

use http::{HeaderMap, HeaderName};

use super::{Secret, hasher::Hasher};

/// Hashes fields with SHA-256, or with HMAC-SHA-256 if there is a secret.
///
/// The length of each field is hashed too, so different fields never give the same bytes.
#[derive(Clone)]
pub(super) struct Digest {
    hasher: Hasher,
    /// Most fields are a few bytes, and each call of the hasher costs more than copying them.
    pending: [u8; PENDING],
    length: usize,
}

const PENDING: usize = 192;

// === impl Digest ===

impl Digest {
    /// `label` names what is hashed and the version of its encoding, so that two kinds of digests
    /// are never equal.
    #[inline]
    pub(super) fn new(secret: Option<&Secret>, label: &str) -> Self {
        let hasher = match secret {
            None => Hasher::plain(),
            Some(secret) => secret.hasher(),
        };
        let mut digest = Self { hasher, pending: [0; PENDING], length: 0 };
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

    /// The hash of all fields.
    #[inline]
    pub(super) fn finish(mut self) -> [u8; 32] {
        self.flush();
        self.hasher.finish()
    }

    /// The hash of all fields so far. More can follow, so this copies the hasher.
    pub(super) fn so_far(&mut self) -> [u8; 32] {
        self.flush();
        self.hasher.clone().finish()
    }

    #[inline]
    fn update(&mut self, bytes: &[u8]) {
        if let Some(room) = self.pending.get_mut(self.length..self.length + bytes.len()) {
            room.copy_from_slice(bytes);
            self.length += bytes.len();
        } else {
            self.flush();
            self.hasher.update(bytes);
        }
    }

    fn flush(&mut self) {
        self.hasher.update(&self.pending[..std::mem::take(&mut self.length)]);
    }
}

/// Feeds a digest to the hasher of a table as two numbers, which is much quicker than as 32 bytes.
pub(super) fn hash(digest: &[u8; 32], state: &mut impl std::hash::Hasher) {
    for half in digest.as_chunks().0 {
        state.write_u128(u128::from_ne_bytes(*half));
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};
    use sha2::{Digest as _, Sha256};

    use super::*;

    proptest! {
        #[test]
        fn fields_of_any_length_are_hashed_in_their_order(fields in vec(vec(any::<u8>(), 0..300), 0..8)) {
            let (mut digest, mut all) = (Digest::new(None, ""), vec![0; 8]);
            for field in fields {
                digest.bytes(&field);
                all.extend((field.len() as u64).to_be_bytes().iter().chain(&field));
                if field.len() % 3 == 0 {
                    digest.so_far();
                }
            }
            prop_assert_eq!(digest.finish(), <[u8; 32]>::from(Sha256::digest(all)));
        }
    }
}
