//! What is stored for a completed key.

use std::fmt;

use super::{AttemptId, FencingToken, Fingerprint, Origin, StoredResponse, Timestamp};

/// The answer that every retry gets until `expires_at`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub attempt_id: AttemptId,
    pub attempt: u32,
    pub token: FencingToken,
    pub fingerprint: Fingerprint,
    pub origin: Origin,
    pub response: StoredResponse,
    /// Set with `store_key: always`, until the response is erased.
    pub name: Option<KeptName>,
    pub completed_at: Timestamp,
    pub expires_at: Timestamp,
}

/// Stays text until an operator asks for it, because a replay doesn't need it.
#[derive(Clone, PartialEq, Eq)]
pub struct KeptName(pub Box<[u8]>);

impl fmt::Debug for KeptName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeptName(<hidden>)")
    }
}

// === impl Record ===

impl Record {
    /// The record after an operator has erased its response.
    #[must_use]
    pub fn erased(&self) -> Self {
        Self { response: self.response.erased(), name: None, ..self.clone() }
    }

    /// About how many bytes it takes in memory, with everything that it refers to.
    pub fn memory(&self) -> usize {
        /// For the recipe of the fingerprint, and the other parts of a stored value.
        const OVERHEAD: usize = 512;
        let Origin { route, gateway, request_id, .. } = &self.origin;
        let names = route.len() + gateway.len() + request_id.len() + self.name_bytes();
        size_of::<Self>() + OVERHEAD + 2 * names + self.response.memory()
    }
}
