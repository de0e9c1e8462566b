//! Why an attempt has left its key unknown.

use std::{borrow::Cow, fmt};

use serde::{Deserialize, Serialize};

/// Why the outcome of an attempt is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// The connection broke, or the answer was cut off, too long or not HTTP.
    Interrupted,
    TimedOut,
    /// The upstream answered with a status that does not say whether it ran.
    Status(u16),
    /// The session with the ledger, and with it the lock, was lost while the upstream worked.
    SessionLost,
    /// The gateway stopped, or dropped the task that executed.
    Stopped,
    /// The gateway that held the key was killed or cut off.
    HolderGone,
    /// The upstream answered that an earlier copy of the request still runs.
    InUse,
}

// === impl Cause ===

impl Cause {
    /// Its name in the API and on the command line, like `timed-out`.
    pub fn code(self) -> Cow<'static, str> {
        Cow::Borrowed(match self {
            Self::Interrupted => "interrupted",
            Self::TimedOut => "timed-out",
            Self::Status(status) => return format!("status-{status}").into(),
            Self::SessionLost => "session-lost",
            Self::Stopped => "stopped",
            Self::HolderGone => "holder-gone",
            Self::InUse => "in-use",
        })
    }

    /// A 2xx that wasn't stored had no echo, so its server keeps no receipts.
    pub const fn voids_receipt(self) -> bool {
        matches!(self, Self::Status(200..=299))
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Interrupted => f.write_str("the upstream's answer was interrupted"),
            Self::TimedOut => f.write_str("the upstream timed out"),
            Self::Status(status) => write!(f, "the upstream answered {status}"),
            Self::SessionLost => f.write_str("the session was lost while the upstream worked"),
            Self::Stopped => f.write_str("the gateway stopped while the upstream worked"),
            Self::HolderGone => f.write_str("the gateway that held the key vanished"),
            Self::InUse => f.write_str("the upstream answered that the key is in use"),
        }
    }
}
