//! Opens the file of a ledger that no gateway uses, only to read it.

use std::{fs::File, path::Path, sync::Arc};

use parking_lot::Mutex;
use redb::{Builder, DatabaseError, ReadOnlyDatabase, backends::FileBackend};

use super::{boxed::Boxed, lock::for_reading};

/// Keeps writers away until the result is dropped, and fails if one has the file.
///
/// The storage engine takes no locks of its own. On NFS, ours covers each byte, so the engine would take it for
/// another process's.
pub(super) fn open(path: &Path) -> Result<ReadOnlyDatabase, DatabaseError> {
    let lock = Mutex::new(Some(Arc::new(for_reading(path)?)));
    let file = Box::new(FileBackend::new(File::open(path)?));
    Builder::new().open_read_only_with_backend(Boxed { file, reserve: None, lock })
}
