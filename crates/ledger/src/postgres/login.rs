//! Where a database is, and how to log in.

use oncegate_core::tls;

use crate::Password;

/// Everything that opens a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    /// Each as `host:port`. Never empty.
    pub hosts: Vec<String>,
    pub database: String,
    pub user: String,
    pub password: Option<Password>,
    pub tls: Option<tls::Files>,
    pub name_check: tls::NameCheck,
}
