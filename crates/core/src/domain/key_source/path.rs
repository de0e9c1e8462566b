//! Decodes the placeholders of a path, if all servers agree on their values.

use std::sync::Arc;

use percent_encoding::percent_decode_str;

use super::SourceError;
use crate::domain::fingerprint::form_decoded;

/// At the end of a path, Rails and others take these for the format of the response.
const FORMATS: [&str; 3] = ["json", "xml", "html"];

/// The placeholders of one request, by their names.
#[derive(Clone, Default)]
pub struct PathValues(Vec<(Arc<str>, Result<String, SourceError>)>);

// === impl PathValues ===

impl PathValues {
    /// `segment` is as the client wrote it. `suffix` follows the placeholder in its template.
    pub fn add(&mut self, name: Arc<str>, segment: &str, suffix: &str, is_last: bool) {
        self.0.push((name, decode(segment, suffix, is_last)));
    }

    pub(super) fn get(&self, name: &str) -> Result<&str, SourceError> {
        let found = self.0.iter().find(|(own, _)| **own == *name);
        found.ok_or(SourceError::Incomplete)?.1.as_deref().map_err(|error| *error)
    }
}

fn decode(segment: &str, suffix: &str, is_last: bool) -> Result<String, SourceError> {
    form_decoded(segment.as_bytes()).ok_or(SourceError::Escape)?;
    let whole = percent_decode_str(segment).decode_utf8().map_err(|_| SourceError::NotUtf8)?;
    let value = whole.strip_suffix(&*percent_decode_str(suffix).decode_utf8_lossy());
    let value = value.ok_or(SourceError::Escape)?;
    let is_format = |(_, end): (&str, &str)| FORMATS.iter().any(|it| end.eq_ignore_ascii_case(it));
    let ambiguity = if segment.matches(';').count() > suffix.matches(';').count() {
        "a semicolon"
    } else if value.contains(['/', '\\']) {
        "a slash or a backslash"
    } else if value.trim_matches(' ') != value {
        "a space at one end"
    } else if is_last && suffix.is_empty() && value.rsplit_once('.').is_some_and(is_format) {
        "the extension of a format"
    } else {
        return Ok(value.to_owned());
    };
    Err(SourceError::Ambiguous(ambiguity))
}
