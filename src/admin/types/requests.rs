//! The bodies of the requests. The gateway refuses an unknown member, so a command leaves out what it doesn't need.

use std::{collections::BTreeMap, ops::Not};

use serde::{Deserialize, Serialize};

use super::key::HoldReason;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Resolve {
    pub(crate) reason: String,
    pub(crate) actor: Option<String>,
    #[serde(default, skip_serializing_if = "LookedAt::is_current")]
    pub(crate) fencing_token: LookedAt,
    pub(crate) status: u16,
    #[serde(default)]
    pub(crate) headers: Vec<(String, String)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) body: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) body_base64: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Release {
    pub(crate) reason: String,
    pub(crate) actor: Option<String>,
    #[serde(default, skip_serializing_if = "LookedAt::is_current")]
    pub(crate) fencing_token: LookedAt,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) force: bool,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) completed: bool,
    /// The reason of `release_held_back` that a person has seen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) confirm: Option<HoldReason>,
}

/// The attempt that a decision is about.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(from = "Option<u64>", into = "Option<u64>")]
pub(crate) enum LookedAt {
    /// There is no `fencing_token`, so it is the attempt that the key holds now.
    #[default]
    Current,
    /// `None` for `null`, which names a lock without a record.
    Named(Option<u64>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Erase {
    pub(crate) reason: String,
    pub(crate) actor: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Ask {
    pub(crate) reason: Option<String>,
    pub(crate) actor: Option<String>,
}

/// It has no `Debug`, because its text is a customer's data.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Find {
    pub(crate) text: String,
    /// Adds `summary` to the lines.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) explain: bool,
}

/// It has no `Debug`, because the values of a scope are credentials.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Lookup {
    pub(crate) route: String,
    pub(crate) key: String,
    #[serde(default)]
    pub(crate) scope: BTreeMap<String, HeaderLines>,
}

/// One header line, or several of one name.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum HeaderLines {
    One(String),
    Several(Vec<String>),
}

/// The body of a request without parameters.
#[derive(Debug, Serialize)]
pub(crate) struct Empty {}

// === impl LookedAt ===

impl LookedAt {
    pub(crate) const fn is_current(&self) -> bool {
        matches!(self, Self::Current)
    }
}

impl From<Option<u64>> for LookedAt {
    fn from(token: Option<u64>) -> Self {
        Self::Named(token)
    }
}

impl From<LookedAt> for Option<u64> {
    fn from(looked_at: LookedAt) -> Self {
        match looked_at {
            LookedAt::Current => None,
            LookedAt::Named(token) => token,
        }
    }
}
