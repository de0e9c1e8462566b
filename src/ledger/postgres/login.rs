//! Where a database is, and how to log in.

use crate::{ledger::Password, tls};

/// Everything that opens a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Login {
    /// Each as `host:port`. Never empty.
    pub(crate) hosts: Vec<String>,
    pub(crate) database: String,
    pub(crate) user: String,
    pub(crate) password: Option<Password>,
    pub(crate) tls: Option<tls::Files>,
    pub(crate) name_check: tls::NameCheck,
}
