//! Keeps other processes away from the ledger's file, and notices if they change it anyway.

use std::{
    fs::{self, File, TryLockError},
    io,
    os::unix::fs::{FileExt, MetadataExt},
    path::Path,
    sync::Arc,
};

use parking_lot::Mutex;

/// A lock on the file. The storage engine's own lock would end whenever the file is reopened after
/// an error, and a waiting process would take it, although attempts still run here.
#[derive(Debug, Default)]
pub(super) struct FileLock(Mutex<Option<Arc<Locked>>>);

/// Unlocks its file when it is dropped. Closing is not enough: while another thread starts a child process,
/// that child has a copy of each descriptor, which would keep the lock.
#[derive(Debug)]
pub(super) struct Locked(File);

/// The length and the header of a file. Every commit changes the header, so an older copy has another.
#[derive(PartialEq, Eq)]
pub(super) struct Seal {
    length: u64,
    header: [u8; HEADER_BYTES],
}

/// Covers the storage engine's header, which has the checksum of the last commit.
const HEADER_BYTES: usize = 512;

/// Fails unless another process has the file, and this one may write it afterwards.
pub(crate) fn ensure_in_use(path: &Path) -> io::Result<()> {
    match File::options().read(true).write(true).open(path)?.try_lock() {
        Err(TryLockError::WouldBlock) => Ok(()),
        Err(TryLockError::Error(error)) => Err(error),
        Ok(()) => Err(io::Error::other("it is not the file that the running gateway uses")),
    }
}

/// Blocks until no process has the file. Another one may take it right after.
pub(crate) fn wait_until_free(path: &Path) -> io::Result<()> {
    // On NFS, only a file that is open for writing can get this lock.
    File::options().read(true).write(true).open(path)?.lock()
}

/// Keeps writers away from the file until the result is dropped, or fails with `WouldBlock` if one has
/// it.
pub(super) fn for_reading(path: &Path) -> io::Result<Locked> {
    let file = File::open(path)?;
    file.try_lock_shared()?;
    Ok(Locked(file))
}

// === impl FileLock ===

impl FileLock {
    /// Locks `file`, or fails with `WouldBlock` if another process has it. A file that this lock has
    /// already stays locked all the time.
    pub(super) fn take(&self, file: &File) -> io::Result<()> {
        let mut locked = self.0.lock();
        if let Some(locked) = &*locked
            && identity(&locked.0)? == identity(file)?
        {
            return Ok(());
        }
        file.try_lock()?;
        // The copy shares the lock.
        *locked = Some(Arc::new(Locked(file.try_clone()?)));
        Ok(())
    }

    /// Keeps the file locked until the result is dropped, even after [`release`](Self::release).
    pub(super) fn share(&self) -> Option<Arc<Locked>> {
        self.0.lock().clone()
    }

    /// Whether `path` no longer leads to the locked file.
    pub(super) fn is_displaced(&self, path: &Path) -> bool {
        let Some(Ok(locked)) = self.0.lock().as_ref().map(|it| identity(&it.0)) else {
            return false;
        };
        match fs::metadata(path) {
            Ok(found) => (found.dev(), found.ino()) != locked,
            Err(error) => {
                matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
            }
        }
    }

    /// `None` if no file is locked, or if it can't be read.
    pub(super) fn seal(&self) -> Option<Seal> {
        let locked = self.0.lock();
        let file = &locked.as_ref()?.0;
        let mut seal = Seal { length: file.metadata().ok()?.len(), header: [0; HEADER_BYTES] };
        if seal.length >= HEADER_BYTES as u64 {
            file.read_exact_at(&mut seal.header, 0).ok()?;
        }
        Some(seal)
    }

    /// Fails if no file is locked.
    pub(super) fn with_file<T>(&self, work: impl FnOnce(&File) -> io::Result<T>) -> io::Result<T> {
        work(&self.0.lock().as_ref().ok_or(io::ErrorKind::NotFound)?.0)
    }

    pub(super) fn release(&self) {
        drop(self.0.lock().take());
    }
}

impl Drop for Locked {
    fn drop(&mut self) {
        self.0.unlock().ok();
    }
}

/// The device and the inode.
fn identity(file: &File) -> io::Result<(u64, u64)> {
    let metadata = file.metadata()?;
    Ok((metadata.dev(), metadata.ino()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lock_ends_with_its_last_share_although_a_child_has_the_descriptor() {
        let (inherited, lock) = (tempfile::NamedTempFile::new().unwrap(), FileLock::default());
        lock.take(inherited.as_file()).unwrap();
        let engine = lock.share();
        lock.release();
        ensure_in_use(inherited.path()).unwrap();
        drop(engine);
        FileLock::default().take(&inherited.reopen().unwrap()).unwrap();
    }
}
