//! A part of a request that a retry may change.

use std::fmt;

/// An item of `fingerprint.ignore`. It keeps its text, because records and key rules store that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ignored {
    text: String,
    place: Place,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Json,
    Query,
    Form,
}

// === impl Ignored ===

impl Ignored {
    /// Comes before the name of a parameter.
    pub const QUERY: &str = "query:";

    /// Comes before the name of a field.
    pub const FORM: &str = "form:";

    /// A text without a prefix counts as a JSON pointer (RFC 6901).
    pub fn new(text: String) -> Self {
        let place = if text.starts_with(Self::QUERY) {
            Place::Query
        } else if text.starts_with(Self::FORM) {
            Place::Form
        } else {
            Place::Json
        };
        Self { text, place }
    }

    /// The text, with its prefix.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    pub fn pointer(&self) -> Option<&str> {
        (self.place == Place::Json).then_some(&self.text)
    }

    /// The name of a parameter of the query.
    pub fn parameter(&self) -> Option<&str> {
        (self.place == Place::Query).then(|| &self.text[Self::QUERY.len()..])
    }

    /// The name of a field of a form.
    pub fn field(&self) -> Option<&str> {
        (self.place == Place::Form).then(|| &self.text[Self::FORM.len()..])
    }

    pub fn is_in_body(&self) -> bool {
        self.place != Place::Query
    }
}

impl fmt::Display for Ignored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
