//! Rows in a hash of Redis or Valkey, changed by one script.
//!
//! | file | job |
//! |---|---|
//! | `apply.lua` and the other scripts | Apply a batch, scan, raise the versions, and repair the indexes. |
//! | `connection.rs` | Runs those scripts on the primary. After a batch, it waits for `min_replicas` with `WAIT`. |
//! | `link.rs` | Is one connection to one given server, and knows what its errors mean. No Sentinel is ever asked. |
//! | `info.rs` | Reads a server's role and id, and whether it was promoted. |
//! | `examine.rs`, `section.rs`, `url.rs` | Check the servers for `doctor`, and read the settings. |

mod connection;
mod examine;
mod info;
mod link;
mod section;
#[cfg(test)]
mod tests;
mod url;

use oncegate_ledger::{BoxFuture, Finding};

use self::connection::Connection;
pub(crate) use self::section::read;
pub use self::section::{Durability, Settings};
use crate::store::{Driver, Status, Store, StoreError};

// === impl Settings ===

impl Driver for Settings {
    fn kind(&self) -> &'static str {
        "redis"
    }

    fn place(&self) -> String {
        match self.database {
            0 => self.prefix.clone(),
            database => format!("{database}/{}", self.prefix),
        }
    }

    fn servers(&self) -> &[String] {
        &self.hosts
    }

    fn names(&self) -> &[String] {
        self.servers()
    }

    fn connect(&self) -> Box<dyn Store> {
        Box::new(Connection::new(self))
    }

    fn connect_each(&self) -> Vec<Box<dyn Store>> {
        let only = |host: &String| Self { hosts: vec![host.clone()], ..self.clone() };
        self.hosts.iter().map(|host| only(host).connect()).collect()
    }

    /// A promoted replica remembers the replication id of its primary, with which a server id ends.
    fn is_promoted(&self, new: &Status, old: &Status) -> bool {
        new.promoted_from.as_ref().is_some_and(|id| old.server.ends_with(id))
    }

    fn repair(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async { Connection::new(self).repair().await })
    }

    fn examine(&self) -> BoxFuture<'_, Vec<Finding>> {
        Box::pin(examine::examine(self))
    }
}
