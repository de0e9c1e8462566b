//! Creates a certificate for the demo, and deletes it at the end.

use std::{
    fs::{self, Permissions},
    net::SocketAddr,
    os::unix::fs::PermissionsExt,
    path::PathBuf,
};

use oncegate_core::{
    BoxError,
    tls::{ClientCertificates, Files, IdentityFiles, ServerRules, Side, Version},
};
use tempfile::TempDir;

use crate::config::ListenTls;

/// A certificate and its key, in a folder that only this user can read.
#[derive(Debug)]
pub(super) struct Certificate {
    folder: TempDir,
}

// === impl Certificate ===

impl Certificate {
    /// For `localhost` and the address of the gateway. It signs itself.
    pub(super) fn create(gateway: SocketAddr) -> Result<Self, BoxError> {
        let names = vec!["localhost".to_owned(), gateway.ip().to_string()];
        let created = rcgen::generate_simple_self_signed(names)?;
        let private = Permissions::from_mode(0o700);
        let folder =
            tempfile::Builder::new().prefix("oncegate-demo-").permissions(private).tempdir()?;
        let certificate = Self { folder };
        fs::write(certificate.path(), created.cert.pem())?;
        fs::write(certificate.key(), created.signing_key.serialize_pem())?;
        Ok(certificate)
    }

    /// The file that clients must trust.
    pub(super) fn path(&self) -> PathBuf {
        self.folder.path().join("tls.crt")
    }

    fn key(&self) -> PathBuf {
        self.folder.path().join("tls.key")
    }

    pub(super) fn settings(&self, http2: bool) -> ListenTls {
        let identity = IdentityFiles { certificate: self.path(), private_key: self.key() };
        ListenTls {
            files: Files {
                section: "listen.tls".into(),
                side: Side::Server,
                ca: None,
                identity: Some(identity),
            },
            rules: ServerRules {
                min_version: Version::default(),
                http2,
                client_certificate: ClientCertificates::Optional,
            },
        }
    }
}
