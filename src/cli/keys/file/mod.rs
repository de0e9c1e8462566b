//! Reads the files of `--answers` and `--ids`, as editors and spreadsheets save them.
//!
//! A file with a header row is a [`sheet`]. Any other has one key per [`line`](mod@line). Decisions are
//! final, so one mistake refuses the whole file.

mod line;
mod row;
pub(super) mod sheet;
#[cfg(test)]
mod tests;

use std::path::Path;

use self::row::Line;
pub(super) use self::{
    row::{Expected, Row, check_json, promise_json},
    sheet::write_with_results as write_csv_with_results,
};
use super::{Failed, input, table::SHOWN, usage};
use crate::captured;

/// The keys of a file.
#[derive(Debug)]
pub(super) struct Listed {
    pub(super) rows: Vec<Row>,
    /// Names the lines that were skipped.
    pub(super) note: String,
}

/// The first mistakes of a file with the numbers of their lines, and how many follow.
#[derive(Debug)]
struct Mistakes {
    first: Vec<(u64, String)>,
    more: usize,
}

pub(super) fn read(file: &Path, expected: Expected) -> Result<Listed, Failed> {
    parse(input::list(file)?, expected).map_err(|mistakes| {
        let mut lines: Vec<_> = mistakes
            .first
            .iter()
            .map(|(line, wrong)| format!("{}, line {line}: {wrong}", file.display()))
            .collect();
        if mistakes.more > 0 {
            lines.push(format!("… and {} more", mistakes.more));
        }
        usage(&(lines.join("\n") + "\nnothing was changed"))
    })
}

fn parse(bytes: Vec<u8>, expected: Expected) -> Result<Listed, Mistakes> {
    const NOT_UTF8: &str = "the text is not UTF-8; save the file as UTF-8 text or as CSV UTF-8";
    let is_lossy = str::from_utf8(&bytes).is_err();
    let Some(text) = captured::sheet::text(bytes) else {
        return Err(Mistakes { first: vec![(1, NOT_UTF8.to_owned())], more: 0 });
    };
    let lines = sheet::read(&text, expected).unwrap_or_else(|| line::read(&text, expected));

    let (mut rows, mut mistakes, mut notes) = (Vec::new(), Vec::new(), Vec::new());
    let (mut unanswered, mut more) = (0_usize, 0);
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
        if mistakes.len() > SHOWN {
            mistakes.pop();
            more += 1;
        }
    }
    if unanswered > 0 {
        notes.push(format!("rows without a status, whose keys stay as they are: {unanswered}\n"));
    }
    if mistakes.is_empty() {
        Ok(Listed { rows, note: notes.concat() })
    } else {
        Err(Mistakes { first: mistakes, more })
    }
}
