//! Explains why the ledger's file can't be opened.

use std::{io, path::PathBuf};

use oncegate_ledger::{WrongLedger, transfer::Refusal};
use redb::DatabaseError;

use crate::store::{StoreError, layout::FORMAT, reserve::is_full};

/// Why the ledger's file could not be opened. Files that are not a ledger are not written to.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Names `ledger init` last, because it is wrong if a volume is only not mounted.
    #[error(
        "there is no ledger: {path} is missing or empty. Has a gateway run before? Then its keys are \
         elsewhere, so check that the volume is mounted, and that ledger.embedded.path is right. \
         Don't create a ledger in that case, because every retry would run again. Only if this is \
         the very first start, run `oncegate ledger init --config FILE` as the gateway's user \
         (docs/stores/choose-a-store.md#create-the-ledger), or call the layer's `Builder::init`"
    )]
    Missing { path: PathBuf },
    #[error("{path} is in use by another process; stop the gateway that uses it, then try again")]
    InUse { path: PathBuf },
    #[error("{path} is not a ledger; move it away, or set ledger.embedded.path to another file")]
    Foreign { path: PathBuf },
    #[error(
        "{path} has format {format}, and this oncegate knows {FORMAT}; start the version that \
         wrote it"
    )]
    Version { path: PathBuf, format: u32 },
    #[error(
        "{path} is damaged: {reason}; restore it from a copy, or move it away and create a new \
         ledger without the keys in it: their retries would then execute again"
    )]
    Corrupt { path: PathBuf, reason: String },
    /// Each of `conflicts` names a setting.
    #[error("{}", oncegate_ledger::disagreement(Some(.path.as_path()), .conflicts, oncegate_ledger::REBIND_COMMAND))]
    Keys { path: PathBuf, conflicts: Vec<oncegate_ledger::Conflict> },
    #[error("{path} cannot be opened{}", advice(.source))]
    Io {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("{path} cannot be prepared{}", store_advice(.source))]
    Store {
        path: PathBuf,
        #[source]
        source: redb::Error,
    },
}

const DISK_FULL: &str = "; its disk is full: free 16 MiB or enlarge the disk, and start again. Never \
                         delete this file, or retries run again";

fn store_advice(error: &redb::Error) -> &'static str {
    let is_disk_full = matches!(error, redb::Error::Io(error) if is_full(error));
    if is_disk_full { DISK_FULL } else { "; check the disk that it is on" }
}

fn advice(error: &io::Error) -> &'static str {
    if is_full(error) {
        return DISK_FULL;
    }
    let has_own = error.get_ref().is_some_and(|it| it.is::<WrongLedger>() || it.is::<Refusal>());
    if has_own { "" } else { "; check that its folder exists and is writable" }
}

// === impl OpenError ===

impl OpenError {
    /// The file was opened, but its first reads or writes failed.
    pub(crate) fn unusable(path: PathBuf, error: StoreError) -> Self {
        match error {
            StoreError::Redb(source) => Self::Store { path, source },
            StoreError::Closed | StoreError::Replaced | StoreError::Panicked => {
                Self::Corrupt { path, reason: error.to_string() }
            }
        }
    }
}

pub(super) enum Trouble {
    Open(OpenError),
    Store(redb::Error),
}

impl From<OpenError> for Trouble {
    fn from(error: OpenError) -> Self {
        Self::Open(error)
    }
}

impl From<redb::Error> for Trouble {
    fn from(error: redb::Error) -> Self {
        Self::Store(error)
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the engine's errors are open-ended")]
pub(super) fn refusal(path: PathBuf, error: DatabaseError) -> OpenError {
    match redb::Error::from(error) {
        redb::Error::DatabaseAlreadyOpen | redb::Error::LockProtocolMismatch => {
            OpenError::InUse { path }
        }
        redb::Error::UpgradeRequired(format) => {
            OpenError::Version { path, format: u32::from(format) }
        }
        redb::Error::Corrupted(reason) => OpenError::Corrupt { path, reason },
        redb::Error::Io(error) if error.kind() == io::ErrorKind::WouldBlock => {
            OpenError::InUse { path }
        }
        redb::Error::Io(error) if error.kind() == io::ErrorKind::InvalidData => {
            OpenError::Foreign { path }
        }
        redb::Error::Io(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
            OpenError::Corrupt { path, reason: "it is truncated".to_owned() }
        }
        redb::Error::Io(source) => OpenError::Io { path, source },
        source => OpenError::Store { path, source },
    }
}
