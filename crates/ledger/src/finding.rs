//! What `oncegate doctor` finds out about a ledger and everything else a gateway needs.

use std::fmt;

/// One thing that was checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub severity: Severity,
    /// What was checked, in a few words.
    pub subject: String,
    /// What was found and, unless all is well, what to do about it.
    pub detail: String,
    /// How many settings the detail asks the user to check, because `doctor` can't see them.
    pub unseen_settings: usize,
    /// Whether the grade is `ok` only because the subject was not examined.
    pub is_skipped: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    Ok,
    /// A gateway works, but not as well as it could, or not after one more failure.
    Warn,
    /// A gateway does not work.
    Fail,
}

// === impl Finding ===

impl Finding {
    pub fn ok(subject: impl Into<String>, detail: impl Into<String>) -> Self {
        Self::new(Severity::Ok, subject, detail)
    }

    pub fn warn(subject: impl Into<String>, detail: impl Into<String>) -> Self {
        Self::new(Severity::Warn, subject, detail)
    }

    pub fn fail(subject: impl Into<String>, detail: impl Into<String>) -> Self {
        Self::new(Severity::Fail, subject, detail)
    }

    pub fn new(severity: Severity, subject: impl Into<String>, detail: impl Into<String>) -> Self {
        let (subject, detail) = (subject.into(), detail.into());
        Self { severity, subject, detail, unseen_settings: 0, is_skipped: false }
    }

    pub fn skipped(subject: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { is_skipped: true, ..Self::ok(subject, detail) }
    }

    #[must_use]
    pub fn with_unseen_settings(self, unseen_settings: usize) -> Self {
        Self { unseen_settings, ..self }
    }
}

// === impl Severity ===

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Ok => "ok",
            Self::Warn => "warn",
            Self::Fail => "FAIL",
        })
    }
}
