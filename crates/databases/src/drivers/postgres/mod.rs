//! Rows in a table of PostgreSQL, changed by one function.
//!
//! | file | job |
//! |---|---|
//! | `schema.sql`, `schema.rs` | Have the table and the function that applies a batch, which waits for a synchronous standby. They also define the server's id and lineage. |
//! | `connection.rs` | Leaves a server that fails or becomes read-only. At login, `oncegate_ledger::postgres` refuses a standby. |
//! | `statements.rs` | Has the statement behind each call. Its `status` finds unsafe settings, and whether replication is synchronous. |
//! | `standby.rs` | Asks how far the standbys are. |
//! | `examine.rs`, `section.rs` | Check the servers for `doctor`, and read the settings. |
//!
//! This file recognises a promotion by its timeline.

mod connection;
mod examine;
mod schema;
mod section;
mod standby;
mod statements;
#[cfg(test)]
pub(crate) mod tests;

use oncegate_ledger::{
    BoxFuture, Finding,
    postgres::{Failure, Login},
};

use self::connection::Connection;
pub use self::{schema::SCHEMA, section::Settings};
use crate::store::{Driver, Status, Store, StoreError};

impl Driver for Settings {
    fn kind(&self) -> &'static str {
        "postgres"
    }

    fn place(&self) -> String {
        self.login.database.clone()
    }

    fn servers(&self) -> &[String] {
        &self.login.hosts
    }

    fn names(&self) -> &[String] {
        self.servers()
    }

    fn is_kept_by_age(&self) -> bool {
        true
    }

    fn connect(&self) -> Box<dyn Store> {
        Box::new(Connection::new(self.login.clone()))
    }

    fn connect_each(&self) -> Vec<Box<dyn Store>> {
        let only = |host: &String| Login { hosts: vec![host.clone()], ..self.login.clone() };
        self.login.hosts.iter().map(|host| Box::new(Connection::new(only(host))) as _).collect()
    }

    /// Each promotion begins a later timeline of the same system.
    fn is_promoted(&self, new: &Status, old: &Status) -> bool {
        fn timeline(status: &Status) -> Option<(&str, u32)> {
            let mut parts = status.lineage.as_ref()?.split('/');
            Some((parts.next()?, u32::from_str_radix(parts.next()?, 16).ok()?))
        }
        timeline(new).zip(timeline(old)).is_some_and(|(new, old)| new.0 == old.0 && new.1 > old.1)
    }

    fn ensure_one_cluster(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(examine::ensure_one_primary(&self.login))
    }

    fn prepare(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async {
            let mut connection = Connection::new(self.login.clone());
            let open = connection.open().await?;
            schema::create(&open.client, &open.host).await
        })
    }

    fn examine(&self) -> BoxFuture<'_, Vec<Finding>> {
        Box::pin(examine::examine(&self.login))
    }
}

impl From<Failure> for StoreError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Unavailable(text) => Self::Unavailable(text.to_string()),
            Failure::Tls(text) | Failure::Login(text) | Failure::Unusable(text) => {
                Self::Unusable(text.to_string())
            }
        }
    }
}
