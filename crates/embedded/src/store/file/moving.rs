//! Reads and writes what only a move to or from another ledger needs.

use redb::{ReadableDatabase, ReadableTableMetadata};
use uuid::Uuid;

use super::{FileStore, catch_panic};
use crate::store::{
    Mark, StoreError, Totals,
    layout::{CLOSED_FORMAT, FORMAT, IDENTITY, INDEX, RULES, SETTLED},
    settled::UNKNOWN,
};

/// The ledger whose import has opened this one. Versions that do not know this row ignore it.
const SOURCE: &str = "source";

// === impl FileStore ===

impl FileStore {
    pub(crate) fn id(&self) -> Uuid {
        self.writer().identity.id
    }

    /// The ledger whose import has opened this one.
    pub(crate) fn source(&self) -> Result<Option<Uuid>, StoreError> {
        let writer = self.writer();
        let database = writer.database.as_ref().ok_or(StoreError::Closed)?;
        catch_panic(|| {
            let row = database.begin_read()?.open_table(IDENTITY)?.get_owned(SOURCE)?;
            Ok(row.and_then(|row| Uuid::from_slice(row.value()).ok()))
        })
    }

    /// How many keys should have a settled value.
    pub(crate) fn indexed(&self) -> Result<u64, StoreError> {
        let snapshot = self.snapshot().ok_or(StoreError::Closed)?;
        catch_panic(|| Ok(snapshot.index.len()?))
    }

    /// Deletes all settled values.
    pub(crate) fn clear(&self) -> Result<(), StoreError> {
        self.transact(self.mark(), |transaction, totals| {
            transaction.delete_table(INDEX)?;
            transaction.delete_table(SETTLED)?;
            transaction.delete_table(UNKNOWN)?;
            transaction.open_table(INDEX)?;
            transaction.open_table(SETTLED)?;
            transaction.open_table(UNKNOWN)?;
            *totals = Totals::default();
            Ok(())
        })
    }

    /// Chooses the format that the next transaction writes.
    pub(crate) fn set_open(&self, is_open: bool) {
        self.writer().identity.format = if is_open { FORMAT } else { CLOSED_FORMAT };
    }

    /// Stores the source, its rules and its token in one transaction.
    pub(crate) fn end_import(
        &self,
        source: Uuid,
        rules: &[u8],
        mark: Mark,
    ) -> Result<(), StoreError> {
        self.set_open(true);
        self.transact(mark, |transaction, _totals| {
            let mut table = transaction.open_table(IDENTITY)?;
            table.insert(SOURCE, &source.as_bytes()[..])?;
            table.insert(RULES, rules)?;
            Ok(())
        })
    }
}
