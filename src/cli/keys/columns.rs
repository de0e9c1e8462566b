//! Aligns the rows of a table, and leaves out the columns without any value.

use std::iter;

/// A cell without a value.
pub(super) const NOTHING: &str = "-";

/// The columns of a table. Measure all rows before you format the first.
pub(super) struct Columns(Vec<Column>);

struct Column {
    title: &'static str,
    /// In characters.
    width: usize,
    has_value: bool,
}

const GAP: usize = 2;

// === impl Columns ===

impl Columns {
    pub(super) fn new(titles: impl Iterator<Item = &'static str>) -> Self {
        Self(titles.map(|title| Column { title, width: title.len(), has_value: false }).collect())
    }

    pub(super) fn measure(&mut self, cells: &[String]) {
        for (column, cell) in self.0.iter_mut().zip(cells) {
            column.width = column.width.max(cell.chars().count());
            column.has_value |= cell != NOTHING;
        }
    }

    pub(super) fn header(&self) -> String {
        self.line(self.0.iter().map(|column| column.title))
    }

    /// Formats a row that was measured.
    pub(super) fn line<'a>(&self, cells: impl Iterator<Item = &'a str>) -> String {
        let mut line = String::with_capacity(self.0.iter().map(|it| it.width + GAP).sum());
        for (column, cell) in self.0.iter().zip(cells).filter(|(column, _)| column.has_value) {
            line.push_str(cell);
            line.extend(iter::repeat_n(' ', column.width + GAP - cell.chars().count()));
        }
        line.truncate(line.trim_end().len());
        line
    }
}
