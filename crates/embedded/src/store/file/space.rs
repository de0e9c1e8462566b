//! What the file offers about its disk.

use std::time::Duration;

use oncegate_core::domain::KeyId;
use redb::{CompactionError, CompactionMode, ReadableTable};
use rustix::fs::{XattrFlags, fsetxattr};

use super::{FileStore, Snapshot, catch_panic, trim::trim};
use crate::store::{Mark, Space, Store as _, StoreError, reserve::Reserve};

/// An extended attribute for `doctor`, because a file in use can't be read.
pub(crate) const FORECAST_LABEL: &str = "user.oncegate.use";

/// What a transaction without changes needs at most.
const BYTES_TO_COMMIT: u64 = 128 << 10;

// === impl FileStore ===

impl Space for FileStore {
    fn reserve(&self) -> Option<&Reserve> {
        self.opener.reserve.as_deref()
    }

    fn trim(&self, mark: Mark, patience: Duration) -> Result<(), StoreError> {
        let Some(reserve) = self.reserve() else { return Ok(()) };
        // The pages that a transaction has deleted are free two transactions later.
        for _ in 0..2 {
            if reserve.volume.usage().is_some_and(|usage| usage.available() >= BYTES_TO_COMMIT) {
                self.transact(mark, |_, _| Ok(()))?;
            }
        }
        let mut writer = self.writer();
        self.ensure_sealed(&writer)?;
        writer.seal = None;
        let database = writer.database.as_ref().ok_or(StoreError::Closed)?;
        catch_panic(|| trim(database, reserve, patience))?;
        writer.seal = self.opener.lock.seal();
        Ok(())
    }

    fn compact(&self) -> Result<(), StoreError> {
        let mut writer = self.writer();
        self.ensure_sealed(&writer)?;
        writer.seal = None;
        let database = writer.database.as_mut().ok_or(StoreError::Closed)?;
        // The engine compacts only while nothing reads.
        self.publish(None);
        let snapshot = catch_panic(|| match database.compact(CompactionMode::Balanced) {
            // An operator's long read only postpones the compaction.
            Ok(_) | Err(CompactionError::TransactionInProgress) => {
                Snapshot::of(database, self.totals())
            }
            Err(error) => Err(error.into()),
        })?;
        writer.seal = self.opener.lock.seal();
        self.publish(Some(snapshot));
        Ok(())
    }

    fn lowest_keys(&self, count: usize) -> Result<Vec<KeyId>, StoreError> {
        let snapshot = self.snapshot().ok_or(StoreError::Closed)?;
        catch_panic(|| {
            let rows = snapshot.index.iter()?.take(count);
            rows.map(|row| Ok(KeyId::from_bytes(*row?.0.value()))).collect()
        })
    }

    fn label(&self, name: &str, value: &[u8]) {
        // Without the label, `doctor` only lacks a finding.
        drop(
            self.opener
                .lock
                .with_file(|file| Ok(fsetxattr(file, name, value, XattrFlags::empty())?)),
        );
    }
}
