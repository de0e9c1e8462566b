//! Finds the header of an export, and reads the rows below it. Each cell stays text.

use std::rc::Rc;

use csv::{Position, StringRecord};

use super::sources::File;
use crate::{
    admin::verdict::words::trim,
    captured::sheet::{self, DELIMITERS},
    reconcile::text::{folded, number, quoted},
};

/// Lines above the header.
const MAX_TITLES: usize = 50;
const MAX_COLUMNS: usize = 1000;
const MAX_LINES: u32 = 10_000_000;

#[derive(Debug)]
pub(in crate::reconcile) struct Table<'a> {
    pub(in crate::reconcile) file: &'a File,
    pub(super) header: Rc<Header>,
    /// The text below the header.
    pub(super) body: &'a str,
}

#[derive(Debug)]
pub(in crate::reconcile) struct Header {
    line: u32,
    delimiter: char,
    /// As they are written.
    pub(in crate::reconcile) titles: Vec<String>,
    /// The folded titles.
    pub(super) names: Vec<String>,
}

pub(super) struct Record<'a> {
    pub(super) line: u32,
    pub(super) written: &'a str,
    pub(super) cells: &'a StringRecord,
    /// The column in which the file ends, if it has no final newline.
    pub(super) cut_place: Option<usize>,
}

/// Each of the first lines, split by each delimiter, with the text below it.
fn candidates(file: &File) -> Result<Vec<(Header, &str)>, String> {
    let path = file.path.display();
    let mut rest = match &file.text {
        None => return Err(format!("{path} is not text; save it as CSV in UTF-8")),
        Some(text) if trim(text).is_empty() => {
            return Err(format!("{path} is empty; export it again"));
        }
        Some(text) => &**text,
    };
    let mut all = Vec::new();
    for (number, line) in (1..).zip(rest.split_inclusive('\n').take(MAX_TITLES + 1)) {
        rest = &rest[line.len()..];
        let headers =
            DELIMITERS.iter().filter_map(|delimiter| Header::of(number, line, *delimiter));
        all.extend(headers.map(|header| (header, rest)));
    }
    Ok(all)
}

/// The titles of the first line that is about as wide as the widest one.
pub(in crate::reconcile) fn columns(file: &File) -> Result<Vec<String>, String> {
    let mut lines: Vec<_> =
        candidates(file)?.into_iter().map(|(header, _)| header.titles).collect();
    for titles in &mut lines {
        titles.retain(|title| !title.is_empty());
    }
    let widest = lines.iter().map(Vec::len).max().unwrap_or_default();
    // One column can lack its title.
    Ok(lines.into_iter().find(|titles| titles.len() + 1 >= widest).unwrap_or_default())
}

// === impl Table ===

impl<'a> Table<'a> {
    /// The header is the first line that has all `needed` columns.
    pub(super) fn find(file: &'a File, needed: &[&String]) -> Result<Self, String> {
        let path = file.path.display();
        let lacking = |header: &Header| {
            let lacking = needed.iter().filter(|name| header.place(name).is_none());
            let mut names: Vec<_> = lacking.map(|name| quoted(name)).collect();
            names.dedup();
            names
        };
        let best = candidates(file)?.into_iter().min_by_key(|(header, _)| lacking(header).len());
        let (header, body) =
            best.ok_or_else(|| format!("{path} has over {MAX_COLUMNS} columns"))?;
        if !lacking(&header).is_empty() {
            let titles: Vec<_> =
                columns(file)?.iter().take(50).map(|title| quoted(title)).collect();
            return Err(format!(
                "{path} has no column {} in its first {} lines; check the names, and that it is \
                 UTF-8. It seems to have {}",
                lacking(&header).join(", "),
                MAX_TITLES + 1,
                titles.join(", "),
            ));
        }
        for name in needed {
            if header.names.iter().filter(|other| **other == folded(name)).count() > 1 {
                let (name, line) = (quoted(name), header.line);
                return Err(format!(
                    "line {line} of {path} has the column {name} twice; rename one"
                ));
            }
        }
        // The reader would skip the byte order mark of a joined file here, but count its bytes.
        Ok(Self { file, header: Rc::new(header), body: body.trim_start_matches('\u{feff}') })
    }

