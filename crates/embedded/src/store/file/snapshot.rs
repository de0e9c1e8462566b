//! Reads the file as of one commit.

use std::ops::ControlFlow;

use bytes::Bytes;
use oncegate_core::domain::KeyId;
use redb::{Database, ReadableDatabase, ReadableTable};

use super::Snapshot;
use crate::store::{
    Found, Kind, Place, Row, Totals, Walk,
    layout::{HELD, INDEX, SETTLED, split_row},
    settled::UNKNOWN,
};

// === impl Snapshot ===

impl Snapshot {
    pub(super) fn of(database: &Database, totals: Totals) -> Result<Self, redb::Error> {
        let transaction = database.begin_read()?;
        Ok(Self {
            held: transaction.open_table(HELD)?,
            index: transaction.open_table(INDEX)?,
            settled: transaction.open_table(SETTLED)?,
            unknown: transaction.open_table(UNKNOWN)?,
            totals,
        })
    }

    pub(super) fn walk(
        &self,
        walk: Walk,
        visit: &mut dyn FnMut(Row<'_>) -> ControlFlow<()>,
    ) -> Result<bool, redb::Error> {
        let mut see = |place, row: &[u8]| {
            let Some((kind, key, value)) = split_row(row) else { return ControlFlow::Continue(()) };
            let (place, key) = (Place::from_row(place), KeyId::from_bytes(*key));
            visit(Row { place, kind, key, value })
        };
        let only_unknown = walk.kind == Some(Kind::Unknown);
        let table = if only_unknown { &self.unknown } else { &self.settled };
        let mut range = table.range(walk.places(Place::to_row))?;
        while let Some(found) = walk.next(&mut range) {
            let (place, mut row) = found?;
            if only_unknown {
                let Some(settled) = self.settled.get(place.value())? else { continue };
                row = settled;
            }
            if see(place.value(), row.value()).is_break() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn find(&self, key: &KeyId) -> Result<Found, redb::Error> {
        if let Some(intent) = self.held.get(key.as_bytes())? {
            return Ok(Found::Held(Bytes::copy_from_slice(intent.value())));
        }
        let Some(place) = self.index.get(key.as_bytes())? else { return Ok(Found::Nothing) };
        let row = self.settled.get(place.value())?;
        // An index without its row is damage. An empty value makes the key unreadable, not absent.
        let value = row.as_ref().and_then(|row| match split_row(row.value()) {
            Some((_, owner, value)) if owner == key.as_bytes() => Some(value),
            Some(_) | None => None,
        });
        let value = Bytes::copy_from_slice(value.unwrap_or_default());
        Ok(Found::Settled(Place::from_row(place.value()), value))
    }
}
