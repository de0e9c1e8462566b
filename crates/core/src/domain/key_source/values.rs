//! Reads values that only describe a request, from the same places as keys.

use std::borrow::Cow;

use super::{KeyCarrier, KeySource, content::Content, fields};
use crate::domain::fingerprint::Found;

/// Parses the body at most once.
pub(in crate::domain) struct Values<'a> {
    query: &'a str,
    content: Content<'a>,
}

// === impl Values ===

impl<'a> Values<'a> {
    pub(in crate::domain) fn of(request: KeyCarrier<'a>) -> Self {
        Self { query: request.query, content: Content::of(request) }
    }

    /// `None` unless there is exactly one scalar. A number keeps its spelling.
    pub(in crate::domain) fn get(&self, source: &KeySource) -> Option<Cow<'a, str>> {
        let field = |text, name| {
            let value = fields::value(text, name).ok()??;
            // It replaces bytes that are not UTF-8, so the API may have read another value.
            (!value.contains(char::REPLACEMENT_CHARACTER)).then_some(Cow::Owned(value))
        };
        match source {
            KeySource::Json(pointer) => {
                let Found::Value(json) = self.content.json().ok()?.find(pointer).ok()? else {
                    return None;
                };
                match json.as_bytes().first()? {
                    b'"' => serde_json::from_str(json).ok().map(Cow::Owned),
                    b'{' | b'[' | b'n' => None,
                    _ => Some(Cow::Borrowed(json)),
                }
            }
            KeySource::Query(name) => field(self.query.as_bytes(), name),
            KeySource::Form(name) => field(self.content.form().ok()?, name),
        }
    }
}