    /// Counts them up to the limit.
    pub(super) fn lines(&self) -> usize {
        self.body.lines().take(MAX_LINES as usize).count()
    }

    /// Leaves out empty rows, and the headers that joined files repeat.
    pub(super) fn for_each(&self, mut each: impl FnMut(Record<'_>)) -> Result<(), String> {
        let (path, header) = (self.file.path.display(), &self.header);
        let mut reader = sheet::reader(header.delimiter).from_reader(self.body.as_bytes());
        let offset = |at: &Position| usize::try_from(at.byte()).expect("the text is in memory");
        let mut cells = StringRecord::new();
        loop {
            let start = reader.position().clone();
            if !reader.read_record(&mut cells).expect("the text is UTF-8, and rows have any length")
            {
                return Ok(());
            }
            let with_empty_lines = &self.body[offset(&start)..offset(reader.position())];
            let written = with_empty_lines.trim_start_matches('\n');
            let line = start.line() + (with_empty_lines.len() - written.len()) as u64;
            let line = u32::try_from(line).ok().filter(|line| *line <= MAX_LINES);
            let too_long = || format!("{path} has over {} lines", number(MAX_LINES as usize));
            let line = header.line + line.ok_or_else(too_long)?;
            if let Some(wrong) = header.damage(written, &cells) {
                return Err(format!("{path} is damaged in line {line}: {wrong}; export it again"));
            }
            if !cells.iter().all(|cell| trim(cell).is_empty()) && !header.is_repeated_in(&cells) {
                let cut_place = (!written.ends_with('\n')).then(|| cells.len() - 1);
                each(Record { line, written, cells: &cells, cut_place });
            }
        }
    }
}

// === impl Header ===

impl Header {
    fn of(line: u32, text: &str, delimiter: char) -> Option<Self> {
        let reader = sheet::reader(delimiter).from_reader(text.as_bytes());
        let cells = reader.into_records().flatten().next().filter(|it| it.len() <= MAX_COLUMNS)?;
        let titles: Vec<_> = cells.iter().map(|cell| trim(cell).to_owned()).collect();
        let names = titles.iter().map(|title| folded(title).into_owned()).collect();
        Some(Self { line, delimiter, titles, names })
    }

    pub(super) fn place(&self, name: &str) -> Option<usize> {
        let name = folded(name);
        self.names.iter().position(|other| *other == name)
    }

    fn is_repeated_in(&self, cells: &StringRecord) -> bool {
        cells.iter().zip(&self.names).all(|(cell, name)| folded(cell) == *name)
    }

    fn damage(&self, written: &str, cells: &StringRecord) -> Option<&'static str> {
        // A stray quote takes the following rows into its cell.
        let holds_rows = |cell: &str| {
            cell.contains('\n') && cell.matches(self.delimiter).count() + 1 >= self.names.len()
        };
        if written.as_bytes().contains(&b'"')
            && (!has_whole_quotes(written, cells) || cells.iter().any(holds_rows))
        {
            return Some("a quote is not closed, or has text or a space beside it");
        }
        let has_more = cells.iter().skip(self.names.len()).any(|cell| !trim(cell).is_empty());
        has_more.then_some("the row has more cells than the header")
    }
}

/// Whether each cell that begins with a quote ends with one. The reader also accepts broken quotes.
fn has_whole_quotes(written: &str, cells: &StringRecord) -> bool {
    let mut rest = written.as_bytes();
    cells.iter().all(|cell| {
        let is_quoted = rest.starts_with(b"\"");
        let length = cell.len() + if is_quoted { cell.matches('"').count() + 2 } else { 0 };
        let is_whole = if is_quoted {
            rest.get(length - 1) == Some(&b'"')
        } else {
            !trim(cell).starts_with('"')
        };
        rest = rest.get(length + 1..).unwrap_or_default();
        is_whole
    })
}

// === impl Record ===

impl<'a> Record<'a> {
    /// A row can end before its last columns.
    pub(super) fn cell(&self, place: usize) -> &'a str {
        trim(self.cells.get(place).unwrap_or_default())
    }
}
