//! Reads tables as spreadsheets, databases and providers save them.

use std::{borrow::Cow, path::Path};

use csv::ReaderBuilder;
use oncegate_core::text;

use super::argument;

pub(crate) const DELIMITERS: [char; 4] = [',', ';', '\t', '|'];

/// Reads a whole file, and converts it if it is UTF-16. `-` is standard input.
pub(crate) fn read(file: &Path, max_bytes: u64) -> Result<Vec<u8>, String> {
    let bytes = argument::read(file, max_bytes)?;
    // A large file is not copied without need.
    let changed = Some(text::to_utf8(&bytes)).filter(|utf8| **utf8 != *bytes).map(Cow::into_owned);
    Ok(changed.unwrap_or(bytes))
}

/// The text of a file, with `\n` at the end of each line. `None` for a file like a workbook, which is no text.
///
/// Each invalid byte becomes U+FFFD, because another encoding does no harm in titles and notes.
pub(crate) fn text(bytes: Vec<u8>) -> Option<String> {
    if bytes.iter().take(64).any(|byte| *byte == 0) {
        return None;
    }
    let mut text = String::from_utf8_lossy_owned(bytes);
    for line_end in ["\r\r\n", "\r\n", "\r"] {
        if text.contains(line_end) {
            text = text.replace(line_end, "\n");
        }
    }
    Some(text)
}

/// Makes readers for rows of any length.
pub(crate) fn reader(delimiter: char) -> ReaderBuilder {
    let mut builder = ReaderBuilder::new();
    builder.delimiter(u8::try_from(delimiter).expect("all delimiters are ASCII"));
    builder.has_headers(false).flexible(true);
    builder
}
