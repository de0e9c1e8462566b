//! Rows as keys of etcd, changed by nested transactions.

use crate::{domain::Secret, tls};

/// How to reach the members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Settings {
    /// Each as `host:port`. Never empty.
    pub(crate) hosts: Vec<String>,
    /// The start of the ledger's keys in etcd, like `/oncegate`.
    pub(crate) prefix: String,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<Secret>,
    pub(crate) tls: Option<tls::Files>,
    /// The `--quota-backend-bytes` of the members.
    pub(crate) quota: u64,
}
