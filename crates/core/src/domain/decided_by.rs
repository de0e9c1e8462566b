//! The note in a stored response that names the operator who wrote it.

use http::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::percent_decode_str;

/// Names the operator who resolved a key, for every gateway and as long as the response is stored.
///
/// It is stored as a header, so that earlier releases can read the record. Replays leave it out. The
/// operator is a part of the header's name, because the admin API can't read stored values.
pub struct DecidedBy;

const PREFIX: &str = "oncegate-decided-by.";

// === impl DecidedBy ===

impl DecidedBy {
    pub fn is_note(header: &HeaderName) -> bool {
        header.as_str().starts_with(PREFIX)
    }

    /// Returns the operator, if this header is the note.
    pub fn read(header: &HeaderName) -> Option<String> {
        let encoded = header.as_str().strip_prefix(PREFIX)?;
        Some(percent_decode_str(encoded).decode_utf8_lossy().into_owned())
    }

    pub fn write(operator: &str, headers: &mut HeaderMap) {
        // Header names have no capitals, so those are encoded too.
        let encoded = operator.bytes().map(|byte| match byte {
            b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' => char::from(byte).to_string(),
            _ => format!("%{byte:02x}"),
        });
        let name = PREFIX.to_owned() + &encoded.collect::<String>();
        let name = HeaderName::try_from(name).expect("names of operators are short");
        headers.insert(name, HeaderValue::from_static("1"));
    }

    pub fn remove(headers: &mut HeaderMap) {
        if let Some(note) = headers.keys().find(|name| Self::is_note(name)).cloned() {
            headers.remove(note);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_read_as_it_was_written() {
        for operator in ["on-call", "sso:Zoë.O'Neil@example.com", "sso:auth0|100%41 x"] {
            let mut headers = HeaderMap::new();
            DecidedBy::write(operator, &mut headers);
            assert_eq!(headers.keys().find_map(DecidedBy::read).as_deref(), Some(operator));
            DecidedBy::remove(&mut headers);
            assert!(headers.is_empty());
        }
    }
}
