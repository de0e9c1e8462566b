//! Checks whether a ledger's file can be opened, without changing it.

use std::{
    fs, io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
};

use oncegate_ledger::transfer::marked::is_marked;
use redb::{DatabaseError, ReadableDatabase, ReadableTableMetadata};
use rustix::fs::{Access, access};

use super::{
    closed,
    error::{OpenError, Trouble, refusal},
};
use crate::store::layout::{FileKind, IDENTITY, INDEX, Identity, RULES};

/// The state of the file, as a start would find it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    /// It was closed cleanly.
    Closed { bytes: u64 },
    /// Its process was killed. A start checks the whole file, and open attempts become unknown.
    Killed { bytes: u64 },
    /// A process uses it.
    InUse,
    /// It does not exist, or has no ledger yet.
    Missing,
}

/// Whether there is no file at `path`, or an empty one.
pub(crate) fn is_missing(path: &Path) -> bool {
    match fs::metadata(path) {
        Ok(file) => file.is_file() && file.len() == 0,
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

/// # Errors
///
/// The same as those of a start.
pub(crate) fn check(path: &Path) -> Result<Check, OpenError> {
    let io_error = |source| OpenError::Io { path: path.to_owned(), source };
    if is_missing(path) {
        return Ok(Check::Missing);
    }
    let bytes = fs::metadata(path).map_err(io_error)?.len();
    may_write(path).map_err(io_error)?;
    let corrupt = |_panic| {
        let reason = "its pages contradict each other".to_owned();
        Err(Trouble::Open(OpenError::Corrupt { path: path.to_owned(), reason }))
    };
    match catch_unwind(AssertUnwindSafe(|| read(path))).unwrap_or_else(corrupt) {
        Ok(()) => Ok(Check::Closed { bytes }),
        Err(Trouble::Open(OpenError::Missing { .. })) => Ok(Check::Missing),
        Err(Trouble::Open(OpenError::InUse { .. })) => Ok(Check::InUse),
        Err(Trouble::Open(error)) => Err(error),
        Err(Trouble::Store(redb::Error::RepairAborted)) => Ok(Check::Killed { bytes }),
        Err(Trouble::Store(source)) => Err(OpenError::Store { path: path.to_owned(), source }),
    }
}

fn read(path: &Path) -> Result<(), Trouble> {
    let database = match closed::open(path) {
        Ok(database) => database,
        Err(DatabaseError::RepairAborted) => return Err(redb::Error::RepairAborted.into()),
        Err(error) => return Err(refusal(path.to_owned(), error).into()),
    };
    match Identity::read(&database.begin_read().map_err(redb::Error::from)?)? {
        FileKind::Ours(_) => Ok(()),
        FileKind::Blank => Err(OpenError::Missing { path: path.to_owned() }.into()),
        FileKind::Format(format) => {
            Err(OpenError::Version { path: path.to_owned(), format }.into())
        }
        FileKind::Foreign => Err(OpenError::Foreign { path: path.to_owned() }.into()),
    }
}

/// Reads the key rules of a closed file, which are empty if it has none. `None` if it is open and has
/// no keys, or can't be read now.
pub(crate) fn rules_of_keys(path: &Path) -> Option<Vec<u8>> {
    let read = || {
        let database = closed::open(path).ok()?;
        let snapshot = database.begin_read().ok()?;
        let has_keys = !snapshot.open_table(INDEX).ok()?.is_empty().ok()?;
        let rules = snapshot.open_table(IDENTITY).ok()?.get_owned(RULES).ok()?;
        let rules = rules.map_or_default(|text| text.value().to_vec());
        (has_keys || is_marked(&rules)).then_some(rules)
    };
    catch_unwind(AssertUnwindSafe(read)).ok().flatten()
}

fn may_write(path: &Path) -> io::Result<()> {
    Ok(access(path, Access::WRITE_OK)?)
}
