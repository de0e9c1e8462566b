//! Counts questions to upstreams about unknown outcomes.

use metrics::counter;

use super::names;
use crate::domain::ProbeResult;

/// The result of one question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Probe {
    /// The upstream's answer is stored for retries.
    Settled,
    /// The answer was proven, but the key had changed meanwhile.
    Refused,
    Open(ProbeResult),
}

const RELEASED: &str = "released";
const CONTROL_MISSED: &str = "control_missed";

// === impl Probe ===

impl Probe {
    pub fn count(self) {
        counter!(names::PROBES, "result" => self.label()).increment(1);
    }

    /// Without a zero before it, Prometheus would miss the first result of `release_after`.
    pub fn register_releases() {
        for result in [RELEASED, CONTROL_MISSED] {
            counter!(names::PROBES, "result" => result).increment(0);
        }
    }

    /// Counts a question after which `release_after` has freed the key.
    pub fn count_release() {
        counter!(names::PROBES, "result" => RELEASED).increment(1);
    }

    /// Counts a question about a control that the search did not find.
    pub fn count_missed_control() {
        counter!(names::PROBES, "result" => CONTROL_MISSED).increment(1);
    }

    const fn label(self) -> &'static str {
        match self {
            Self::Settled => "settled",
            Self::Refused => "refused",
            Self::Open(ProbeResult::NotFound) => "not_found",
            Self::Open(ProbeResult::Several) => "several",
            Self::Open(ProbeResult::OtherCaller) => "other_caller",
            Self::Open(ProbeResult::TooOld) => "too_old",
            Self::Open(ProbeResult::NoAnswerFits) => "no_answer_fits",
            Self::Open(ProbeResult::Failed) => "failed",
            Self::Open(ProbeResult::Unusable | ProbeResult::Other) => "unusable",
        }
    }
}
