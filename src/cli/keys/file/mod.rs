//! Reads the files of `--answers` and `--ids`, as editors and spreadsheets save them.
//!
//! A file with a header row is a [`sheet`]. Any other has one key per [`line`](mod@line). Decisions are
//! final, so one mistake refuses the whole file.

mod line;
mod row;
mod sheet;
#[cfg(test)]
mod tests;

use std::{borrow::Cow, path::Path};

use self::row::Line;
pub(super) use self::{
    row::{Expected, Row, check_json},
    sheet::write as write_csv,
};
use super::{Failed, input, table::SHOWN, usage};

/// The keys of a file.
#[derive(Debug)]
pub(super) struct Listed {
    pub(super) rows: Vec<Row>,
    /// Names the lines that were skipped.
    pub(super) note: String,
}

pub(super) fn read(file: &Path, expected: Expected) -> Result<Listed, Failed> {
    parse(&input::list(file)?, expected).map_err(|mistakes| {
        let shown = mistakes.iter().take(SHOWN);
        let mut lines: Vec<_> = shown
            .map(|(line, wrong)| format!("{}, line {line}: {wrong}", file.display()))
            .collect();
        if mistakes.len() > SHOWN {
            lines.push(format!("… and {} more", mistakes.len() - SHOWN));
        }
        usage(&(lines.join("\n") + "\nnothing was changed"))
    })
}

/// Returns the keys, or all mistakes with the numbers of their lines.
fn parse(bytes: &[u8], expected: Expected) -> Result<Listed, Vec<(u64, String)>> {
    const NOT_UTF8: &str = "the text is not UTF-8; save the file as UTF-8 text or as CSV UTF-8";
    if bytes.iter().take(64).any(|byte| *byte == 0) {
        return Err(vec![(1, NOT_UTF8.to_owned())]);
    }
    // Another encoding does no harm in titles and notes.
    let text = String::from_utf8_lossy(bytes);
    let is_lossy = matches!(text, Cow::Owned(_));
    let text = text.replace("\r\r\n", "\n").replace("\r\n", "\n").replace('\r', "\n");
    let lines = sheet::read(&text, expected).unwrap_or_else(|| line::read(&text, expected));

    let (mut rows, mut mistakes, mut notes) = (Vec::new(), Vec::new(), Vec::new());
    let mut unanswered = 0_usize;
    for (number, line) in lines {
        match line {
            Ok(Line::Key(row)) if is_lossy && row.body.contains(char::REPLACEMENT_CHARACTER) => {
                mistakes.push((number, NOT_UTF8.to_owned()));
            }
            Ok(Line::Key(row)) => rows.push(row),
            Ok(Line::Title) => notes.push(format!("skipped line {number} as a title\n")),
            Ok(Line::Unanswered) => unanswered += 1,
            Err(wrong) => mistakes.push((number, wrong)),
        }
    }
    if unanswered > 0 {
        notes.push(format!("rows without a status, whose keys stay as they are: {unanswered}\n"));
    }
    if mistakes.is_empty() { Ok(Listed { rows, note: notes.concat() }) } else { Err(mistakes) }
}
