//! Whether a route in shadow mode is ready for protection.

use serde::{Deserialize, Serialize};

use super::nullable;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Shadow {
    pub(crate) verdict: ShadowVerdict,
    /// It can be too low, because only the counts of the report's days are read.
    pub(crate) watched_minutes: u64,
    /// The requests of the report's days that the API has accepted, and that protection would have handled. Those
    /// from before a stricter setting don't count.
    pub(crate) succeeded: u64,
    #[serde(flatten)]
    pub(crate) obstacles: Obstacles,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ShadowVerdict {
    Ready,
    NotReady,
    TooFewRequests,
}

/// The requests of the last 24 hours that the API has accepted, and that protection would have refused.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Obstacles {
    /// The file has no cure for these.
    pub(crate) fix_first: Vec<FixFirst>,
    /// The file has changed a setting that these failed. Only their clients' next requests show whether that helps.
    pub(crate) under_other_settings: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FixFirst {
    /// Both are `None` in the row for all other paths.
    #[serde(deserialize_with = "nullable")]
    pub(crate) method: Option<String>,
    #[serde(deserialize_with = "nullable")]
    pub(crate) path: Option<String>,
    pub(crate) reason: String,
    pub(crate) count: u64,
    /// `None` if it was today or yesterday, and the gateway was too old to say more.
    #[serde(deserialize_with = "nullable")]
    pub(crate) last_seen_at: Option<String>,
    pub(crate) cure: String,
    /// Lines for the file. They are only a cure if the path moves no money.
    #[serde(deserialize_with = "nullable")]
    pub(crate) unprotected_route: Option<String>,
}
