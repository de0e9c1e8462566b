//! How a string of bytes is written.

use serde::{Deserialize, Serialize, Serializer};

/// Bytes in one piece. Serde would write a plain slice byte by byte.
#[derive(Deserialize)]
pub(super) struct Raw<'a>(pub(super) &'a [u8]);

// === impl Raw ===

impl Serialize for Raw<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}
