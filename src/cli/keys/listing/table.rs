//! Prints a list as a table, once the widths of its columns are known.

use std::io::Write;

use serde::Deserialize;

use super::{Format, Omissions, Spool, Stopped};
use crate::{
    admin::types::Key,
    cli::keys::{
        columns::Columns,
        table::{COLUMNS, NO_KEYS, cells, columns},
    },
};

pub(in crate::cli::keys) struct Table {
    columns: Columns,
    rows: Spool,
}

#[derive(Deserialize)]
#[serde(from = "Key")]
pub(in crate::cli::keys) struct Cells(Vec<String>);

impl Default for Table {
    fn default() -> Self {
        Self { columns: columns(&COLUMNS), rows: Spool::default() }
    }
}

impl Format for Table {
    type Key = Cells;

    fn add(&mut self, key: Cells, _out: &mut impl Write) -> Result<(), Stopped> {
        self.columns.measure(&key.0);
        Ok(self.rows.push(&key.0)?)
    }

    fn finish(self, omissions: Omissions, out: &mut impl Write) -> Result<(), Stopped> {
        let mut rows = self.rows.into_rows()?.peekable();
        match rows.peek() {
            Some(_) => writeln!(out, "{}", self.columns.header())?,
            None => writeln!(out, "{NO_KEYS}")?,
        }
        for row in rows {
            writeln!(out, "{}", self.columns.line(row?.cells()))?;
        }
        omissions.write(out)
    }
}

impl From<Key> for Cells {
    fn from(key: Key) -> Self {
        Self(cells(&key, &COLUMNS))
    }
}
