//! Prints a list as CSV, once the names of all references are known.

use std::{
    collections::BTreeMap,
    io::{self, Write},
};

use csv::{ErrorKind, Writer};
use serde::Deserialize;

use super::{Format, Omissions, Spool, Stopped};
use crate::{
    admin::types::Key,
    cli::keys::file::sheet::{self, FACTS},
};

#[derive(Default)]
pub(in crate::cli::keys) struct Csv {
    /// The place of each reference in a spooled row. A row ends early if later keys have added names.
    places: BTreeMap<String, usize>,
    rows: Spool,
}

#[derive(Deserialize)]
#[serde(from = "Key")]
pub(in crate::cli::keys) struct Cells {
    fixed: Vec<String>,
    references: Vec<(String, String)>,
}

/// The library's own conversion would hide that a pipe was closed.
fn write_error(error: csv::Error) -> io::Error {
    if let ErrorKind::Io(cause) = error.kind() {
        return io::Error::new(cause.kind(), error);
    }
    error.into()
}

impl Format for Csv {
    type Key = Cells;

    fn add(&mut self, key: Cells, _out: &mut impl Write) -> Result<(), Stopped> {
        let (first_place, mut cells) = (key.fixed.len(), key.fixed);
        for (name, cell) in key.references {
            let new_place = first_place + self.places.len();
            let place = *self.places.entry(name).or_insert(new_place);
            cells.resize(cells.len().max(place + 1), String::new());
            cells[place] = cell;
        }
        Ok(self.rows.push(&cells)?)
    }

    fn finish(self, omissions: Omissions, out: &mut impl Write) -> Result<(), Stopped> {
        let titles = sheet::titles(&FACTS, self.places.keys());
        let fixed_places = 0..titles.len() - self.places.len();
        let places: Vec<usize> = fixed_places.chain(self.places.into_values()).collect();
        let rows = self.rows.into_rows()?;
        let mut writer = Writer::from_writer(out);
        writer.write_record(titles).map_err(write_error)?;
        for row in rows {
            let row = row?;
            let cells: Vec<&str> = row.cells().collect();
            let cells = places.iter().map(|place| cells.get(*place).copied().unwrap_or_default());
            writer.write_record(cells).map_err(write_error)?;
        }
        writer.flush()?;
        // A spreadsheet must not get them as rows.
        omissions.write(&mut io::stderr())
    }
}

impl From<Key> for Cells {
    fn from(key: Key) -> Self {
        let fixed = sheet::fixed_cells(&key, &FACTS);
        let references = key.references.into_iter();
        let references = references.map(|(name, value)| (name, sheet::cell(Some(&value))));
        Self { fixed, references: references.collect() }
    }
}
