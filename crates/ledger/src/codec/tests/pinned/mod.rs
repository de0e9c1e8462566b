//! The codec writes the same bytes as that of 0.11.0.
//!
//! Each digest here comes from that release's codec. Never change one, or what goes into it. If a type
//! changes, port [`constructors`]. A new kind of value gets a test and a digest of its own.

mod constructors;
mod foreign;
mod generated;
mod random;
mod recorded;

use bytes::Bytes;
use sha2::{Digest, Sha256};

use self::random::Random;
use super::{KEY, compact, readable};
use crate::codec::{Codec, Stored};

/// How many values each test generates.
const CASES: usize = 1000;

/// The digest of many values, each in all its encodings.
#[derive(Default)]
struct Written(Sha256);

impl Written {
    fn add(&mut self, stored: &Stored) {
        let mut encodings = vec![compact(stored), readable(stored)];
        if let Stored::Completed(record) = stored {
            encodings.push(Codec::default().encode_confirmed(&KEY, record));
        }
        for bytes in encodings {
            self.0.update((bytes.len() as u64).to_be_bytes());
            self.0.update(bytes);
        }
    }

    fn digest(self) -> String {
        format!("{:032x}", u128::from_be_bytes(*self.0.finalize().first_chunk().unwrap()))
    }
}

fn decode(bytes: &[u8]) -> Stored {
    Stored::decode(&Bytes::copy_from_slice(bytes)).unwrap()
}

/// Also checks that each value keeps its bytes when it is read and written again.
fn digest_of(generate: impl Fn(&mut Random) -> Stored) -> String {
    let (mut random, mut written) = (Random::default(), Written::default());
    for case in 0..CASES {
        let stored = generate(&mut random);
        written.add(&stored);
        for encode in [compact, readable] {
            let first = Bytes::from(encode(&stored));
            assert_eq!(Bytes::from(encode(&decode(&first))), first, "case {case}");
        }
    }
    written.digest()
}

#[test]
fn the_values_of_recorded_ledgers_are_written_as_before() {
    let pinned = [
        ("fa8de1b", 96, "0f22c5d97da08b1881511d518f2c592c"),
        ("8764fb8", 224, "349e11a6d147f6b4cacc61c16be68e18"),
        ("e9ff9d30", 451, "4a72f65abe824f783db38b82030ee9d3"),
        ("0.2.0", 473, "036ff12c9ced7e05529db11e36d97cdb"),
        ("0.3.0", 536, "aaa8cbf5bb90f17c04632475ff14100f"),
        ("0.4.0", 302, "57ea003118aec548a32c934fda58a722"),
        ("0.5.0", 42, "da9c438b47a1828b2f736c99cce209b1"),
        ("0.6.0", 12, "25b3670e5d46d8f21f432c873b93db58"),
        ("0.7.0", 11, "b4b7e6166c5e91652296725d73ce6804"),
    ];
    let found = pinned.map(|(release, ..)| {
        let (values, mut written) = (recorded::of_release(release), Written::default());
        for value in &values {
            written.add(&decode(value));
        }
        (release, values.len(), written.digest())
    });
    assert_eq!(found, pinned.map(|(release, count, digest)| (release, count, digest.to_owned())));
}

#[test]
fn the_vectors_of_the_codec_are_written_as_before() {
    let mut written = Written::default();
    for value in recorded::vectors() {
        written.add(&decode(&value));
    }
    assert_eq!(written.digest(), "f2cd2a99b863a4474571d5b2283eb2da");
}

#[test]
fn intents_are_written_as_before() {
    assert_eq!(digest_of(generated::open_key), "89a680bf59d694a9e356f475653689bb");
}

#[test]
fn records_are_written_as_before() {
    assert_eq!(digest_of(generated::completed_key), "4d50c3cebbc6918ebece7300ce14941a");
}

#[test]
fn tombstones_erased_responses_and_copies_for_aliases_are_written_as_before() {
    assert_eq!(digest_of(generated::changed_record), "6fef4e3b50348964142a573d2deedb08");
}

#[test]
fn an_annex_that_is_damaged_or_from_a_newer_release_keeps_its_bytes() {
    let digest = digest_of(|random| {
        let bytes = Bytes::from(foreign::intent(random));
        let stored = decode(&bytes);
        assert_eq!(Bytes::from(compact(&stored)), bytes);
        stored
    });
    assert_eq!(digest, "6e25ae999fd87ed6d78cb1c0dbf33dc5");
}

#[test]
fn notes_and_names_that_are_damaged_or_from_a_newer_release_are_written_as_before() {
    assert_eq!(
        digest_of(|random| decode(&foreign::record(random))),
        "b3a93b2f73d79b3fe32471ff7ffdcf42"
    );
}
