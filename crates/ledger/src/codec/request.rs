//! How the request of an attempt is written.

use oncegate_core::domain::{self, StoredKey};
use serde::{Deserialize, Serialize};

use super::raw::Raw;

#[derive(Serialize, Deserialize)]
pub(super) struct ClientRequest<'a> {
    method: &'a str,
    path: &'a str,
    /// Set if the key is encrypted.
    salt: Option<[u8; 16]>,
    #[serde(borrow)]
    key: Raw<'a>,
}

// === impl ClientRequest ===

impl<'a> ClientRequest<'a> {
    pub(super) fn of(request: &'a domain::ClientRequest) -> Self {
        let (salt, key) = match &request.key {
            StoredKey::Plain(value) => (None, value),
            StoredKey::Sealed { salt, bytes } => (Some(*salt), bytes),
        };
        Self { method: &request.method, path: &request.path, salt, key: Raw(key) }
    }

    pub(super) fn into_domain(self) -> domain::ClientRequest {
        let bytes = self.key.0.into();
        domain::ClientRequest {
            method: self.method.into(),
            path: self.path.into(),
            key: match self.salt {
                None => StoredKey::Plain(bytes),
                Some(salt) => StoredKey::Sealed { salt, bytes },
            },
        }
    }
}
