//! The settings of the record store in PostgreSQL.

use std::time::Duration;

use oncegate_core::{domain::Secret, tls};

/// How to reach the servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Each as `host:port`. Never empty.
    pub hosts: Vec<String>,
    pub database: String,
    pub user: String,
    pub password: Option<Secret>,
    /// How many connections to one server carry the looks.
    pub connections: usize,
    pub tls: Option<tls::Files>,
    /// How long one server may take to answer a look.
    pub timeout: Duration,
}
