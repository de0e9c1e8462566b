//! Reads the certificates and keys of the configuration, and reloads them while the gateway runs.

mod client;
mod direct;
mod expiry;
mod explain;
mod files;
mod host;
mod mistake;
mod names;
mod pem;
mod provider;
mod reload;
mod server;
mod store;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub(crate) use self::client::ignored_revocations;
pub use self::{
    client::{Version, client_config},
    expiry::earliest as earliest_expiry,
    explain::{Advice, Trouble, explain, rustls_error},
    files::{Contents, Files, IdentityFiles, Side},
    host::{can_be_certified, server_name},
    mistake::Mistake,
    names::client_certificate,
    provider::provider,
    reload::Reloaded,
    server::{Acceptance, ClientCertificates, HTTP2, ServerRules, server_config},
    store::{NameCheck, store_config},
};

/// A certificate that ends earlier should be replaced now. The alert uses the same time.
pub const EXPIRES_SOON: Duration = Duration::from_hours(14 * 24);
