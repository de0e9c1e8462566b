//! Reads the rows of an export by the columns that a route names for it.

mod columns;
mod excerpts;
mod sources;
mod table;
mod words;

use std::{hash::BuildHasher as _, rc::Rc};

use csv::StringRecord;
use foldhash::{HashMap, HashSet, quality::FixedState};

pub(crate) use self::sources::Sources;
use self::{
    columns::Columns,
    excerpts::{Excerpt, Excerpts},
    table::Table,
};
pub(super) use self::{
    sources::{File, Source},
    table::{Header, columns},
};
use super::{
    names::{Name, Names},
    plan::Layout,
};
use crate::admin::verdict::words::trim;

#[derive(Debug)]
pub(super) struct Export<'a> {
    pub(super) layout: &'a Layout,
    pub(super) source: &'a Source,
    pub(super) parts: Vec<Part<'a>>,
    /// A row that two pages repeat must not make up for one that both lack.
    pub(super) different_rows: usize,
    /// The statuses of the rows, and their signs of refunds.
    words: Names,
}

/// One file of an export.
#[derive(Debug)]
pub(super) struct Part<'a> {
    pub(super) table: Table<'a>,
    pub(super) rows: Vec<Row>,
    pub(super) refund_columns: Vec<String>,
    excerpts: Excerpts<'a>,
}

#[derive(Debug)]
pub(super) struct Row {
    /// The number of its file, and its line there.
    pub(super) place: (u32, u32),
    /// This and `order` are among the names of the keys, or else [`Name::OTHER`].
    pub(super) reference: Name,
    pub(super) order: Name,
    /// The whole cell in which the reference is.
    cell: Excerpt,
    id: Excerpt,
    time: Excerpt,
    pub(super) status: Name,
    pub(super) meaning: Meaning,
    /// The column and the text of each cell that may show a refund, one on each line.
    signs: Name,
    /// Whether its status or its type says that it is a refund.
    pub(super) is_refund: bool,
    /// Whether the file ends in or before a cell that is read, without a newline.
    pub(super) may_be_cut: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Meaning {
    Paid,
    Failed,
    Other,
}

/// All cells of one row.
#[derive(Clone, Debug)]
pub(super) struct Cells {
    pub(super) header: Rc<Header>,
    cells: StringRecord,
}

// === impl Export ===

impl<'a> Export<'a> {
    /// `of_keys` has the references and the orders of all keys.
    pub(super) fn read(
        source: &'a Source,
        layout: &'a Layout,
        of_keys: &Names,
    ) -> Result<Self, String> {
        let (mut words, mut parts, mut digests) = (Names::new(), Vec::new(), Vec::new());
        for (number, file) in (0..).zip(&source.files) {
            let table = Table::find(file, &columns::needed(layout))?;
            let columns = Columns::new(&table.header, layout, of_keys);
            let (mut rows, mut excerpts) =
                (Vec::with_capacity(table.lines()), Excerpts::new(table.body));
            digests.reserve(rows.capacity());
            table.for_each(|record| {
                if let Some(row) = columns.row(number, &record, &mut words, &mut excerpts) {
                    rows.push(row);
                    digests.push(digest(record.cells));
                }
            })?;
            if excerpts.is_too_large() {
                return Err(format!("{} has over 4 GiB as text", file.path.display()));
            }
            let refund_columns = columns.of_refunds();
            parts.push(Part { table, rows, refund_columns, excerpts });
        }
        digests.sort_unstable();
        digests.dedup();
        Ok(Self { layout, source, parts, different_rows: digests.len(), words })
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = &Row> {
        self.parts.iter().flat_map(|part| &part.rows)
    }

    /// The text of a status.
    pub(super) fn text(&self, name: Name) -> &str {
        self.words.text(name)
    }

    fn excerpt(&self, row: &Row, excerpt: Excerpt) -> &str {
        self.parts[row.place.0 as usize].excerpts.get(excerpt)
    }

    pub(super) fn id_of(&self, row: &Row) -> &str {
        self.excerpt(row, row.id)
    }

    pub(super) fn time_of(&self, row: &Row) -> &str {
        self.excerpt(row, row.time)
    }

    /// The whole cell in which the reference is.
    pub(super) fn cell_of(&self, row: &Row) -> &str {
        self.excerpt(row, row.cell)
    }

    pub(super) fn reference_of(&self, row: &Row) -> &str {
        columns::reference_in(self.cell_of(row), self.layout)
    }

    pub(super) fn refund_signs(&self, row: &Row) -> impl Iterator<Item = &str> {
        self.text(row.signs).lines()
    }

    /// Like `line 7 of shop.csv`.
    pub(super) fn line_of(&self, row: &Row) -> String {
        let (file, line) = row.place;
        format!("line {line} of {}", self.source.files[file as usize].path.display())
    }

    /// Reads the rows at these places again, because a [`Row`] keeps only a few cells.
    pub(super) fn cells(&self, places: &HashSet<(u32, u32)>) -> HashMap<(u32, u32), Cells> {
        let mut found = HashMap::default();
        for (number, Part { table, .. }) in (0..).zip(&self.parts) {
            let read = table.for_each(|record| {
                if places.contains(&(number, record.line)) {
                    let cells = record.cells.iter().map(trim).collect();
                    found.insert(
                        (number, record.line),
                        Cells { header: Rc::clone(&table.header), cells },
                    );
                }
            });
            read.expect("the same text was read before");
        }
        found
    }
}

/// Is the same for equal rows, however their files pad them.
fn digest(cells: &StringRecord) -> u64 {
    let filled = cells.iter().map(trim).enumerate().filter(|(_, cell)| !cell.is_empty());
    filled.fold(0, |digest, cell| FixedState::default().hash_one((digest, cell)))
}

// === impl Row ===

impl Row {
    pub(super) fn is_paid(&self) -> bool {
        self.meaning == Meaning::Paid
    }

    pub(super) fn has_failed(&self) -> bool {
        self.meaning == Meaning::Failed
    }
}

// === impl Cells ===

impl Cells {
    pub(super) fn get(&self, column: &str) -> &str {
        self.header.place(column).and_then(|place| self.cells.get(place)).unwrap_or_default()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &str> {
        self.cells.iter().take(self.header.titles.len())
    }
}
