//! What the sections of the stores have in common.

use oncegate_core::{settings::Warnings, tls::Files};
use oncegate_ledger::Password;

use crate::store::Driver;

/// The section of a store, after all checks.
pub(crate) trait StoreSection: Driver {
    fn tls(&self) -> Option<&Files>;

    fn password_mut(&mut self) -> Option<&mut Password>;

    /// Whether the gateway connects without a password to a store that lets everybody in by default.
    fn is_anonymous(&self) -> bool;

    /// How to turn on TLS.
    fn tls_remedy(&self) -> &'static str {
        "write `tls`"
    }

    /// What `after_restart: trust` risks, and the remedy.
    fn risk_of_trust(&self) -> &'static str {
        "if a failover or a restore loses the writes of a dead gateway, their retries run again; \
         write `verify` unless your servers never lose a write"
    }

    /// Warns about what only this store has. `ssl_mode` is the variable `PGSSLMODE`, or empty.
    fn warn(&self, _warnings: &mut Warnings<'_>, _ssl_mode: &str) {}
}
