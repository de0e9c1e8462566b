//! Computes SHA-256 and HMAC-SHA-256, with the library that is quicker on this processor.

use aws_lc_rs::hmac::{Context, HMAC_SHA256, Key};
use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};

#[derive(Clone)]
pub(super) enum Hasher {
    Plain(Sha256),
    Keyed(Hmac<Sha256>),
    /// Gives the same results as `Keyed`. It is boxed, because it has over a kilobyte.
    KeyedByAwsLc(Box<Context>),
}

// === impl Hasher ===

impl Hasher {
    pub(super) fn plain() -> Self {
        Self::Plain(Sha256::new())
    }

    /// Hashes two blocks, so cloning the result is much quicker than calling this again.
    ///
    /// Without SHA instructions, `sha2` has only portable code, and the vector code of aws-lc takes 40 % less
    /// time. With them, both hash equally fast, but each call of aws-lc costs more.
    pub(super) fn keyed(secret: &[u8]) -> Self {
        #[cfg(target_arch = "x86_64")]
        let prefers_aws_lc = !is_x86_feature_detected!("sha");
        #[cfg(not(target_arch = "x86_64"))]
        let prefers_aws_lc = false;
        if prefers_aws_lc { Self::keyed_by_aws_lc(secret) } else { Self::keyed_by_sha2(secret) }
    }

    fn keyed_by_aws_lc(secret: &[u8]) -> Self {
        Self::KeyedByAwsLc(Box::new(Context::with_key(&Key::new(HMAC_SHA256, secret))))
    }

    fn keyed_by_sha2(secret: &[u8]) -> Self {
        Self::Keyed(Hmac::new_from_slice(secret).expect("HMAC takes a secret of any length"))
    }

    pub(super) fn update(&mut self, bytes: &[u8]) {
        match self {
            Self::Plain(sha) => sha.update(bytes),
            Self::Keyed(hmac) => Mac::update(hmac, bytes),
            Self::KeyedByAwsLc(hmac) => hmac.update(bytes),
        }
    }

    #[inline]
    pub(super) fn finish(self) -> [u8; 32] {
        match self {
            Self::Plain(sha) => sha.finalize().into(),
            Self::Keyed(hmac) => hmac.finalize().into_bytes().into(),
            Self::KeyedByAwsLc(hmac) => {
                hmac.sign().as_ref().try_into().expect("SHA-256 has 32 bytes")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*, test_runner::RngSeed};

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 64, ..Default::default() })]

        /// The gateways of one ledger can have different processors.
        #[test]
        fn both_libraries_give_the_same_hashes(
            secret in vec(any::<u8>(), 0..130),
            parts in vec(vec(any::<u8>(), 0..200), 1..4),
        ) {
            let mut sha2 = Hasher::keyed_by_sha2(&secret);
            let mut aws_lc = Hasher::keyed_by_aws_lc(&secret);
            for part in parts {
                sha2.update(&part);
                aws_lc.update(&part);
                prop_assert_eq!(sha2.clone().finish(), aws_lc.clone().finish());
            }
        }
    }
}
