//! What all gateways have counted for their routes.

use std::{collections::BTreeMap, ops::Not};

use serde::{Deserialize, Serialize};

use super::{key::Key, notice::Notice, nullable, shadow::Shadow};

pub(crate) type ByRoute<T> = BTreeMap<String, T>;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) days: u32,
    pub(crate) since: String,
    /// It keeps the counts of a route after its switch to protection.
    pub(crate) routes: ByRoute<WatchedCounts>,
    pub(crate) watched_routes: Vec<String>,
    /// For each of those routes.
    #[serde(default)]
    pub(crate) shadow: ByRoute<Shadow>,
    pub(crate) keyless_routes: Vec<String>,
    /// Their clients choose all keys, and so can take a new one after a decline.
    pub(crate) client_key_routes: Vec<String>,
    pub(crate) attempts: ByRoute<Attempts>,
    pub(crate) attempts_complete: bool,
    pub(crate) responses: ByRoute<Responses>,
    pub(crate) stored_5xx: ByRoute<u64>,
    pub(crate) duplicates_stopped: ByRoute<u64>,
    pub(crate) possible_duplicates: ByRoute<u64>,
    pub(crate) equal_with_other_key: ByRoute<u64>,
    pub(crate) compared_as_bytes: ByRoute<u64>,
    pub(crate) blocked: ByRoute<u64>,
    pub(crate) held_back: ByRoute<Vec<HeldBack>>,
    pub(crate) held_back_sums: ByRoute<HeldBackSums>,
    pub(crate) would_hold_back: ByRoute<Vec<HeldBack>>,
    pub(crate) blocked_keys: Vec<BlockedKey>,
    pub(crate) blocked_keys_complete: bool,
    #[serde(deserialize_with = "nullable")]
    pub(crate) last_blocked_at: Option<String>,
    pub(crate) orders_were_reused: bool,
    /// Only with `explain`.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub(crate) notices: Option<ReportNotices>,
}

/// What protection would have done on a route.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct WatchedCounts {
    pub(crate) requests: u64,
    pub(crate) duplicates: u64,
    pub(crate) mismatches: u64,
    pub(crate) without_key: u64,
    pub(crate) without_scope: u64,
    pub(crate) equal_without_key: u64,
    pub(crate) equal_with_other_key: u64,
    pub(crate) would_refuse: u64,
    pub(crate) would_be_unknown: u64,
    pub(crate) not_replayable: u64,
    /// Only while the route is watched. It can be too high, because the report merges its rare rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) refused_retries: Option<u64>,
}

/// How the requests of a route have ended.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Attempts {
    pub(crate) succeeded: u64,
    pub(crate) failed: u64,
    /// The gateway's own errors, by their code.
    pub(crate) refused: BTreeMap<String, u64>,
    #[serde(deserialize_with = "nullable")]
    pub(crate) last_success_at: Option<String>,
    #[serde(deserialize_with = "nullable")]
    pub(crate) last_failure_at: Option<String>,
    pub(crate) failed_since_success: u64,
    #[serde(deserialize_with = "nullable")]
    pub(crate) last_cause: Option<String>,
    #[serde(deserialize_with = "nullable")]
    pub(crate) failing_since: Option<String>,
    pub(crate) nothing_succeeds: bool,
}

/// What the API's responses did to their keys.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Responses {
    pub(crate) stored: u64,
    pub(crate) released: u64,
}

/// The requests that one kind of first response has kept from the API, or would have.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct HeldBack {
    pub(crate) cause: String,
    /// In shadow mode, what the API responded to these requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) then: Option<String>,
    pub(crate) count: u64,
    /// `None` without the status of the first response.
    #[serde(deserialize_with = "nullable")]
    pub(crate) blocked: Option<bool>,
    /// A client that gets its own 4xx again can take a new key.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) own_decline: bool,
    /// In shadow mode, whether these retries would get a stored error or 409.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) refused: bool,
    /// Only with `explain`.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub(crate) blocks: Option<&'static str>,
}

/// Divides the requests that did not run by what they got.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct HeldBackSums {
    pub(crate) duplicates: u64,
    pub(crate) refused: u64,
    pub(crate) blocked: u64,
}

/// A key that has kept a request from the API, and still does.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BlockedKey {
    pub(crate) id: String,
    pub(crate) order: bool,
    pub(crate) at: String,
    pub(crate) cause: String,
    /// `None` if it could not be read.
    #[serde(deserialize_with = "nullable")]
    pub(crate) key: Option<Key>,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) own_decline: bool,
    /// Only with `explain`.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub(crate) advice: Option<String>,
}

/// What the reader of a report must know.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct ReportNotices {
    /// What needs a person comes first.
    pub(crate) headlines: Vec<Notice>,
    pub(crate) counts: Vec<Notice>,
    pub(crate) tables: Vec<Notice>,
}
