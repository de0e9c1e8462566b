//! Rows as keys of etcd, changed by nested transactions.
//!
//! etcd elects a leader that has all writes. So it needs no write-back, and no choice between primaries.
//!
//! | file | job |
//! |---|---|
//! | `connection.rs`, `layout.rs`, `pager.rs` | Run batches, reads and scans on a member that has a leader. |
//! | `link.rs`, `logins.rs`, `messages.rs` | Make up one connection to one given member. If it fails, `../dial.rs` replaces it. |
//! | `lookout.rs`, `known.rs`, `clusters` | Keep the gateway away from members that have left the cluster. |
//! | `examine.rs`, `section.rs` | Check the members for `doctor`, and read the settings. |

mod clusters;
mod connection;
mod examine;
mod known;
mod layout;
mod link;
mod logins;
mod lookout;
mod messages;
mod pager;
mod section;
#[cfg(test)]
mod tests;

use oncegate_ledger::{BoxFuture, Finding, IdGuard};

pub(crate) use self::section::read;
use self::{connection::Connection, link::Access};
pub use self::{known::Known, section::Settings};
use crate::{
    drivers::dial::Transport,
    store::{Driver, Store, StoreError},
};

/// The part of the quota that new keys may fill. The rest is for responses and deletes.
const NEW_KEYS_PERCENT: u64 = 80;

// === impl Settings ===

impl Settings {
    /// A member that does not report its quota sends 0.
    fn quota(&self, reported: u64) -> u64 {
        if reported == 0 { self.quota } else { self.quota.min(reported) }
    }

    /// The size at which new keys are refused.
    fn capacity(&self, reported_quota: u64) -> u64 {
        self.quota(reported_quota).saturating_mul(NEW_KEYS_PERCENT) / 100
    }
}

impl<'a> From<&'a Settings> for Access<'a> {
    fn from(settings: &'a Settings) -> Self {
        let transport = Transport {
            section: "ledger.etcd",
            tls: settings.tls.as_ref(),
            name_check: &settings.name_check,
            protocol: Some("h2"),
            no_tls: "give it an https address in --listen-client-urls",
        };
        let credentials = settings.user.clone().map(|user| (user, settings.password.clone()));
        Self { transport, credentials }
    }
}

impl Driver for Settings {
    fn kind(&self) -> &'static str {
        "etcd"
    }

    fn place(&self) -> String {
        self.prefix.clone()
    }

    fn servers(&self) -> &[String] {
        &self.hosts
    }

    fn names(&self) -> &[String] {
        self.servers()
    }

    fn has_bare_index(&self) -> bool {
        true
    }

    fn connect(&self) -> Box<dyn Store> {
        Box::new(Connection::new(self))
    }

    fn watch(&self, id: &IdGuard) -> BoxFuture<'_, ()> {
        self.known.set_id(id);
        Box::pin(lookout::watch(self))
    }

    fn ensure_one_cluster(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(lookout::ensure_one_cluster(self))
    }

    fn prepare(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(lookout::ensure_no_hidden_cluster(self))
    }

    fn examine(&self) -> BoxFuture<'_, Vec<Finding>> {
        Box::pin(examine::examine(self))
    }
}
