//! Encrypted responses are read as they were written, and only with their secret and in their place.

use std::sync::Arc;

use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use http::StatusCode;
use oncegate_core::domain::{FencingToken, KeyId, Record, StoredBody, StoredResponse};
use proptest::{prelude::*, test_runner::RngSeed};

use super::{KEY, compact, readable, record};
use crate::codec::{AnswerSecrets, DecodeError, Stored};

const OLD: Option<[u8; 32]> = Some([7; 32]);
const NEW: Option<[u8; 32]> = Some([8; 32]);

/// Made from this description, with another implementation of the ciphers.
///
/// A response is encrypted before a ledger gets it, which adds 16 to the record's version.
///
/// - The cipher is AES-256-GCM. Each response has a key of its own: HKDF-SHA-256 of the secret, with 32 random
///   bytes of salt and the label `oncegate stored answer 1`.
/// - Head and body are encrypted separately, so a ledger can drop the body or store it apart. The nonce is twelve
///   bytes 1 for the head, and twelve bytes 2 for the body.
/// - The associated data is the key id, the fencing token and the status. Numbers are big-endian.
/// - The record names the secret by the first 8 bytes of its HMAC-SHA-256 of `oncegate answer secret name 1`.
pub(super) const VALUE: &str = "\
    EQYQAwMDAwMDAwMDAwMDAwMDAwEFAQAAAQQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEAXIBZwFpChTJ\
    AQABFLSu10iSR7MCqWOAGX0zlVV5c/1JQMA/O5Ktns05CQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQlg\
    u4N/yChLGbPnEz4ToAV+2aB/fRaYiw4A";

fn completed(stored: Stored) -> Record {
    let Stored::Completed(record) = stored else { panic!("not a record") };
    record
}

fn open(secrets: &[Option<[u8; 32]>], value: &[u8]) -> Result<StoredResponse, DecodeError> {
    let Stored::Completed(record) = Stored::decode(&Bytes::copy_from_slice(value))? else {
        return Err(DecodeError::Empty);
    };
    Ok(AnswerSecrets::new(secrets).open(&KEY, Arc::new(record))?.response.clone())
}

#[test]
fn a_response_of_the_first_format_stays_readable() {
    let value = BASE64_STANDARD.decode(VALUE).unwrap();
    let response = open(&[NEW, OLD], &value).unwrap();
    assert_eq!((response.status.as_u16(), response.headers["x-a"].as_bytes()), (201, &b"b"[..]));
    assert_eq!(response.body, StoredBody::Kept("paid".into()));
    assert_eq!(compact(&Stored::decode(&value.clone().into()).unwrap()), value);
}

#[test]
fn no_changed_bit_gives_another_response() {
    let value = BASE64_STANDARD.decode(VALUE).unwrap();
    let original = open(&[OLD], &value).unwrap();
    for bit in 0..8 * value.len() {
        let mut changed = value.clone();
        changed[bit / 8] ^= 1 << (bit % 8);
        assert!(open(&[OLD], &changed).ok().is_none_or(|it| it == original), "{bit}");
    }
}

#[test]
fn a_response_fits_no_other_key_attempt_or_status() {
    let value = BASE64_STANDARD.decode(VALUE).unwrap();
    let record = completed(Stored::decode(&value.into()).unwrap());
    let response = StoredResponse { status: StatusCode::OK, ..record.response.clone() };
    for (key, record) in [
        (KeyId::from_bytes([2; 32]), record.clone()),
        (KEY, Record { token: FencingToken::new(6), ..record.clone() }),
        (KEY, Record { response, ..record }),
    ] {
        let opened = AnswerSecrets::new(&[OLD]).open(&key, Arc::new(record));
        assert!(matches!(opened, Err(DecodeError::Corrupt(_))), "{opened:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn the_first_secret_encrypts_and_all_decrypt(stored in record()) {
        let mut record = completed(stored);
        prop_assume!(!matches!(record.response.body, StoredBody::Apart(_)));
        let (clear, token) = (record.response.clone(), record.token);
        prop_assert_eq!(AnswerSecrets::new(&[None, OLD]).seal(&KEY, token, &clear), None);
        let secrets = AnswerSecrets::new(&[OLD, NEW]);
        record.response = secrets.seal(&KEY, token, &clear).unwrap();
        prop_assert_ne!(&record.response, &secrets.seal(&KEY, token, &clear).unwrap());
        prop_assert_eq!(record.response.body_length(), clear.body_length());

        let stored = Stored::Completed(record.clone());
        for value in [compact(&stored), readable(&stored)] {
            // No release before encryption reads such a version.
            prop_assert!(value[0] > 16);
            prop_assert_eq!(open(&[None, NEW, OLD], &value), Ok(clear.clone()));
            prop_assert_eq!(open(&[NEW], &value), Err(DecodeError::NoSecret));
        }

        // A ledger without the secret can drop the body.
        record.response = record.response.into_tombstone();
        let tombstone = open(&[OLD], &compact(&Stored::Completed(record)));
        prop_assert_eq!(tombstone, Ok(StoredResponse { body: StoredBody::Dropped, ..clear }));
    }
}
