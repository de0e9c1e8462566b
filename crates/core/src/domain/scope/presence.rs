//! Says when a request must have a part of a scope.

/// When a request must have a part of a scope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    Required,
    /// Its absence counts as a value of its own.
    Optional,
    /// A request has exactly one of these parts. The others count as absent.
    Either,
}

// === impl Presence ===

impl Presence {
    /// What comes before the name of such a part. The ledger's key rules have these texts.
    pub const fn prefix(self) -> &'static str {
        match self {
            Self::Required => "",
            Self::Optional => "optional:",
            Self::Either => "either:",
        }
    }

    /// Reads the prefix of a written part, and also returns the rest.
    pub fn split(text: &str) -> (Self, &str) {
        [Self::Optional, Self::Either]
            .into_iter()
            .find_map(|presence| Some((presence, text.strip_prefix(presence.prefix())?)))
            .unwrap_or((Self::Required, text))
    }
}
