//! Prepares the texts of users and their clients for comparisons, messages and spreadsheets.

use std::borrow::Cow;

use unicode_normalization::{UnicodeNormalization as _, char::is_combining_mark};

use crate::admin::verdict::words::{self, printable, trim};

/// Characters of a cell in a message.
const MAX_QUOTED: usize = 100;

/// Has one spelling for each accented letter.
pub(super) fn composed(text: &str) -> Cow<'_, str> {
    if text.is_ascii() { text.into() } else { text.nfc().collect::<String>().into() }
}

/// For comparisons of the names of columns, and of statuses, which ignore case and spacing.
pub(super) fn folded(text: &str) -> Cow<'_, str> {
    if text.bytes().all(|byte| byte.is_ascii_graphic() && !byte.is_ascii_uppercase()) {
        return text.into();
    }
    if text.bytes().all(|byte| byte.is_ascii_graphic()) {
        return text.to_ascii_lowercase().into();
    }
    let lowercase = composed(trim(text)).to_lowercase();
    lowercase.split_whitespace().collect::<Vec<_>>().join(" ").into()
}

/// A reference without what an API or a spreadsheet may change: case, accents, punctuation and leading zeros.
pub(super) fn simplified(reference: &str) -> String {
    let mut simple = if reference.is_ascii() {
        reference.to_ascii_uppercase()
    } else {
        let letters = reference.nfkd().filter(|c| !is_combining_mark(*c));
        letters.flat_map(char::to_lowercase).flat_map(char::to_uppercase).collect()
    };
    simple.retain(char::is_alphanumeric);
    simple.drain(..simple.len() - simple.trim_start_matches('0').len());
    if simple.is_empty() && !reference.is_empty() {
        simple.push('0');
    }
    simple
}

/// For a message.
pub(super) fn quoted(text: &str) -> String {
    let end = text.char_indices().nth(MAX_QUOTED).map_or(text.len(), |(place, _)| place);
    format!("`{}{}`", printable(&text[..end]), if end < text.len() { "…" } else { "" })
}

/// Keeps a spreadsheet from running or rounding a value.
pub(super) fn as_text(value: &str) -> String {
    if value.is_empty() { String::new() } else { format!("'{}", in_one_cell(value)) }
}

/// In many locales, a semicolon begins another cell, which could be a formula.
pub(super) fn in_one_cell(value: &str) -> String {
    printable(value).replace(';', ";'")
}

/// Like `1 key` or `1,020 keys`.
pub(super) fn several(count: usize, thing: &str) -> String {
    words::several(count as u64, thing)
}

/// Like `1 key is` or `2 keys are`.
pub(super) fn counted(count: usize, one: &str, many: &str) -> String {
    words::counted(count as u64, one, many)
}

/// Like `1,020`.
pub(super) fn number(count: usize) -> String {
    words::grouped(count as u64)
}
