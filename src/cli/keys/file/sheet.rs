//! Writes keys as CSV, and reads them again by the names of the columns.

use std::{collections::BTreeSet, iter};

use csv::{Position, StringRecord, Writer};

use super::row::{self, Expected, Line, Lines, MAX_TITLES, TOKEN_PREFIX};
use crate::{
    admin::{types::Key, verdict::words::printable},
    captured::sheet::DELIMITERS,
    cli::keys::table::matched,
};

/// The title of a column, and its cell for a key.
pub(in crate::cli::keys) type Fact = (&'static str, fn(&Key) -> String);

/// The columns that help to find a payment at the API.
pub(in crate::cli::keys) const FACTS: [Fact; 9] = [
    ("state", |key| cell(Some(key.state.as_str()))),
    ("route", |key| cell(Some(&key.route))),
    ("since", |key| cell(Some(&key.since))),
    ("cause", |key| cell(key.cause.as_deref())),
    ("method", |key| cell(key.request.method.as_deref())),
    ("path", |key| cell(key.request.path.as_deref())),
    ("key", |key| cell(key.request.key.as_deref())),
    ("request_id", |key| cell(Some(&key.request_id))),
    ("probe", |key| cell(key.probe_code())),
];

const RESULT: Fact =
    ("result", |key| cell(key.status().map(|status| status.to_string()).as_deref()));

#[derive(Clone, Copy, PartialEq, Eq)]
enum Column {
    Id,
    Token,
    Status,
    Body,
    Headers,
    Other,
}

/// Formats the matches of a search, and adds the columns `result`, with the status of each stored response,
/// and `matched`.
pub(in crate::cli::keys) fn write_with_results(keys: &[&Key]) -> String {
    const INFALLIBLE: &str = "rows of text and of equal length are written to memory";
    let facts = [&FACTS[..], &[RESULT]].concat();
    let mut writer = Writer::from_writer(Vec::new());
    let references: BTreeSet<&String> = keys.iter().flat_map(|key| key.references.keys()).collect();
    let mut titles = titles(&facts, references.iter().copied());
    titles.push("matched".to_owned());
    writer.write_record(titles).expect(INFALLIBLE);
    for key in keys {
        let mut cells = fixed_cells(key, &facts);
        cells.extend(
            references.iter().map(|name| cell(key.references.get(*name).map(String::as_str))),
        );
        cells.push(as_text(&matched(key.matched.as_ref())));
        writer.write_record(cells).expect(INFALLIBLE);
    }
    String::from_utf8(writer.into_inner().expect(INFALLIBLE)).expect(INFALLIBLE)
}

/// The operator fills in `status` and `body`. References come last, so that the other columns are always
/// in the same place.
pub(in crate::cli::keys) fn titles<'a>(
    facts: &[Fact],
    references: impl Iterator<Item = &'a String>,
) -> Vec<String> {
    let names = ["id", "fencing_token"].into_iter().chain(facts.iter().map(|(name, _)| *name));
    let names = names.chain(["status", "body"]).map(str::to_owned);
    names.chain(references.map(|name| format!("ref.{name}"))).collect()
}

/// The cells of a key that come before its references.
pub(in crate::cli::keys) fn fixed_cells(key: &Key, facts: &[Fact]) -> Vec<String> {
    let mut cells = vec![printable(&key.id), format!("{TOKEN_PREFIX}{}", key.fencing_token)];
    cells.extend(facts.iter().map(|(_, cell)| cell(key)));
    cells.extend([String::new(), String::new()]);
    cells
}

pub(in crate::cli::keys) fn cell(fact: Option<&str>) -> String {
    fact.map_or_default(|it| as_text(&printable(it)))
}

/// Keeps a spreadsheet from running or rounding a value that a client chose. In many locales, a
/// semicolon begins another cell.
fn as_text(value: &str) -> String {
    let mut text = String::with_capacity(value.len() + 2);
    for part in value.split(';') {
        let is_formula = part.trim_start_matches([' ', '"']).starts_with(['=', '+', '-', '@']);
        if is_formula || is_converted(part) {
            text.push('\'');
        }
        text.push_str(part);
        text.push(';');
    }
    text.pop();
    text
}

/// Whether a spreadsheet may take `cell` for a number, a date, a time or a truth value.
fn is_converted(cell: &str) -> bool {
    const MONTHS: &str =
        "january february march april may june july august september october november december";
    let cell = cell.trim().to_ascii_lowercase();
    let is_month = |word: &str| word.len() >= 3 && MONTHS.split(' ').any(|it| it.starts_with(word));
    let mut words = cell.split(|c: char| !c.is_alphabetic());
    let is_numeric = cell.contains(|c: char| c.is_ascii_digit())
        && words.all(|word| matches!(word, "" | "am" | "pm") || is_month(word));
    is_numeric || cell.parse::<f64>().is_ok() || cell.parse::<bool>().is_ok()
}

