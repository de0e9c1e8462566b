//! The check of the fuzz target `record`, which can't reach the codec from outside.

use bytes::Bytes;
use oncegate_core::domain::KeyId;

use super::{Codec, Stored};

/// Reads `input` as a stored value. Returns whether it is one.
///
/// # Panics
///
/// If the value changes when it is written and read again.
pub fn check_record(input: &[u8]) -> bool {
    let (key, bytes) = (KeyId::from_bytes([1; 32]), Bytes::copy_from_slice(input));
    let Ok(stored) = Codec::default().decode(&key, &bytes) else { return false };
    for codec in [Codec::default(), Codec::default().with_summary()] {
        let written = match &stored {
            Stored::Intent { intent, ended_at } => codec.encode_intent(&key, intent, *ended_at),
            Stored::Completed(record) => codec.encode_record(&key, record),
        };
        assert_eq!(codec.decode(&key, &written.into()).as_ref(), Ok(&stored));
    }
    true
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_seed_is_a_stored_value() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../fuzz/seeds/record");
        for seed in std::fs::read_dir(folder).unwrap() {
            let path = seed.unwrap().path();
            assert!(super::check_record(&std::fs::read(&path).unwrap()), "{}", path.display());
        }
    }
}
