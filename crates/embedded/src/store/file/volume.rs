//! The real file system under the ledger's file. The reserve is a second file beside it.

use std::{
    fs::{self, File, Metadata},
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;
use rustix::fs::{Mode, OFlags, StatVfs, fstatvfs, statvfs};

use super::lock::FileLock;
use crate::store::reserve::{Usage, Volume};

/// Does nothing unless this process has the ledger's file.
#[derive(Debug)]
pub(super) struct FileSystem {
    ledger: PathBuf,
    lock: Arc<FileLock>,
    /// Stays open, because the process may have no descriptor left when it needs the space.
    reserve: Mutex<Option<File>>,
}

#[derive(Clone, Copy)]
enum Blocks {
    Allocate,
    Free,
}

/// For a file that another process may have.
pub(crate) fn usage_at(ledger: &Path) -> Option<Usage> {
    let reserve = fs::symlink_metadata(reserve_path(ledger).ok()?).ok();
    usage(&statvfs(ledger).ok()?, &fs::metadata(ledger).ok()?, reserve.as_ref())
}

fn usage(disk: &StatVfs, ledger: &Metadata, reserve: Option<&Metadata>) -> Option<Usage> {
    let allocated = |file: &Metadata| file.blocks() * 512;
    (disk.f_blocks > 0).then(|| Usage {
        total: disk.f_blocks.saturating_mul(disk.f_frsize),
        free: disk.f_bavail.saturating_mul(disk.f_frsize),
        ledger: allocated(ledger),
        reserve: reserve.filter(|it| it.dev() == ledger.dev()).map_or(0, allocated),
    })
}

fn reserve_path(ledger: &Path) -> io::Result<PathBuf> {
    Ok(ledger.canonicalize()?.with_added_extension("reserve"))
}

#[cfg(target_os = "linux")]
fn change(file: &File, blocks: Blocks, offset: u64, bytes: u64) -> io::Result<()> {
    use rustix::fs::{FallocateFlags, fallocate};

    let flags = match blocks {
        Blocks::Allocate => FallocateFlags::empty(),
        Blocks::Free => FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
    };
    Ok(fallocate(file, flags, offset, bytes)?)
}

#[cfg(not(target_os = "linux"))]
fn change(_file: &File, _blocks: Blocks, _offset: u64, _bytes: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

// === impl FileSystem ===

impl FileSystem {
    pub(super) fn new(ledger: PathBuf, lock: Arc<FileLock>) -> Self {
        Self { ledger, lock, reserve: Mutex::default() }
    }

    /// Fails with `Unsupported` if there can be no reserve, for example in a read-only folder.
    fn with_reserve<T>(
        &self,
        create: OFlags,
        work: impl FnOnce(&File) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut reserve = self.reserve.lock();
        // Somebody who deletes the file expects its space back.
        reserve.take_if(|file| file.metadata().is_ok_and(|it| it.nlink() == 0));
        if reserve.is_none() {
            *reserve = self.open_reserve(create).ok();
        }
        work(reserve.as_ref().ok_or(io::ErrorKind::Unsupported)?)
    }

    fn open_reserve(&self, create: OFlags) -> io::Result<File> {
        let ledger = self.lock.with_file(File::metadata)?;
        let flags = OFlags::RDWR | OFlags::NOFOLLOW | OFlags::CLOEXEC | create;
        let opened = rustix::fs::open(reserve_path(&self.ledger)?, flags, Mode::RUSR | Mode::WUSR);
        let file = File::from(opened?);
        let is_on_same_disk = file.metadata()?.dev() == ledger.dev();
        if is_on_same_disk { Ok(file) } else { Err(io::ErrorKind::CrossesDevices.into()) }
    }
}

impl Volume for FileSystem {
    fn usage(&self) -> Option<Usage> {
        let (disk, ledger) = self.lock.with_file(|it| Ok((fstatvfs(it)?, it.metadata()?))).ok()?;
        usage(&disk, &ledger, self.with_reserve(OFlags::empty(), File::metadata).ok().as_ref())
    }

    fn grow_reserve(&self, bytes: u64) -> io::Result<()> {
        self.with_reserve(OFlags::CREATE, |file| {
            // Otherwise a failure can leave blocks behind the end of the file.
            if file.metadata()?.len() < bytes {
                file.set_len(bytes)?;
            }
            change(file, Blocks::Allocate, 0, bytes)
        })
    }

    fn shrink_reserve(&self, bytes: u64) -> io::Result<()> {
        // A file system with a journal hands out the blocks only after its next commit.
        self.with_reserve(OFlags::empty(), |file| {
            file.set_len(bytes).and_then(|()| file.sync_all())
        })
    }

    fn punch_hole(&self, offset: u64, bytes: u64) -> io::Result<()> {
        self.lock.with_file(|file| change(file, Blocks::Free, offset, bytes))
    }
}
