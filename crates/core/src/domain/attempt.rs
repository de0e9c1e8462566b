//! The id and the origin of an attempt, which its intent and its record share.

use std::{fmt, sync::Arc};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{KeyId, TracePoint, random_id};

/// Identifies one attempt, in its record and in the name of its lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AttemptId(Uuid);

/// Where an attempt came from, for people who look into it later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The route's name from the configuration.
    pub route: Arc<str>,
    /// The gateway's id with its random suffix.
    pub gateway: Arc<str>,
    pub request_id: Arc<str>,
    /// The span of the request, if it is traced.
    pub trace: Option<TracePoint>,
    /// Set for an alias and for its key. It stays from the intent to the record, also through decisions.
    pub link: Option<Arc<Link>>,
}

/// What the key of an oddly spelled request and its *alias*, the id of its plain spelling, store about each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Link {
    /// This key has that alias.
    Alias(KeyId),
    /// This is the alias of whichever of these keys exists. A request has two ids while a scope changes.
    AliasOf(Vec<KeyId>),
}

// === impl Origin ===

impl Origin {
    pub fn is_alias(&self) -> bool {
        matches!(self.link.as_deref(), Some(Link::AliasOf(_)))
    }
}

// === impl AttemptId ===

impl AttemptId {
    pub fn as_bytes(&self) -> &[u8; 16] {
        self.0.as_bytes()
    }

    pub fn random() -> Self {
        Self(random_id())
    }
}

impl fmt::Display for AttemptId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.hyphenated().fmt(f)
    }
}