/// `None` if the text has no header row above its first key.
pub(super) fn read(text: &str, expected: Expected) -> Option<Lines<'_>> {
    let (mut lines, mut rest) = (Vec::new(), text);
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        rest = &rest[line.len()..];
        if row::is_blank(line) || line.starts_with("# ") {
            continue;
        }
        if row::mentions_key(line) || lines.len() > MAX_TITLES {
            break;
        }
        let Some(header) = DELIMITERS.iter().find_map(|delimiter| Header::parse(line, *delimiter))
        else {
            lines.push((number, Ok(Line::Title)));
            continue;
        };
        let rows: Lines<'_> = match header.check(expected) {
            Ok(()) => header.into_rows(rest, number, expected),
            Err(wrong) => Box::new(iter::once((number, Err(wrong)))),
        };
        return Some(Box::new(lines.into_iter().chain(rows)));
    }
    None
}

struct Header {
    delimiter: char,
    columns: Vec<Column>,
}

// === impl Header ===

impl Header {
    fn parse(line: &str, delimiter: char) -> Option<Self> {
        let columns: Vec<_> = row::cells(line, delimiter).iter().map(Column::named).collect();
        (columns.len() > 1 && columns.contains(&Column::Id)).then_some(Self { delimiter, columns })
    }

    /// Requires each column whose values could hide under another name: a token or a body would be lost.
    fn check(&self, expected: Expected) -> Result<(), String> {
        let (has_others, answers) =
            (self.columns.contains(&Column::Other), expected != Expected::Ids);
        // `keys reconcile` writes that column only for keys that have paid, also if their status is empty.
        if !answers && self.columns.contains(&Column::Headers) {
            return Err(
                "this file has the column `response_headers`, so its payments have run".to_owned()
            );
        }
        for (column, name, is_required) in [
            (Column::Id, "id", true),
            (Column::Token, "fencing_token", has_others),
            (Column::Status, "status", answers),
            (Column::Body, "body", answers && has_others),
            (Column::Headers, "response_headers", false),
        ] {
            match self.columns.iter().filter(|it| **it == column).count() {
                0 if is_required => return Err(format!("the header has no column `{name}`")),
                0 | 1 => {}
                _ => return Err(format!("the header has the column `{name}` twice")),
            }
        }
        Ok(())
    }

    /// Reads the `text` below the header, which is on line `header_line`.
    fn into_rows(self, text: &str, header_line: u64, expected: Expected) -> Lines<'_> {
        let (mut reader, mut cells) = (row::reader(text, self.delimiter), StringRecord::new());
        let offset = |at: &Position| usize::try_from(at.byte()).expect("the text is in memory");
        Box::new(iter::from_fn(move || {
            loop {
                let start = reader.position().clone();
                if !reader
                    .read_record(&mut cells)
                    .expect("the text is UTF-8, and rows have any length")
                {
                    return None;
                }
                let written = &text[offset(&start)..offset(reader.position())];
                let empty_lines = written.bytes().take_while(|byte| *byte == b'\n').count();
                let number = header_line + start.line() + empty_lines as u64;
                let is_header =
                    self.cell(&cells, Column::Id).map(Column::named) == Some(Column::Id);
                // An open quote takes the following rows into its cell.
                if cells.iter().any(|cell| cell.contains('\n'))
                    && written.matches('"').count() % 2 == 1
                {
                    return Some((number, Err("a quote is not closed".to_owned())));
                }
                if !(is_header || row::is_blank(written) || written.trim().starts_with('#')) {
                    return Some((number, self.row(&cells, expected)));
                }
            }
        }))
    }

    fn row(&self, cells: &StringRecord, expected: Expected) -> Result<Line, String> {
        if cells.iter().skip(self.columns.len()).any(|cell| !cell.is_empty()) {
            return Err(
                "the row has more cells than the header; name each column, and quote the body"
                    .to_owned(),
            );
        }
        let [id, status, body] = [Column::Id, Column::Status, Column::Body]
            .map(|column| self.cell(cells, column).unwrap_or_default());
        if expected != Expected::Ids && row::is_id(id) && status.is_empty() && body.is_empty() {
            return Ok(Line::Unanswered);
        }
        let line = expected.key(id, self.cell(cells, Column::Token), status, body)?;
        match (line, self.cell(cells, Column::Headers)) {
            (Line::Key(row), Some(headers)) => row.with_headers(headers).map(Line::Key),
            (line, _) => Ok(line),
        }
    }

    /// `None` if the header has no such column.
    fn cell<'a>(&self, cells: &'a StringRecord, column: Column) -> Option<&'a str> {
        let place = self.columns.iter().position(|it| *it == column)?;
        Some(cells.get(place).unwrap_or_default())
    }
}

// === impl Column ===

impl Column {
    fn named(name: &str) -> Self {
        match &*name.replace(|c: char| !c.is_alphanumeric(), "").to_lowercase() {
            "id" | "keyid" => Self::Id,
            "fencingtoken" | "token" => Self::Token,
            "status" => Self::Status,
            "body" => Self::Body,
            "responseheaders" => Self::Headers,
            _ => Self::Other,
        }
    }
}
