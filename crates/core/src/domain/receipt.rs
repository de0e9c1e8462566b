//! The value under which an API records a request, in the same transaction as its payment.

use std::fmt;

use http::{HeaderName, HeaderValue, StatusCode};

use super::{Fingerprint, KeyId, digest::Digest};

/// The same for all attempts of a key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Receipt([u8; 32]);

// === impl Receipt ===

impl Receipt {
    pub const NAME: &str = "idempotency-receipt";
    pub const HEADER: HeaderName = HeaderName::from_static(Self::NAME);

    /// The API sets it on a response that it has read from a receipt.
    pub const REPLAYED: HeaderName = HeaderName::from_static("idempotent-replayed");

    /// Takes the id and the fingerprint that the ledger stores. APIs keep the result, so this formula
    /// never changes.
    pub fn new(key: &KeyId, fingerprint: &Fingerprint) -> Self {
        let mut digest = Digest::new(None, "oncegate receipt 1");
        digest.bytes(key.as_bytes());
        digest.bytes(&fingerprint.digest);
        Self(digest.finish())
    }

    /// 64 hex digits in lower case.
    pub fn to_header(self) -> HeaderValue {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        let digit = |at: usize| self.0[at / 2] >> (4 - at % 2 * 4) & 15;
        let digits: [u8; 64] = std::array::from_fn(|at| DIGITS[usize::from(digit(at))]);
        HeaderValue::from_bytes(&digits).expect("digits are a valid value")
    }

    /// Whether the API keeps the receipt of a response with this status. Otherwise it rolls back.
    pub fn keeps(status: StatusCode) -> bool {
        !status.is_server_error() && !super::status::is_turned_away(status)
    }
}

impl fmt::Debug for Receipt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Receipt(<hidden>)")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::domain::{BodyMode, Recipe};

    #[test]
    fn the_formula_of_a_receipt_never_changes() {
        let recipe = Arc::new(Recipe::new(BodyMode::Raw, Vec::new(), true));
        let fingerprint = Fingerprint { recipe, digest: [2; 32], outline: None };
        let receipt = Receipt::new(&KeyId::from_bytes([1; 32]), &fingerprint);
        assert_eq!(
            receipt.to_header(),
            "35e8bf6ec7178693f0232281edefe8860b6b01fedd97773a8a4ac7b0848314b7"
        );
    }
}
