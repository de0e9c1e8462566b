//! The options that say how a command reaches a gateway's admin address.

use std::{path::PathBuf, sync::Arc};

use clap::Args;
use oncegate_core::tls::{Files, IdentityFiles, Mistake, Side, Version, client_config};
use rustls::ClientConfig;

#[derive(Args, Debug)]
pub(crate) struct AdminAddress {
    /// The gateway's admin address.
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:9090")]
    pub(super) admin: String,
    /// The CAs that signed the certificate of an `https` address, as PEM. By default those of the
    /// system.
    #[arg(long, value_name = "FILE")]
    admin_ca: Option<PathBuf>,
    /// A client certificate as PEM, for a gateway with `admin.tls.client_ca`.
    #[arg(long, value_name = "FILE", requires = "admin_private_key")]
    admin_certificate: Option<PathBuf>,
    /// The key of that certificate as PEM, not encrypted.
    #[arg(long, value_name = "FILE", requires = "admin_certificate")]
    admin_private_key: Option<PathBuf>,
}

// === impl AdminAddress ===

impl AdminAddress {
    /// Reads the files, if the options name any. The error is for the user.
    pub(super) fn tls(&self) -> Result<Option<Arc<ClientConfig>>, String> {
        let identity = self.admin_certificate.clone().zip(self.admin_private_key.clone());
        let identity =
            identity.map(|(certificate, private_key)| IdentityFiles { certificate, private_key });
        if self.admin_ca.is_none() && identity.is_none() {
            return Ok(None);
        }
        // Otherwise the token would travel in clear text, although the user expects TLS.
        if !self.admin.to_ascii_lowercase().starts_with("https://") {
            return Err("--admin-ca and --admin-certificate need an `https` URL in --admin".into());
        }
        let ca = self.admin_ca.clone();
        let files = Files { section: "admin".into(), side: Side::Client, ca, identity };
        let config = files.load().and_then(|contents| client_config(&contents, Version::Tls12));
        let config = config.map_err(|Mistake { field, wrong, right, .. }| {
            format!("the file of --admin-{} {wrong}; {right}", field.replace('_', "-"))
        })?;
        Ok(Some(Arc::new(config)))
    }
}
