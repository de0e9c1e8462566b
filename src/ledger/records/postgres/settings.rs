//! The settings of the record store's connections.

use std::time::Duration;

use tokio_postgres::Client;

use super::error::of_store;
use crate::{
    domain::Secret,
    ledger::{
        postgres::{Address, Login, Purpose, Task, connect},
        records::StoreError,
    },
    tls,
};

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

// === impl Settings ===

impl Settings {
    pub(super) fn login(&self) -> Login {
        let Self { hosts, database, user, password, tls, .. } = self.clone();
        Login { hosts, database, user, password, tls }
    }

    pub(super) async fn connect(
        &self,
        host: &str,
        address: Address,
    ) -> Result<(Client, Task), StoreError> {
        connect(&self.login(), Purpose::Records, host, address).await.map_err(of_store)
    }
}
