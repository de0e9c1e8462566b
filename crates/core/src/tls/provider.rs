//! Chooses the cryptography of TLS.
//!
//! rustls panics if it must choose for itself, and a program has compiled in both of its providers.

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, aws_lc_rs};

/// The provider that the program has installed, or else ours. It installs nothing, so the program
/// still can.
pub fn provider() -> Arc<CryptoProvider> {
    let installed = CryptoProvider::get_default();
    installed.map_or_else(|| Arc::new(aws_lc_rs::default_provider()), Arc::clone)
}
