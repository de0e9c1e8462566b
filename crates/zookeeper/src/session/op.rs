//! The operations of a transaction.

use zookeeper_client::{Acls, CreateMode, Error, MultiWriter};

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    /// Fails unless the node exists. A lock's name has a GUID, so no version is needed to show that it is
    /// ours.
    Check {
        path: String,
    },
    /// Fails if the node has changed.
    CheckVersion {
        path: String,
        version: i32,
    },
    CreateContainer {
        path: String,
    },
    CreateLock {
        prefix: String,
        data: Vec<u8>,
    },
    Create {
        path: String,
        data: Vec<u8>,
    },
    SetData {
        path: String,
        data: Vec<u8>,
        version: i32,
    },
    Delete {
        path: String,
        version: Option<i32>,
    },
}

/// Matches every version.
pub(super) const ANY_VERSION: i32 = -1;

/// An upper estimate of the bytes that `ops` take in a request.
pub(crate) fn size(ops: &[Op]) -> usize {
    ops.iter().map(Op::size).sum()
}

// === impl Op ===

impl Op {
    /// The node that it changes or checks.
    pub(super) fn path(&self) -> &str {
        match self {
            Self::Check { path }
            | Self::CheckVersion { path, .. }
            | Self::CreateContainer { path }
            | Self::CreateLock { prefix: path, .. }
            | Self::Create { path, .. }
            | Self::SetData { path, .. }
            | Self::Delete { path, .. } => path,
        }
    }

    pub(super) fn changes(&self) -> bool {
        !matches!(self, Self::Check { .. } | Self::CheckVersion { .. })
    }

    /// The size of its part of the packet, rounded up.
    fn size(&self) -> usize {
        // Lengths, flags and the access list.
        const OVERHEAD: usize = 128;
        let data = match self {
            Self::CreateLock { data, .. }
            | Self::Create { data, .. }
            | Self::SetData { data, .. } => data.len(),
            Self::Check { .. }
            | Self::CheckVersion { .. }
            | Self::CreateContainer { .. }
            | Self::Delete { .. } => 0,
        };
        OVERHEAD + self.path().len() + data
    }

    pub(super) fn add_to(&self, writer: &mut MultiWriter<'_>, acls: Acls<'_>) -> Result<(), Error> {
        match self {
            Self::Check { path } => writer.add_check_version(path, ANY_VERSION),
            Self::CheckVersion { path, version } => writer.add_check_version(path, *version),
            Self::CreateContainer { path } => {
                writer.add_create(path, b"", &CreateMode::Container.with_acls(acls))
            }
            Self::CreateLock { prefix, data } => {
                let options = CreateMode::EphemeralSequential.with_acls(acls);
                writer.add_create(prefix, data, &options)
            }
            Self::Create { path, data } => {
                writer.add_create(path, data, &CreateMode::Persistent.with_acls(acls))
            }
            Self::SetData { path, data, version } => {
                writer.add_set_data(path, data, Some(*version))
            }
            Self::Delete { path, version } => writer.add_delete(path, *version),
        }
    }
}
