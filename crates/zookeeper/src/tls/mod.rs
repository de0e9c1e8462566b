//! TLS to the servers.

mod diagnosis;

use std::{fmt, sync::Arc};

use oncegate_core::{
    domain::Timestamp,
    tls::{Contents, Files, Mistake, Reloaded, Version, client_config, provider},
};
use rustls::ClientConfig;
use tokio_util::sync::CancellationToken;
use zookeeper_client::{TlsCa, TlsCerts, TlsDynamicCerts, TlsIdentity, TlsOptions};

pub(super) use self::diagnosis::CLOSE_TIMEOUT;
pub use self::diagnosis::TlsRefusal;

/// The certificates and keys for new connections.
#[derive(Clone)]
pub(super) struct Tls {
    certs: TlsDynamicCerts,
    /// For asking servers about themselves, and for finding out why the library does not connect.
    config: Arc<Reloaded<ClientConfig>>,
}

// === impl Tls ===

impl Tls {
    pub(super) fn load(files: &Files) -> Result<Self, Mistake> {
        let contents = files.load()?;
        let certs = TlsDynamicCerts::new(certs(&contents)?);
        let updated = certs.clone();
        let config = Reloaded::new(contents, move |contents| {
            let config = client_config(contents, Version::Tls12)?;
            updated.update(self::certs(contents)?);
            Ok(config)
        })?;
        Ok(Self { certs, config: Arc::new(config) })
    }

    /// For a connection that is opened now. The library takes only the program's global provider.
    pub(super) fn options(&self) -> TlsOptions {
        // It fails if one is installed already.
        Arc::unwrap_or_clone(provider()).install_default().ok();
        TlsOptions::new().with_certs(self.certs.clone())
    }

    /// When the first certificate in each file expires, if that can be read.
    pub(super) fn expiries(&self) -> Vec<(String, Option<Timestamp>)> {
        self.config.expiries()
    }

    /// The configuration for a connection that is opened now.
    pub(super) fn config(&self) -> Arc<ClientConfig> {
        self.config.current()
    }

    /// Finds out why no server can be connected to, if TLS is the reason.
    pub(super) async fn diagnose(&self, servers: &[String]) -> Option<TlsRefusal> {
        let (servers, config) = (servers.to_vec(), self.config());
        let diagnosis = tokio::task::spawn_blocking(move || diagnosis::diagnose(&servers, &config));
        diagnosis.await.ok().flatten()
    }

    /// Reloads the files whenever they change. Files with mistakes are not used.
    pub(super) async fn follow(self: Arc<Self>, closing: CancellationToken) {
        Arc::clone(&self.config).follow(closing).await;
    }
}

/// The same certificates and key, for the client library.
fn certs(contents: &Contents) -> Result<TlsCerts, Mistake> {
    let ca = TlsCa::from_pem(contents.ca_pem().unwrap_or_default());
    let builder = TlsCerts::builder().with_ca(ca.map_err(|error| contents.unusable_ca(&error))?);
    let built = match contents.identity_pem() {
        None => builder.build(),
        Some((certificate, key)) => {
            let identity = TlsIdentity::from_pem(certificate, key);
            let identity = identity.map_err(|error| contents.unusable_identity(&error))?;
            builder.with_identity(identity).build()
        }
    };
    built.map_err(|error| contents.unusable_ca(&error))
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("config", &self.config).finish_non_exhaustive()
    }
}
