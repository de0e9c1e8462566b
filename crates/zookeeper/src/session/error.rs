//! Why a ledger in an ensemble has no session.

use std::time::Duration;

use oncegate_core::tls;
use zookeeper_client::Error;

use super::{login::LoginError, request_error::RequestError};
use crate::{paths::Layout, record_store::StoreError, tls::TlsRefusal};

/// Why there is no session.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// `servers` has what each of them answered when asked about itself.
    #[error("no server of ledger.zookeeper.servers gives a session: {servers}")]
    Connect { servers: String, source: Error },
    #[error("no server of ledger.zookeeper.servers gives a session: {0}")]
    Login(LoginError),
    /// No answer arrived within `Settings::timeout`.
    #[error("no session within ledger.timeout")]
    Overdue,
    #[error("no server gives a session: {0}")]
    Tls(TlsRefusal),
    #[error(transparent)]
    TlsFiles(#[from] tls::Mistake),
    #[error(
        "the ensemble refuses this client: if it requires SASL (sessionRequireClientSASLAuth or \
         enforce.auth.schemes), write the scheme sasl or kerberos in ledger.zookeeper.auth; otherwise \
         check the scheme and the credentials there"
    )]
    Auth,
    #[error(
        "the servers give sessions of {negotiated:?}, too short for a lease with a tick time of \
         {tick:?}; raise ledger.zookeeper.session_timeout, or the servers' maxSessionTimeout"
    )]
    NoLease { negotiated: Duration, tick: Duration },
    #[error("ledger.zookeeper.root {root} cannot be used: {reason}")]
    Root { root: String, reason: String, is_final: bool },
    #[error("{}", oncegate_ledger::disagreement(None, .conflicts, oncegate_ledger::REBIND_COMMAND))]
    Keys { conflicts: Vec<oncegate_ledger::Conflict> },
    #[error(
        "completed records have left this ledger for a record store, and their retries would run \
         again here; use the version of the other gateways, with their ledger.records"
    )]
    RecordsMoved,
    #[error(transparent)]
    Records(StoreError),
    #[error("the gateways of this ledger are changing their record store")]
    OtherRecords,
    #[error("could not start the sessions' threads")]
    Threads(#[source] std::io::Error),
}

// === impl OpenError ===

impl From<LoginError> for OpenError {
    fn from(error: LoginError) -> Self {
        Self::Login(error)
    }
}

impl OpenError {
    pub(crate) fn root(layout: &Layout, error: &RequestError) -> Self {
        let (reason, is_final) = (error.explained(), error.is_final());
        Self::Root { root: layout.root().to_owned(), reason, is_final }
    }

    pub(super) fn slow(layout: &Layout, delay: Duration) -> Self {
        let reason = format!(
            "writes are too slow, one took {} ms; if this lasts, check the servers' disks and \
             network, or raise ledger.zookeeper.session_timeout for a longer lease",
            delay.as_millis()
        );
        Self::Root { root: layout.root().to_owned(), reason, is_final: false }
    }

    /// Whether a server has refused the credentials.
    pub(super) fn is_refusal(&self) -> bool {
        matches!(self, Self::Auth) || matches!(self, Self::Login(error) if error.is_final())
    }

    /// Whether no retry can help until somebody changes the configuration.
    pub(super) fn is_final(&self) -> bool {
        match self {
            Self::Auth
            | Self::NoLease { .. }
            | Self::Threads(_)
            | Self::TlsFiles(_)
            | Self::Keys { .. }
            | Self::RecordsMoved => true,
            Self::Root { is_final, .. } => *is_final,
            Self::Records(error) => error.is_final(),
            Self::Login(error) => error.is_final(),
            Self::Connect { .. } | Self::OtherRecords | Self::Overdue | Self::Tls(_) => false,
        }
    }
}
