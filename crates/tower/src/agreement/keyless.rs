//! The key rule of `keyless`.
//!
//! It is stored as a part of `key_from`, because earlier releases drop fields that they don't know.
//! They see another place of the key, and refuse the requests without its header.

use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{route::Keys, short_digest};
use crate::idempotency::Protection;

/// No source of a key begins like this.
const PREFIX: &str = "keyless:";

/// Names the recipe of the fingerprint, on which these keys depend.
pub(super) fn rule(rules: &Protection) -> Option<String> {
    rules.keyless.as_ref()?;
    Some(short_digest(
        &serde_json::to_vec(&*rules.recipe).expect("a recipe has only texts and numbers"),
    ))
}

/// How long requests with or without a key are stored at most.
pub(super) fn kept(rules: &Protection) -> Option<Duration> {
    let keyless = rules.keyless.as_ref().and_then(|it| it.policy.retention.longest());
    Some(rules.policy.retention.longest()?.max(keyless.unwrap_or_default()))
}

// === impl Keys ===

impl Keys {
    /// A route can add `keyless`, because these requests had no keys before.
    pub(super) fn keyless_change(&self, now: &Self) -> Option<String> {
        let change = match (self.keyless.as_ref()?, &now.keyless) {
            (_, None) => "no longer has `keyless`",
            (old, Some(new)) if old != new => {
                "has another `fingerprint` or `match.host`, from which `keyless` makes its keys"
            }
            _ if self.key_from.is_none() && now.key_from.is_some() => {
                "gives the requests of `keyless` other keys by `key.from` (add `client_key: ignore` and `previous_key: header`)"
            }
            _ => return None,
        };
        Some(change.to_owned())
    }
}

impl Serialize for Keys {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Some(rule) = &self.keyless else { return Self::serialize(self, serializer) };
        let key_from =
            Some(format!("{PREFIX}{rule} {}", self.key_from.as_deref().unwrap_or_default()));
        Self::serialize(&Self { key_from, ..self.clone() }, serializer)
    }
}

impl<'de> Deserialize<'de> for Keys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let keys = Self::deserialize(deserializer)?;
        let parts = keys.key_from.as_ref().and_then(|it| it.strip_prefix(PREFIX)?.split_once(' '));
        let Some((rule, from)) = parts else { return Ok(keys) };
        let (keyless, key_from) =
            (Some(rule.to_owned()), (!from.is_empty()).then(|| from.to_owned()));
        Ok(Self { key_from, keyless, ..keys })
    }
}
