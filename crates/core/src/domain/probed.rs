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
    /// The status of the last response, if the question failed because of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// No later result erases it. Read it with [`Self::finding`], because 0.12.0 doesn't write it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    found: Option<ProbeFinding>,
}

/// The last time that the upstream showed an operation for the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeFinding {
    result: ProbeResult,
    pub at: Timestamp,
}

/// What one question has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProbeReply {
    pub result: ProbeResult,
    /// The status of the response, if the question failed because of it.
    pub status: Option<u16>,
    /// A response can have an operation, and still be unusable.
    pub shows_operation: bool,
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
    /// The note after another question.
    #[must_use]
    pub fn after(earlier: Option<Self>, reply: impl Into<ProbeReply>, now: Timestamp) -> Self {
        let ProbeReply { result, status, shows_operation } = reply.into();
        let found = if shows_operation || result.is_finding() {
            Some(ProbeFinding { result, at: now })
        } else {
            earlier.and_then(Self::finding)
        };
        match earlier {
            Some(same) if (same.result, same.status) == (result, status) => {
                Self { times: same.times.saturating_add(1), last: now, found, ..same }
            }
            Some(_) | None => Self { result, times: 1, since: now, last: now, status, found },
        }
    }

    /// Joins two notes about one attempt: the later result, with the finding of either.
    pub fn merge(one: Option<Self>, other: Option<Self>) -> Option<Self> {
        let notes = || one.into_iter().chain(other);
        let found = notes().filter_map(Self::finding).max_by_key(|found| found.at);
        notes().max_by_key(|note| note.last).map(|later| Self { found, ..later })
    }

    /// What the upstream has shown at any question about this attempt.
    pub fn finding(self) -> Option<ProbeFinding> {
        let last = ProbeFinding { result: self.result, at: self.last };
        self.found.or(self.result.is_finding().then_some(last))
    }

    /// What the last question has shown.
    pub fn reply(self) -> ProbeReply {
        ProbeReply { status: self.status, ..self.result.into() }
    }
}

// === impl ProbeFinding ===

impl fmt::Display for ProbeFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.result.is_finding() {
            self.result.fmt(f)
        } else {
            f.write_str("the API has shown an operation that can be this key's")
        }
    }
}

// === impl ProbeReply ===

impl From<ProbeResult> for ProbeReply {
    fn from(result: ProbeResult) -> Self {
        Self { result, status: None, shows_operation: result.is_finding() }
    }
}

impl fmt::Display for ProbeReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.status {
            Some(status) => write!(f, "the API responded to the question with status {status}"),
            None => self.result.fmt(f),
        }
    }
}

// === impl ProbeResult ===

impl ProbeResult {
    /// Whether the upstream has an operation with the key.
    pub const fn is_finding(self) -> bool {
        matches!(self, Self::Several | Self::OtherCaller | Self::TooOld | Self::NoAnswerFits)
    }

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
            Self::Failed => "the question to the API failed",
            Self::Other => "a newer gateway asked the API",
        })
    }
}
