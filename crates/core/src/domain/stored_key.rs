//! Stores a client's key, encrypted if there is a secret.

use std::fmt;

use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    hkdf::{HKDF_SHA256, Salt},
};
use uuid::Uuid;

use super::{KeyId, Secret};

/// The value of the key's header, byte for byte as the upstream got it. So it includes quotes. A key from
/// the body is written like a header.
#[derive(Clone, PartialEq, Eq)]
pub enum StoredKey {
    Plain(Box<[u8]>),
    /// Encrypted, because there is a secret. `salt` belongs to this attempt alone.
    Sealed {
        salt: [u8; 16],
        bytes: Box<[u8]>,
    },
}

// === impl StoredKey ===

impl StoredKey {
    /// The purpose of the derived key, and the version of the encryption.
    const LABEL: &[u8] = b"oncegate stored key 1";

    /// Encrypts `value` if there is a secret. Only the key `id` can have the result.
    ///
    /// # Panics
    ///
    /// Never: the value of a header is far shorter than the cipher's limit.
    pub fn new(value: &[u8], id: &KeyId, secret: Option<&Secret>) -> Self {
        let Some(secret) = secret else { return Self::Plain(value.into()) };
        let salt = Uuid::new_v4().into_bytes();
        let mut bytes = Vec::with_capacity(value.len() + AES_256_GCM.tag_len());
        bytes.extend_from_slice(value);
        Self::cipher(secret, salt)
            .seal_in_place_append_tag(Self::nonce(), Aad::from(id.as_bytes()), &mut bytes)
            .expect("the value is short");
        Self::Sealed { salt, bytes: bytes.into() }
    }

    /// The header's value. `None` with another secret than the one that encrypted it.
    pub fn open(&self, id: &KeyId, secret: Option<&Secret>) -> Option<Vec<u8>> {
        let (salt, bytes) = match self {
            Self::Plain(value) => return Some(value.to_vec()),
            Self::Sealed { salt, bytes } => (*salt, bytes),
        };
        let mut bytes = bytes.to_vec();
        let cipher = Self::cipher(secret?, salt);
        let value = cipher.open_in_place(Self::nonce(), Aad::from(id.as_bytes()), &mut bytes);
        let length = value.ok()?.len();
        bytes.truncate(length);
        Some(bytes)
    }

    fn cipher(secret: &Secret, salt: [u8; 16]) -> LessSafeKey {
        let derived = Salt::new(HKDF_SHA256, &salt).extract(secret.expose());
        let info = [Self::LABEL];
        let key = derived.expand(&info, &AES_256_GCM).expect("one key is shorter than the limit");
        LessSafeKey::new(UnboundKey::from(key))
    }

    /// Each derived key encrypts one value, so the nonce can always be the same.
    fn nonce() -> Nonce {
        Nonce::assume_unique_for_key([0; NONCE_LEN])
    }
}

impl fmt::Debug for StoredKey {
    /// Keys can carry order numbers.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StoredKey(<hidden>)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: KeyId = KeyId::from_bytes([1; 32]);

    #[test]
    fn a_stored_key_is_read_with_the_same_secret_under_the_same_id_only() {
        let (secret, other) = (Secret::new(*b"secret"), Secret::new(*b"other"));
        let sealed = StoredKey::new(b"\"order-1\"", &ID, Some(&secret));
        assert_eq!(sealed.open(&ID, Some(&secret)).unwrap(), b"\"order-1\"");
        assert_eq!(sealed.open(&ID, Some(&other)), None);
        assert_eq!(sealed.open(&ID, None), None);
        assert_eq!(sealed.open(&KeyId::from_bytes([2; 32]), Some(&secret)), None);

        let plain = StoredKey::new(b"order-1", &ID, None);
        assert_eq!(plain.open(&ID, Some(&secret)).unwrap(), b"order-1");
    }

    #[test]
    fn an_encrypted_key_shows_nothing_and_never_looks_the_same_twice() {
        let secret = Secret::new(*b"secret");
        let seal = || match StoredKey::new(b"order-1", &ID, Some(&secret)) {
            StoredKey::Sealed { bytes, .. } => bytes,
            StoredKey::Plain(_) => panic!("not encrypted"),
        };
        let (first, second) = (seal(), seal());
        assert_ne!(first, second);
        assert!(!first.windows(5).any(|part| part == b"order"));
        let shown = format!("{:?}", StoredKey::new(b"order-1", &ID, None));
        assert!(!shown.contains("order"), "{shown}");
    }
}
