//! What a gateway is, and how it treats the requests of each route.

use std::{collections::BTreeMap, ops::Not};

use serde::{Deserialize, Serialize};

use super::{
    notice::{Notice, Retry},
    nullable,
};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Status {
    pub(crate) version: String,
    pub(crate) gateway: String,
    pub(crate) started_at: String,
    pub(crate) uptime_seconds: u64,
    pub(crate) ready: bool,
    #[serde(deserialize_with = "nullable")]
    pub(crate) trouble: Option<String>,
    #[serde(deserialize_with = "nullable")]
    pub(crate) ledger_trouble: Option<String>,
    #[serde(deserialize_with = "nullable")]
    pub(crate) store_used_percent: Option<u64>,
    /// Without those that await a retry. `None` if the ledger can't count them.
    #[serde(deserialize_with = "nullable")]
    pub(crate) unknown_keys: Option<u64>,
    #[serde(deserialize_with = "nullable")]
    pub(crate) keys_awaiting_retry: Option<u64>,
    /// Those of `unknown_keys` that this gateway has read.
    #[serde(default)]
    pub(crate) undecided: Vec<Undecided>,
    /// The requests of the last 15 minutes whose key had no effect, by route.
    pub(crate) keys_ignored: BTreeMap<String, u64>,
    #[serde(default)]
    pub(crate) refused_lately: RefusedLately,
    #[serde(default)]
    pub(crate) was_unprotected: Vec<Unprotected>,
    #[serde(deserialize_with = "nullable")]
    pub(crate) operator: Option<String>,
    pub(crate) role: String,
    pub(crate) routes: Vec<Route>,
    #[serde(skip_deserializing)]
    pub(crate) notices: Vec<Notice>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are members of the API")]
pub(crate) struct Route {
    pub(crate) name: String,
    /// Whether it has `mode: protect`.
    pub(crate) protected: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) mode: Option<SwitchedOff>,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) watched: bool,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) webhook: bool,
    /// The headers, claims and names of certificates that identify callers.
    pub(crate) scope: Vec<String>,
    pub(crate) probe: bool,
    /// That of its API, rounded up. 0.12.0 doesn't send it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) request_timeout_seconds: Option<u64>,
    /// How many attempts an unknown key gets although the API may not recognise them. Usually that is 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) blind_attempts: Option<u32>,
    /// For all callers.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) circuit_open: bool,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) circuit_open_for_one_caller: bool,
    /// The settings that the API has contradicted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) suspended: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum SwitchedOff {
    Retire,
    Bypass,
}

/// A route of this process was switched off for all or a part of this time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Unprotected {
    pub(crate) route: String,
    pub(crate) mode: SwitchedOff,
    pub(crate) from: String,
    pub(crate) until: String,
}

/// The unknown keys of one route whose retries get the same.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Undecided {
    pub(crate) route: String,
    pub(crate) retry: Retry,
    pub(crate) count: u64,
    /// When the first of them expires.
    #[serde(deserialize_with = "nullable")]
    pub(crate) expires_at: Option<String>,
}

/// The requests of the last [`Self::SECONDS`] that were refused through no fault of their clients.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RefusedLately {
    pub(crate) ledger_unavailable: u64,
    pub(crate) overloaded: u64,
    pub(crate) verifier_unavailable: u64,
    pub(crate) upstream_unreachable: u64,
}

/// The result of a reload that the gateway has accepted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ReloadResult {
    pub(crate) gateway: String,
    pub(crate) warnings: Vec<String>,
    pub(crate) unchanged: bool,
}

/// An error, by RFC 9457. A command needs only its code and its detail.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Refusal {
    #[serde(rename = "type", skip_deserializing)]
    pub(crate) kind: String,
    #[serde(skip_deserializing)]
    pub(crate) title: String,
    #[serde(skip_deserializing)]
    pub(crate) status: u16,
    pub(crate) detail: String,
    pub(crate) code: String,
}

// === impl Status ===

impl Status {
    pub(crate) fn route(&self, name: &str) -> Option<&Route> {
        self.routes.iter().find(|route| route.name == name)
    }
}

// === impl RefusedLately ===

impl RefusedLately {
    pub(crate) const SECONDS: u64 = 30;
}

// === impl Refusal ===

impl Refusal {
    pub(crate) const RELEASE_HELD_BACK: &str = "release-held-back";
}
