//! Encrypts and decrypts responses. All of this is a stored format, which `tests/sealed.rs` describes.
//!
//! A sealed response is a [`StoredResponse`] too, so ledgers store, sweep and move it without a secret.
//! Its status is readable, the note [`Sealed`](NoteKind::Sealed) holds its encrypted head, and its
//! body is encrypted by itself. So a ledger can drop the body, or store it apart.

use std::{fmt, sync::Arc};

use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    hkdf::{HKDF_SHA256, Salt},
    hmac, rand,
};
use http::StatusCode;
use oncegate_core::domain::{FencingToken, KeyId, NoteKind, Record, StoredBody, StoredResponse};
use serde::{Deserialize, Serialize};

use super::{
    DecodeError, USUAL_SIZE,
    head::{self, Lines},
    raw::Raw,
};

/// The setting `answer_secrets`. By default, it encrypts nothing and decrypts nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AnswerSecrets {
    /// Whether the first secret encrypts.
    is_sealing: bool,
    secrets: Arc<[AnswerSecret]>,
}

/// Stored with each response, to find its secret.
pub(crate) type SecretName = [u8; NAME_LENGTH];

#[derive(Clone, PartialEq, Eq)]
struct AnswerSecret {
    name: SecretName,
    bytes: [u8; AnswerSecrets::LENGTH],
}

/// What is encrypted besides the body.
#[derive(Serialize, Deserialize)]
struct PlainHead<'a> {
    #[serde(borrow)]
    reason: Option<Raw<'a>>,
    #[serde(borrow)]
    headers: Lines<'a>,
}

/// Encrypts the parts of one response, and no other.
struct Cipher {
    key: LessSafeKey,
    /// The key id, the fencing token and the status. The attempt's id would not do: it changes when an
    /// attempt takes its lock again.
    context: Vec<u8>,
}

#[derive(Clone, Copy)]
enum Part {
    Head = 1,
    Body = 2,
}

/// The purpose of the derived key, and the version of the encryption.
const LABEL: &[u8] = b"oncegate stored answer 1";
const NAME_LABEL: &[u8] = b"oncegate answer secret name 1";

const NAME_LENGTH: usize = 8;
const SALT_LENGTH: usize = 32;

const CHANGED: DecodeError = DecodeError::Corrupt("its encrypted response was changed");

/// The name of the secret, the salt and the encrypted head. `None` unless `response` is sealed.
pub(super) fn envelope(response: &StoredResponse) -> Option<&[u8]> {
    response.notes.get(NoteKind::Sealed)?.content.as_deref()
}

/// `None` unless `response` is sealed.
pub(crate) fn secret_name(response: &StoredResponse) -> Option<SecretName> {
    envelope(response)?.first_chunk().copied()
}

// === impl AnswerSecrets ===

impl AnswerSecrets {
    /// The bytes of a secret.
    pub const LENGTH: usize = 32;

