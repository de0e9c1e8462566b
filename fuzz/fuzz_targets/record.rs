//! Stored bytes are refused, or they are a record that is written and read again without a change.

#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use oncegate::domain;

use self::codec::{Codec, Stored};

// The library doesn't export it.
#[path = "../../src/ledger/codec/mod.rs"]
mod codec;

fuzz_target!(|bytes: &[u8]| {
    let (key, bytes) = (domain::KeyId::from_bytes([1; 32]), Bytes::copy_from_slice(bytes));
    let Ok(stored) = Codec::default().decode(&key, &bytes) else { return };
    for codec in [Codec::default(), Codec::default().with_summary()] {
        let written = match &stored {
            Stored::Intent { intent, ended_at } => codec.encode_intent(&key, intent, *ended_at),
            Stored::Completed(record) => codec.encode_record(&key, record),
        };
        assert_eq!(codec.decode(&key, &written.into()).as_ref(), Ok(&stored));
    }
});
