//! What the upstream answered when the gateway asked it about an unknown outcome.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Timestamp;

/// The result of the last questions about one attempt. It is a help for operators, never a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probed {
    pub result: ProbeResult,
    /// How often in a row it was the same.
    pub times: u32,
    /// The first of these times.
    pub since: Timestamp,
    pub last: Timestamp,
}

/// Why a question did not settle the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProbeResult {
    /// The upstream doesn't know the key.
    NotFound,
    /// There is more than one operation with this key.
    Several,
    /// The operation belongs to another caller.
    OtherCaller,
    /// The operation is older than the attempt.
    TooOld,
    /// None of `answers` fits. The operation may still be running.
    NoAnswerFits,
    /// The answer lacks something that the gateway needs, or isn't what the configuration says.
    Unusable,
    /// There was no answer, or an error.
    Failed,
    /// Written by a newer version.
    #[serde(other)]
    Other,
}

// === impl Probed ===

impl Probed {
    /// The finding after another question with this `result`.
    #[must_use]
    pub fn after(earlier: Option<Self>, result: ProbeResult, now: Timestamp) -> Self {
        match earlier {
            Some(same) if same.result == result => {
                Self { times: same.times.saturating_add(1), last: now, ..same }
            }
            Some(_) | None => Self { result, times: 1, since: now, last: now },
        }
    }
}

// === impl ProbeResult ===

impl ProbeResult {
    /// Its name in the API, in logs and in metrics.
    pub const fn code(self) -> &'static str {
        match self {
            Self::NotFound => "not-found",
            Self::Several => "several",
            Self::OtherCaller => "other-caller",
            Self::TooOld => "too-old",
            Self::NoAnswerFits => "no-answer-fits",
            Self::Unusable => "unusable",
            Self::Failed => "failed",
            Self::Other => "other",
        }
    }
}

impl fmt::Display for ProbeResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotFound => "the API doesn't know this key",
            Self::Several => "the API has several operations with this key",
            Self::OtherCaller => "the API's operation belongs to another caller",
            Self::TooOld => "the API's operation is older than this attempt",
            Self::NoAnswerFits => "the API's operation has no final state",
            Self::Unusable => "the API's response can't be used",
            Self::Failed => "the API didn't respond to the question",
            Self::Other => "a newer gateway asked the API",
        })
    }
}