    /// `None` stands for clear text.
    pub fn new(list: &[Option<[u8; Self::LENGTH]>]) -> Self {
        let secrets = list.iter().flatten().map(|bytes| {
            let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, bytes), NAME_LABEL);
            let name = *tag.as_ref().first_chunk().expect("a tag is longer than a name");
            AnswerSecret { name, bytes: *bytes }
        });
        Self { is_sealing: list.first().is_some_and(Option::is_some), secrets: secrets.collect() }
    }

    pub fn is_sealing(&self) -> bool {
        self.is_sealing
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = SecretName> {
        self.secrets.iter().map(|secret| secret.name)
    }

    /// Whether these decrypt all that `other` does.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        other.secrets.iter().all(|secret| self.secrets.contains(secret))
    }

    /// Whether these decrypt what `other` encrypts.
    pub(crate) fn follows(&self, other: &Self) -> bool {
        other.encrypting().is_none_or(|secret| self.secrets.contains(secret))
    }

    fn encrypting(&self) -> Option<&AnswerSecret> {
        self.secrets.first().filter(|_| self.is_sealing)
    }

    /// Encrypts the response of the attempt with this `token`. `None` if it is stored in clear text.
    pub(crate) fn seal(
        &self,
        key: &KeyId,
        token: FencingToken,
        response: &StoredResponse,
    ) -> Option<StoredResponse> {
        let secret = self.encrypting()?;
        let mut salt = [0; SALT_LENGTH];
        rand::fill(&mut salt).expect("the library ends the process if it has no randomness");
        let cipher = Cipher::new(secret, &salt, (key, token, response.status));

        let mut envelope = Vec::with_capacity(USUAL_SIZE);
        envelope.extend_from_slice(&secret.name);
        envelope.extend_from_slice(&salt);
        let head = PlainHead { reason: head::reason(response), headers: head::lines(response) };
        postcard::to_extend(&head, &mut envelope).expect("a vector grows as needed");
        cipher.seal(Part::Head, &mut envelope, NAME_LENGTH + SALT_LENGTH);
        let mut sealed = response.bare();
        sealed.note(NoteKind::Sealed, envelope);
        sealed.body = match &response.body {
            StoredBody::Kept(body) => {
                let mut bytes = Vec::with_capacity(body.len() + StoredResponse::SEAL_LENGTH);
                bytes.extend_from_slice(body);
                cipher.seal(Part::Body, &mut bytes, 0);
                StoredBody::Kept(bytes.into())
            }
            StoredBody::Dropped | StoredBody::Apart(_) => StoredBody::Dropped,
        };
        Some(sealed)
    }

    /// Decrypts the response of a record, if it is sealed.
    pub fn open(&self, key: &KeyId, record: Arc<Record>) -> Result<Arc<Record>, DecodeError> {
        let sealed = &record.response;
        if !sealed.is_sealed() {
            return Ok(record);
        }
        let mut envelope = envelope(sealed).ok_or(CHANGED)?.to_vec();
        let (name, rest) = envelope.split_first_chunk_mut::<NAME_LENGTH>().ok_or(CHANGED)?;
        let (salt, head) = rest.split_first_chunk_mut::<SALT_LENGTH>().ok_or(CHANGED)?;
        let secret = self.secrets.iter().find(|secret| secret.name == *name);
        let secret = secret.ok_or(DecodeError::NoSecret)?;
        let cipher = Cipher::new(secret, salt, (key, record.token, sealed.status));

        let PlainHead { reason, headers } =
            postcard::from_bytes(cipher.open(Part::Head, head)?).map_err(|_malformed| CHANGED)?;
        let body = match &sealed.body {
            StoredBody::Kept(body) => {
                let mut bytes = body.to_vec();
                let length = cipher.open(Part::Body, &mut bytes)?.len();
                bytes.truncate(length);
                StoredBody::Kept(bytes.into())
            }
            StoredBody::Dropped | StoredBody::Apart(_) => sealed.body.clone(),
        };
        let reason = reason.as_ref().map(head::phrase).transpose()?;
        let (headers, notes) = head::read(headers)?;
        let response = StoredResponse { status: sealed.status, reason, headers, body, notes };
        Ok(Arc::new(Record { response, ..Arc::unwrap_or_clone(record) }))
    }
}

impl fmt::Debug for AnswerSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AnswerSecret(<hidden>)")
    }
}

// === impl Cipher ===

impl Cipher {
    fn new(
        secret: &AnswerSecret,
        salt: &[u8; SALT_LENGTH],
        (key, token, status): (&KeyId, FencingToken, StatusCode),
    ) -> Self {
        let derived = Salt::new(HKDF_SHA256, salt).extract(&secret.bytes);
        let derived = derived.expand(&[LABEL], &AES_256_GCM).expect("one key is within the limit");
        let (token, status) = (token.get().to_be_bytes(), status.as_u16().to_be_bytes());
        Self {
            key: LessSafeKey::new(UnboundKey::from(derived)),
            context: [&key.as_bytes()[..], &token, &status].concat(),
        }
    }

    /// Encrypts `bytes` from `start` on, and appends the tag.
    fn seal(&self, part: Part, bytes: &mut Vec<u8>, start: usize) {
        let context = Aad::from(&self.context);
        let tag = self.key.seal_in_place_separate_tag(part.nonce(), context, &mut bytes[start..]);
        bytes.extend_from_slice(tag.expect("a response is within the cipher's limit").as_ref());
    }

    fn open<'a>(&self, part: Part, bytes: &'a mut [u8]) -> Result<&'a mut [u8], DecodeError> {
        let opened = self.key.open_in_place(part.nonce(), Aad::from(&self.context), bytes);
        opened.map_err(|_unspecified| CHANGED)
    }
}

// === impl Part ===

impl Part {
    /// A derived key encrypts each part once. With another nonce, one part can't pass for the other.
    fn nonce(self) -> Nonce {
        Nonce::assume_unique_for_key([self as u8; NONCE_LEN])
    }
}
