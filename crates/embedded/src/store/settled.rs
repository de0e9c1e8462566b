//! Writes the settled values of the file, and the index of those whose outcome is unknown.

use redb::{ReadableTable, Table, TableDefinition, WriteTransaction};

use super::{
    Kind, Place, Row, Totals,
    layout::{HEAD, SETTLED, split_row},
};

/// Place of each unknown value to the note about it. Without this index, listing them would read all
/// values.
pub(super) const UNKNOWN: TableDefinition<'_, (u64, u64), &[u8]> = TableDefinition::new("unknown");

/// The two tables in one transaction.
pub(super) struct Settled<'t> {
    pub(super) rows: Table<'t, (u64, u64), &'static [u8]>,
    pub(super) unknown: Table<'t, (u64, u64), &'static [u8]>,
}

// === impl Settled ===

impl<'t> Settled<'t> {
    pub(super) fn open(transaction: &'t WriteTransaction) -> Result<Self, redb::Error> {
        let (rows, unknown) = (transaction.open_table(SETTLED)?, transaction.open_table(UNKNOWN)?);
        Ok(Self { rows, unknown })
    }

    /// Writes a row in place. It may exist already.
    pub(super) fn insert(&mut self, row: &Row<'_>, totals: &mut Totals) -> Result<(), redb::Error> {
        let place = row.place.to_row();
        let is_new = self.rows.get(place)?.is_none();
        let mut reserved = self.rows.insert_reserve(place, HEAD + row.value.len())?;
        let bytes = reserved.as_mut();
        bytes[0] = row.kind.to_byte();
        bytes[1..HEAD].copy_from_slice(row.key.as_bytes());
        bytes[HEAD..].copy_from_slice(row.value);
        if is_new {
            totals.add(row.kind, row.value.len());
            if row.kind == Kind::Unknown {
                self.unknown.insert(place, &[][..])?;
            }
        }
        Ok(())
    }

    /// Removes a row, if it exists.
    pub(super) fn remove(&mut self, place: Place, totals: &mut Totals) -> Result<(), redb::Error> {
        if let Some(row) = self.rows.remove(place.to_row())?
            && let Some((kind, ..)) = split_row(row.value())
        {
            totals.subtract(kind, row.value().len() - HEAD);
            if kind == Kind::Unknown {
                self.unknown.remove(place.to_row())?;
            }
        }
        Ok(())
    }

    /// Writes a note about an unknown value, if it still exists.
    pub(super) fn note(&mut self, place: Place, note: &[u8]) -> Result<(), redb::Error> {
        if self.unknown.get(place.to_row())?.is_some() {
            self.unknown.insert(place.to_row(), note)?;
        }
        Ok(())
    }

    /// Creates the index in a file that a version without it has written. There are `count` unknown
    /// values. They usually expire last, so this reads little more than them.
    pub(super) fn index(&mut self, count: u64) -> Result<(), redb::Error> {
        self.unknown.retain(|_, _| false)?;
        let mut left = count;
        let mut rows = self.rows.iter()?.rev();
        while left > 0 {
            let Some(row) = rows.next() else { break };
            let (place, row) = row?;
            if matches!(split_row(row.value()), Some((Kind::Unknown, ..))) {
                self.unknown.insert(place.value(), &[][..])?;
                left -= 1;
            }
        }
        Ok(())
    }
}
