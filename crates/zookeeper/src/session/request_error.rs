//! What a failed request may have done. No other file decides this.

use std::sync::Arc;

use zookeeper_client::{Error, MultiWriteError};

/// Why a request returned nothing.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum RequestError {
    /// A server refused the request. Nothing was changed.
    #[error("refused: {error}")]
    Refused {
        /// Which operation of a transaction was refused.
        index: usize,
        error: ServerError,
    },
    /// The request never left this process.
    #[error("not sent: {0}")]
    NotSent(&'static str),
    /// The request may have been applied, or may still be.
    #[error("no reply: {0}")]
    InDoubt(Arc<dyn std::error::Error + Send + Sync>),
}

/// Why a server refuses a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ServerError {
    #[error("no such node")]
    NoNode,
    #[error("the node exists")]
    NodeExists,
    #[error("the node has another version")]
    BadVersion,
    #[error("the node has children")]
    NotEmpty,
    #[error("{0}")]
    Other(Error),
}

/// A reply code that the client library has no name for.
const EPHEMERAL_ON_LOCAL_SESSION: i32 = -120;

struct Remedy {
    remedy: &'static str,
    is_final: bool,
}

/// No reply arrived within the time that a request may take.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the server did not reply in time")]
pub(super) struct Overdue;

/// The session was closed before the reply arrived.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the session was closed")]
pub(super) struct Closed;

// === impl RequestError ===

impl RequestError {
    /// Only a reply code of a server is a refusal. Everything else is in doubt, and so is every
    /// error that a later version of the client library may add.
    fn of(error: Error, index: usize) -> Self {
        let error = match error {
            Error::NoNode => ServerError::NoNode,
            Error::NodeExists => ServerError::NodeExists,
            Error::BadVersion => ServerError::BadVersion,
            Error::NotEmpty => ServerError::NotEmpty,
            Error::NoAuth
            | Error::NoChildrenForEphemerals
            | Error::InvalidAcl
            | Error::NotReadOnly
            | Error::QuotaExceeded
            | Error::Throttled
            | Error::MarshallingError
            | Error::Unimplemented
            | Error::ReconfigDisabled
            | Error::BadArguments(_)
            | Error::UnexpectedErrorCode(_) => ServerError::Other(error),
            // The final `_` covers the variants that a later version of the library may add.
            Error::UnmarshalError { .. }
            | Error::NoHosts
            | Error::Timeout
            | Error::UnexpectedError(_)
            | Error::SessionExpired
            | Error::AuthFailed
            | Error::SessionMoved
            | Error::NoWatcher
            | Error::ConnectionLoss
            | Error::ClientClosed
            | Error::RuntimeInconsistent
            | Error::Custom(_)
            | _ => return Self::InDoubt(Arc::new(error)),
        };
        Self::Refused { index, error }
    }

    pub(crate) fn is_refused_with(&self, error: &ServerError) -> bool {
        self.server_error() == Some(error)
    }

    /// Whether a server refused the request only because it was busy.
    pub(crate) fn is_throttled(&self) -> bool {
        self.is_refused_with(&ServerError::Other(Error::Throttled))
    }

    /// What happened and, if it is known, what to do about it.
    pub(crate) fn explained(&self) -> String {
        match self.remedy() {
            Some(Remedy { remedy, .. }) => format!("{self}; {remedy}"),
            None => self.to_string(),
        }
    }

    /// Whether no retry can help until somebody changes the configuration.
    pub(crate) fn is_final(&self) -> bool {
        self.remedy().is_some_and(|remedy| remedy.is_final)
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the library's errors are open-ended")]
    fn remedy(&self) -> Option<Remedy> {
        let ServerError::Other(error) = self.server_error()? else { return None };
        let (remedy, is_final) = match error {
            Error::NoAuth => (
                "present the credentials that its nodes were made with in ledger.zookeeper.auth, \
                 or change its access lists; all gateways need the same user, certificate subject \
                 or Kerberos principal (kerberos.removeHostFromPrincipal drops its host part); \
                 a second ledger needs a `root` of its own",
                true,
            ),
            Error::InvalidAcl => ("no credentials of ledger.zookeeper.auth can own nodes", true),
            Error::Unimplemented => {
                ("the servers are too old: upgrade them to the latest release", true)
            }
            Error::NotReadOnly => ("the servers are cut off from their quorum", true),
            Error::QuotaExceeded => (
                "a hard quota of ZooKeeper on ledger.zookeeper.root, or on a node above it, is \
                 reached: raise it with `setquota` in zkCli, or remove it with `delquota`",
                false,
            ),
            Error::UnexpectedErrorCode(EPHEMERAL_ON_LOCAL_SESSION) => (
                "the servers give local sessions, which can't hold locks: set \
                 localSessionsUpgradingEnabled=true or localSessionsEnabled=false on all of them",
                true,
            ),
            _ => return None,
        };
        Some(Remedy { remedy, is_final })
    }

    /// Why a server refused it, if one did.
    pub(crate) fn server_error(&self) -> Option<&ServerError> {
        match self {
            Self::Refused { error, .. } => Some(error),
            Self::NotSent(_) | Self::InDoubt(_) => None,
        }
    }
}

impl From<Error> for RequestError {
    fn from(error: Error) -> Self {
        Self::of(error, 0)
    }
}

impl From<MultiWriteError> for RequestError {
    fn from(error: MultiWriteError) -> Self {
        match error {
            MultiWriteError::RequestFailed { source } => Self::of(source, 0),
            MultiWriteError::OperationFailed { index, source } => Self::of(source, index),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_sessions_end_the_start_with_the_name_of_the_setting() {
        let error = RequestError::from(Error::UnexpectedErrorCode(-120));
        assert!(error.is_final() && error.explained().contains("localSessionsUpgradingEnabled"));
    }
}
