//! How the request and the annex of an attempt are written.

use std::{borrow::Cow, sync::Arc};

use oncegate_core::domain::{self, Annex, Intent, StoredKey};
use serde::{Deserialize, Serialize};

use super::raw::Raw;

#[derive(Serialize, Deserialize)]
pub(super) struct ClientRequest<'a> {
    /// Empty, like the path and the key, if the intent has only an annex.
    method: &'a str,
    /// The annex follows a `?`, because the path itself has no query.
    #[serde(borrow)]
    path: Cow<'a, str>,
    /// Set if the key is encrypted.
    salt: Option<[u8; 16]>,
    #[serde(borrow)]
    key: Raw<'a>,
}

// === impl ClientRequest ===

impl<'a> ClientRequest<'a> {
    /// `annex` is the text of the intent's annex. `None` if there is nothing to store.
    pub(super) fn of(intent: &'a Intent, annex: &str) -> Option<Self> {
        let mut stored = match intent.request.as_deref() {
            Some(domain::ClientRequest { method, path, key }) => {
                let (salt, key) = match key {
                    StoredKey::Plain(value) => (None, value),
                    StoredKey::Sealed { salt, bytes } => (Some(*salt), bytes),
                };
                Self { method, path: Cow::Borrowed(path), salt, key: Raw(key) }
            }
            None if annex.is_empty() => return None,
            None => Self { method: "", path: Cow::Borrowed(""), salt: None, key: Raw(&[]) },
        };
        if !annex.is_empty() {
            stored.path = [&*stored.path, "?", annex].concat().into();
        }
        Some(stored)
    }

    pub(super) fn into_domain(self) -> (Option<Arc<domain::ClientRequest>>, Option<Arc<Annex>>) {
        let (path, annex) = self.path.split_once('?').unwrap_or((&self.path, ""));
        let request = (!self.method.is_empty()).then(|| {
            let bytes = self.key.0.into();
            let key = match self.salt {
                None => StoredKey::Plain(bytes),
                Some(salt) => StoredKey::Sealed { salt, bytes },
            };
            Arc::new(domain::ClientRequest { method: self.method.into(), path: path.into(), key })
        });
        (request, (!annex.is_empty()).then(|| Arc::new(Annex::from_text(annex))))
    }
}
