//! Reads the members of a key that tables and CSV show.

use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// A missing member is `null`. Long lists read this instead of a whole [`Value`], whose maps would take
/// most of their time.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Summary {
    pub(super) id: Value,
    pub(super) state: Value,
    pub(super) route: Value,
    pub(super) attempt: Value,
    pub(super) fencing_token: Value,
    pub(super) gateway: Value,
    pub(super) request_id: Value,
    pub(super) since: Value,
    pub(super) age_seconds: Value,
    pub(super) cause: Value,
    pub(super) awaits_retry_until: Value,
    pub(super) probe: Value,
    #[serde(deserialize_with = "request_or_null")]
    pub(super) request: Request,
    pub(super) references: Value,
    /// Only the keys of a search have it.
    pub(super) matched: Value,
    pub(super) response: Value,
    pub(super) watched: Value,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Request {
    pub(super) key: Value,
    pub(super) method: Value,
    pub(super) path: Value,
}

fn request_or_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Request, D::Error> {
    Ok(Option::<Request>::deserialize(deserializer)?.unwrap_or_default())
}

// === impl Summary ===

impl Summary {
    /// All members are `null` if the value is no key.
    pub(super) fn of(key: &Value) -> Self {
        Self::deserialize(key).unwrap_or_default()
    }
}
