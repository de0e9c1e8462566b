//! A key: facts about its request and its response, never their bytes.

use std::{collections::BTreeMap, ops::Not};

use oncegate_core::domain::ProbeResult;
use serde::{Deserialize, Serialize};

use super::{notice::Verdict, nullable};

/// The members are in the order in which a person reads them.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are members of the API")]
pub(crate) struct Key {
    pub(crate) id: String,
    pub(crate) state: State,
    pub(crate) route: String,
    pub(crate) attempt: u32,
    pub(crate) fencing_token: u64,
    pub(crate) earlier_attempt_may_have_run: bool,
    pub(crate) gateway: String,
    pub(crate) request_id: String,
    #[serde(deserialize_with = "nullable")]
    pub(crate) trace_id: Option<String>,
    #[serde(deserialize_with = "nullable")]
    pub(crate) begun_at: Option<String>,
    pub(crate) since: String,
    pub(crate) age_seconds: u64,
    /// For how long the upstream may still be working on an unknown attempt.
    pub(crate) may_still_run_seconds: u64,
    #[serde(deserialize_with = "nullable")]
    pub(crate) expires_at: Option<String>,
    #[serde(deserialize_with = "nullable")]
    pub(crate) cause: Option<String>,
    /// Set while the next retry is sent, so that no person is needed.
    #[serde(deserialize_with = "nullable")]
    pub(crate) awaits_retry_until: Option<String>,
    #[serde(deserialize_with = "nullable")]
    pub(crate) not_resent: Option<NotResent>,
    /// Whether the attempts of an unknown key have carried a receipt, which the key can outlive.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) sent_with_receipt: bool,
    /// Whether it is an event of a webhook. Read it with [`Self::is_event`].
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) event: bool,
    /// Whether it is an unknown order. Read it with [`Self::is_order`].
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) order: bool,
    #[serde(deserialize_with = "nullable")]
    pub(crate) probe: Option<Probe>,
    #[serde(deserialize_with = "nullable")]
    pub(crate) release_after: Option<ReleaseCondition>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) release_held_back: Option<HeldRelease>,
    /// The operator who stored the response, or took the lock from its holder.
    #[serde(deserialize_with = "nullable")]
    pub(crate) decided_by: Option<String>,
    #[serde(deserialize_with = "nullable")]
    pub(crate) erased_by: Option<String>,
    pub(crate) waiters: usize,
    pub(crate) request: KeyRequest,
    pub(crate) references: BTreeMap<String, String>,
    #[serde(deserialize_with = "nullable")]
    pub(crate) response: Option<KeyResponse>,
    /// Only for a request of shadow mode, which has no stored response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) watched: Option<Watched>,
    /// Only in a search.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) matched: Option<MatchedValues>,
    /// A list has it only with `explain`.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub(crate) verdict: Option<Box<Verdict>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum State {
    InProgress,
    Unknown,
    Completed,
}

/// Why a route that resends unknown keys doesn't resend this one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct NotResent {
    pub(crate) reason: String,
    pub(crate) detail: String,
}

/// The result of the probe's last questions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Probe {
    pub(crate) result: ProbeResult,
    pub(crate) detail: String,
    pub(crate) times: u32,
    pub(crate) since: String,
    pub(crate) last: String,
}

/// What `release_after` still needs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ReleaseCondition {
    pub(crate) missing: String,
    pub(crate) detail: String,
}

/// Why the gateway refuses a release until a person confirms it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct HeldRelease {
    pub(crate) reason: HoldReason,
    pub(crate) detail: String,
}

/// The confirmation of a reason also covers those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum HoldReason {
    /// The probe's last question has failed.
    Failed,
    /// The probe has found something for this attempt.
    Found,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct KeyRequest {
    pub(crate) compared_body: String,
    pub(crate) compared_headers: Vec<String>,
    pub(crate) fingerprint: String,
    #[serde(deserialize_with = "nullable")]
    pub(crate) key: Option<String>,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) keyless: bool,
    #[serde(deserialize_with = "nullable")]
    pub(crate) method: Option<String>,
    #[serde(deserialize_with = "nullable")]
    pub(crate) path: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are members of the API")]
pub(crate) struct KeyResponse {
    #[serde(deserialize_with = "nullable")]
    pub(crate) body_bytes: Option<usize>,
    pub(crate) encrypted: bool,
    pub(crate) erased: bool,
    pub(crate) headers: Vec<String>,
    /// Whether it is a redirect that the client follows with the same key.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) next_hop: bool,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) order: bool,
    /// Scripts release each key that has this, so most 4xx have `releasable_by_id` instead.
    pub(crate) releasable: bool,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) releasable_by_id: bool,
    pub(crate) replayable: bool,
    pub(crate) status: u16,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Watched {
    /// The status, and for a redirect its masked path. `None` if no whole response came in time.
    #[serde(deserialize_with = "nullable")]
    pub(crate) returned: Option<String>,
}

/// The values of a key that equal the text of a search.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct MatchedValues {
    pub(crate) key: bool,
    pub(crate) references: Vec<String>,
    /// Whether the key counts in the warnings about an order.
    pub(crate) counts: bool,
}

/// One page of a list. `next` comes last, because `keys list` looks for it there to ask for the next page early.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Page<K> {
    pub(crate) keys: Vec<K>,
    pub(crate) unreadable: Vec<String>,
    #[serde(deserialize_with = "nullable")]
    pub(crate) next: Option<String>,
}

/// Some of the `count` keys that this gateway executes, or began last.
#[derive(Debug, Serialize)]
pub(crate) struct OwnKeys {
    pub(crate) count: usize,
    pub(crate) keys: Vec<Key>,
}

/// The result of a release. After `force`, it can be a whole [`Key`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Released {
    pub(crate) id: String,
    pub(crate) state: String,
}

// === impl Key ===

impl Key {
    pub(crate) fn status(&self) -> Option<u16> {
        self.response.as_ref().map(|response| response.status)
    }

    /// Also without the member `event`, because only an order and an event can be released after a success.
    pub(crate) fn is_event(&self) -> bool {
        let is_handled = |it: &KeyResponse| it.status < 300 && it.releasable && !it.order;
        self.event || self.response.as_ref().is_some_and(is_handled)
    }

    /// What lists show of the probe. A finding outweighs a later result.
    pub(crate) fn probe_code(&self) -> Option<&'static str> {
        let result = self.probe.as_ref()?.result;
        let held = self.release_held_back.as_ref();
        let was_found = held.is_some_and(|held| held.reason == HoldReason::Found);
        Some(if was_found && !result.is_finding() { "found-earlier" } else { result.code() })
    }

    pub(crate) fn is_order(&self) -> bool {
        self.order || self.response.as_ref().is_some_and(|response| response.order)
    }

    /// Whether a release with `completed` can free it.
    pub(crate) fn is_releasable(&self) -> bool {
        self.response.as_ref().is_some_and(|it| it.releasable || it.releasable_by_id)
    }

    /// Whether a match may be a payment of the order that the text of the search names.
    pub(crate) fn counts(&self) -> bool {
        self.matched.as_ref().is_none_or(|matched| matched.counts)
    }
}

// === impl State ===

impl State {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::InProgress => "in_progress",
            Self::Unknown => "unknown",
            Self::Completed => "completed",
        }
    }
}

// === impl Released ===

impl Released {
    pub(crate) const ABSENT: &str = "absent";
}
