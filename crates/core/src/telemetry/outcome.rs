//! How a request ended: the closed set behind the label `outcome`.

use crate::domain::Code;

/// How a request ended, from the caller's side. The set is closed, so nothing that a client sends
/// becomes a label.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// The upstream was called, and its answer is stored.
    Executed,
    /// A stored answer was given.
    Replayed,
    /// The answer of a request that was in flight in this process was given.
    Joined,
    /// The upstream said that it did nothing: its answer was passed on and the key freed.
    Released,
    /// The upstream's status doesn't show whether it acted: its answer was passed on, the key is
    /// unknown.
    UpstreamUnknown,
    /// A request without a key on its way to an upstream and back.
    Passed,
    /// The gateway itself answered, with this error.
    Refused(Code),
}

/// How a request can end with an upstream's answer.
const ANSWERED: [Outcome; 6] = [
    Outcome::Executed,
    Outcome::Replayed,
    Outcome::Joined,
    Outcome::Released,
    Outcome::UpstreamUnknown,
    Outcome::Passed,
];

// === impl Outcome ===

impl Outcome {
    /// Every outcome, in the order of its [`index`](Self::index).
    pub const ALL: [Self; ANSWERED.len() + Code::ALL.len()] = {
        let mut all = [Self::Passed; _];
        let (answered, refused) = all.split_at_mut(ANSWERED.len());
        answered.copy_from_slice(&ANSWERED);
        let mut index = 0;
        while index < refused.len() {
            refused[index] = Self::Refused(Code::ALL[index]);
            index += 1;
        }
        all
    };

    /// Its place in [`ALL`](Self::ALL).
    pub const fn index(self) -> usize {
        match self {
            Self::Executed => 0,
            Self::Replayed => 1,
            Self::Joined => 2,
            Self::Released => 3,
            Self::UpstreamUnknown => 4,
            Self::Passed => 5,
            Self::Refused(code) => ANSWERED.len() + code as usize,
        }
    }

    /// Its name in metrics and in the access log.
    pub fn label(self) -> &'static str {
        match self {
            Self::Executed => "executed",
            Self::Replayed => "replayed",
            Self::Joined => "joined",
            Self::Released => "released",
            Self::UpstreamUnknown => "upstream_unknown",
            Self::Passed => "passed",
            Self::Refused(code) => code.label(),
        }
    }
}
