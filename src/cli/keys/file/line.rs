//! Reads a file without a header row: `ID TOKEN # COMMENT` or `ID TOKEN: STATUS BODY` on each line.

use serde::de::IgnoredAny;

use super::row::{self, Expected, Line, Lines, MAX_TITLES};
use crate::captured::sheet::DELIMITERS;

pub(super) fn read(text: &str, expected: Expected) -> Lines<'_> {
    let lines = (1..).zip(text.lines().map(str::trim));
    let lines = lines.filter(|(_, line)| !row::is_blank(line) && !line.starts_with('#'));
    let is_key = |(_, line): (u64, &str)| row::mentions_key(line) || row::is_id(first_word(line).0);
    // Without any key, this is the wrong file, and each line is a mistake.
    let titles = lines.clone().take(MAX_TITLES + 1).position(is_key).unwrap_or_default();
    let keys = lines.clone().skip(titles).map(move |(number, line)| {
        (number, key(line, expected).map_err(|wrong| format!("{wrong}; {}", expected.advice())))
    });
    Box::new(lines.take(titles).map(|(number, _)| (number, Ok(Line::Title))).chain(keys))
}

fn key(line: &str, expected: Expected) -> Result<Line, String> {
    // A spreadsheet can have the whole line in one cell.
    let whole = DELIMITERS.iter().find_map(|delimiter| only_cell(line, *delimiter));
    let line = whole.as_deref().unwrap_or(line);
    let (id, rest) = first_word(line);
    let (second, after) = first_word(rest);
    if expected == Expected::Ids {
        let is_end =
            |text: &str| row::is_blank(text) || text.trim_start_matches('"').starts_with('#');
        return if row::is_blank(rest) {
            expected.key(id, None, "", "")
        } else if is_end(after) && !second.ends_with(':') {
            expected.key(id, Some(second), "", "")
        } else {
            Err("there is more than a key id and its token".to_owned())
        };
    }
    let has_token = row::status(second).is_none() && row::status(first_word(after).0).is_some();
    let (token, rest) = if has_token { (Some(second), after) } else { (None, rest) };
    let status = first_word(rest).0;
    let rest = &rest[status.len()..];
    let delimiter = rest.chars().next().filter(|c| DELIMITERS.contains(c));
    let written =
        rest.trim_start_matches(|c| matches!(c, ' ' | '\t' | ',') || Some(c) == delimiter);
    let next_cell = delimiter.and_then(|delimiter| written.split_once(delimiter));
    if !has_token && next_cell.is_some_and(|(cell, _)| row::status(cell).is_some()) {
        return Err("two cells could be the status".to_owned());
    }
    let body = body(written, delimiter, line.starts_with('"'), expected)?;
    expected.key(id, token, status, &body)
}

/// Takes the body from the rest of a line. `delimiter` is the one before it, unless that is a space.
fn body(
    written: &str,
    delimiter: Option<char>,
    quotes_all: bool,
    expected: Expected,
) -> Result<String, String> {
    let is_verbatim = row::check_json(written.as_bytes()).is_ok()
        || (expected == Expected::Text && delimiter.is_none());
    if is_verbatim && !quotes_all {
        return Ok(written.to_owned());
    }
    if let Some(cell) = only_cell(written, delimiter.unwrap_or(',')) {
        return Ok(cell);
    }
    if written.starts_with("\"{") || written.starts_with("\"[") {
        return Err("more columns or lines follow the body, which needs a header row".to_owned());
    }
    // The end of an object or array is certain, so empty cells or a comment can follow it.
    let mut values = serde_json::Deserializer::from_str(written).into_iter::<IgnoredAny>();
    if written.starts_with(['{', '[']) && matches!(values.next(), Some(Ok(_))) {
        let (json, rest) = written.split_at(values.byte_offset());
        let rest = rest.trim_start_matches(is_separator);
        if rest.is_empty() || rest.starts_with('#') {
            return Ok(json.to_owned());
        }
    }
    Ok(written.trim_end_matches(|c| Some(c) == delimiter).to_owned())
}

/// The content of a text that is one cell in quotes, followed only by empty cells.
fn only_cell(text: &str, delimiter: char) -> Option<String> {
    let quoted = text.strip_prefix('"')?;
    let cell = row::cells(text, delimiter).get(0).unwrap_or_default().to_owned();
    // The reader also accepts broken quotes, so this compares its result with the text.
    let rest = quoted.strip_prefix(&cell.replace('"', "\"\""))?.strip_prefix('"')?;
    row::is_blank(rest).then_some(cell)
}

fn first_word(text: &str) -> (&str, &str) {
    let text = text.trim_start_matches(is_separator);
    let (word, rest) = text.split_once(is_separator).unwrap_or((text, ""));
    (word, rest.trim_start_matches(is_separator))
}

fn is_separator(c: char) -> bool {
    c.is_whitespace() || DELIMITERS.contains(&c)
}
