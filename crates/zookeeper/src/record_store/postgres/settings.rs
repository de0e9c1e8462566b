//! The settings of the record store's connections.

use std::time::Duration;

use oncegate_core::tls;
use oncegate_ledger::{
    Password,
    postgres::{Address, Login, Purpose, Task, connect},
};
use tokio_postgres::Client;

use super::error::of_store;
use crate::record_store::{StoreError, settings::Settings};

/// The settings of an open store, whose password a reload can replace.
#[derive(Clone, Debug)]
pub(super) struct Access {
    pub(super) login: Login,
    pub(super) connections: usize,
    pub(super) timeout: Duration,
}

// === impl Access ===

impl Access {
    pub(super) fn new(
        settings: &Settings,
        password: Option<Password>,
        name_check: tls::NameCheck,
    ) -> Self {
        let Settings { hosts, database, user, tls, connections, timeout, .. } = settings.clone();
        Self {
            login: Login { hosts, database, user, password, tls, name_check },
            connections,
            timeout,
        }
    }

    pub(super) async fn connect(
        &self,
        host: &str,
        address: Address,
    ) -> Result<(Client, Task), StoreError> {
        connect(&self.login, Purpose::Records, host, address).await.map_err(of_store)
    }
}
