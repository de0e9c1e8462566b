//! Lets the storage engine use a backend that is chosen at run time, and the reserve of its disk.

use std::{
    io,
    sync::{Arc, atomic::Ordering},
};

use parking_lot::Mutex;
use redb::{BackendError, StorageBackend};

use super::lock::Locked;
use crate::store::reserve::{Reserve, is_full};

/// Without the engine's locks, because [`FileLock`](super::lock::FileLock) covers them.
#[derive(Debug)]
pub(super) struct Boxed {
    pub(super) file: Box<dyn StorageBackend>,
    pub(super) reserve: Option<Arc<Reserve>>,
    /// No other process gets the file while the engine can still use it.
    pub(super) lock: Mutex<Option<Arc<Locked>>>,
}

/// What a failed sync takes from the reserve, for the transaction that repeats it.
const BYTES_FOR_SYNC: u64 = 1 << 20;

fn without_last_zeros(page: &[u8]) -> &[u8] {
    const ZEROS: [u8; 128] = [0; 128];
    let zeros = page.rchunks_exact(ZEROS.len()).take_while(|chunk| **chunk == ZEROS).count();
    &page[..page.len() - zeros * ZEROS.len()]
}

// === impl Boxed ===

impl StorageBackend for Boxed {
    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        if let Some(reserve) = &self.reserve
            && let Some(trim) = &*reserve.trim.read()
            && let Some(page) = trim.pages.get(&offset)
        {
            let (start, rest) = out.split_at_mut(page.len().min(out.len()));
            start.copy_from_slice(&page[..start.len()]);
            rest.fill(0);
            return Ok(());
        }
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let Some(reserve) = &self.reserve else { return self.file.set_len(len) };
        if let Some(trim) = &mut *reserve.trim.write() {
            trim.has_grown = true;
            // With sparse files this needs no space. Without them, no trim can succeed.
            return self.file.set_len(len).inspect_err(|_| {
                reserve.keeps_free_pages.store(true, Ordering::Relaxed);
            });
        }
        Ok(reserve.spend(0, || Ok(self.file.set_len(len)?))?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        // A second sync could succeed without the pages that the first has lost.
        self.file.sync_data().inspect_err(|error| {
            if let Some(reserve) = &self.reserve
                && matches!(error, BackendError::Io(error) if is_full(error))
            {
                reserve.release(BYTES_FOR_SYNC, u64::MAX);
            }
        })
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let Some(reserve) = &self.reserve else { return self.file.write(offset, data) };
        let bytes = data.len() as u64;
        // The header at offset 0 is the only page that the engine writes in place.
        if offset > 0
            && let Some(trim) = &mut *reserve.trim.write()
        {
            trim.pages.insert(offset, without_last_zeros(data).to_vec());
            // After an error, the page only stays allocated.
            let punched = reserve.volume.punch_hole(offset, bytes);
            if punched.is_err_and(|error| error.kind() == io::ErrorKind::Unsupported) {
                reserve.keeps_free_pages.store(true, Ordering::Relaxed);
            }
            return Ok(());
        }
        Ok(reserve.spend(bytes, || Ok(self.file.write(offset, data)?))?)
    }

    fn close(&self) -> Result<(), BackendError> {
        let closed = self.file.close();
        // A read that still runs keeps this backend from being dropped, but can't reach the file.
        drop(self.lock.lock().take());
        closed
    }
}
