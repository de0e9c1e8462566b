//! Reads and checks the PEM files of one section.

use std::{
    fmt,
    path::{Path, PathBuf},
    sync::Arc,
};

use rustls::{
    RootCertStore,
    client::verify_server_name,
    pki_types::{
        CertificateDer, CertificateRevocationListDer, PrivateKeyDer, ServerName, pem::PemObject,
    },
    server::ParsedCertificate,
};

use super::{expiry, mistake::Mistake, pem};
use crate::{domain::Timestamp, text};

/// The paths of the files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// The section of the configuration that names them, like `ledger.zookeeper.tls`.
    pub section: Arc<str>,
    pub side: Side,
    /// The authorities that sign the certificates of the other side, and revocation lists if any.
    pub ca: Option<PathBuf>,
    /// The gateway's own certificate.
    pub identity: Option<IdentityFiles>,
}

/// Which side of a connection the gateway is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// It opens connections. Without `ca`, it trusts the authorities of the system.
    Client,
    /// It accepts connections. Without `ca`, it doesn't ask for certificates.
    Server,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdentityFiles {
    /// The gateway's certificate, followed by any intermediate ones.
    pub certificate: PathBuf,
    /// Must not be encrypted.
    pub private_key: PathBuf,
}

/// What the files contain, including the private key.
#[derive(PartialEq, Eq)]
pub struct Contents {
    files: Files,
    ca: Ca,
    identity: Option<(String, String)>,
}

#[derive(PartialEq, Eq)]
enum Ca {
    Pem(String),
    /// Empty for a server without a `ca`.
    System(Vec<CertificateDer<'static>>),
}

/// Far more than a chain of certificates needs.
const MAX_FILE: u64 = 1 << 20;

const CERTIFICATE: &str = "certificate";
const PRIVATE_KEY: &str = "private_key";

// === impl Files ===

impl Files {
    /// Reads all files.
    ///
    /// # Errors
    ///
    /// At most one mistake for each file.
    pub fn read(&self) -> Result<Contents, Vec<Mistake>> {
        let ca = self.read_ca();
        let identity = self.identity.as_ref().map(|files| {
            let certificate = self.read_certificates(CERTIFICATE, &files.certificate);
            (certificate, self.read_private_key(&files.private_key))
        });
        match (ca, identity) {
            (Ok(ca), None) => Ok(Contents { files: self.clone(), ca, identity: None }),
            (Ok(ca), Some((Ok(certificate), Ok(key)))) => {
                Ok(Contents { files: self.clone(), ca, identity: Some((certificate, key)) })
            }
            (ca, identity) => {
                let identity =
                    identity.into_iter().flat_map(|(certificate, key)| [certificate, key]);
                Err([ca.map(drop)]
                    .into_iter()
                    .chain(identity.map(|read| read.map(drop)))
                    .filter_map(Result::err)
                    .collect())
            }
        }
    }

    /// Reads all files, for a caller that needs only one mistake.
    pub fn load(&self) -> Result<Contents, Mistake> {
        self.read().map_err(|mut mistakes| mistakes.swap_remove(0))
    }

    /// The field that names the authorities.
    fn ca_field(&self) -> &'static str {
        match self.side {
            Side::Client => "ca",
            Side::Server => "client_ca",
        }
    }

    fn read_ca(&self) -> Result<Ca, Mistake> {
        if let Some(path) = &self.ca {
            return Ok(Ca::Pem(self.read_certificates(self.ca_field(), path)?));
        }
        if self.side == Side::Server {
            return Ok(Ca::System(Vec::new()));
        }
        // Some files of the system may be broken. The others still count.
        let system = rustls_native_certs::load_native_certs().certs;
        if system.is_empty() {
            let wrong = "is missing, and this system trusts no authority";
            return Err(self.mistake("ca", wrong, "write `ca`, or install `ca-certificates`"));
        }
        Ok(Ca::System(system))
    }

    fn read_certificates(&self, field: &'static str, path: &Path) -> Result<String, Mistake> {
        let text = self.read_text(field, path)?;
        self.certificates(field, &text)?;
        Ok(text)
    }

    fn read_private_key(&self, path: &Path) -> Result<String, Mistake> {
        let text = self.read_text(PRIVATE_KEY, path)?;
        self.private_key(&text)?;
        Ok(text)
    }

    fn read_text(&self, field: &'static str, path: &Path) -> Result<String, Mistake> {
        let bytes = text::read(path, MAX_FILE).map_err(|error| {
            let right = "give the path of a PEM file that this process may read";
            self.mistake(field, format!("cannot be read ({error})"), right)
        })?;
        let bytes = bytes
            .ok_or_else(|| self.mistake(field, "is over 1 MiB", "give the path of a PEM file"))?;
        pem::blocks(&bytes).map_err(|unread| self.mistake(field, unread.wrong(), unread.right()))
    }

    fn certificates(
        &self,
        field: &'static str,
        text: &str,
    ) -> Result<Vec<CertificateDer<'static>>, Mistake> {
        let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
        let found = found.map_err(|error| self.unusable(field, &error))?;
        if found.is_empty() {
            let right = "give a PEM file with `-----BEGIN CERTIFICATE-----` in it";
            return Err(self.mistake(field, "holds no certificate", right));
        }
        Ok(found)
    }

    fn private_key(&self, text: &str) -> Result<PrivateKeyDer<'static>, Mistake> {
        if text.contains("ENCRYPTED") {
            let right = "decrypt it with `openssl pkey`, and let only this process read it";
            return Err(self.mistake(PRIVATE_KEY, "is encrypted", right));
        }
        // The reader's own error could quote the file.
        PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|_| {
            let right = "give a PEM file with `-----BEGIN PRIVATE KEY-----` in it";
            self.mistake(PRIVATE_KEY, "holds no private key", right)
        })
    }

    fn unusable(&self, field: &'static str, error: &dyn std::error::Error) -> Mistake {
        self.mistake(field, format!("cannot be used ({error})"), "create a new one")
    }

    fn mistake(
        &self,
        field: &'static str,
        wrong: impl Into<String>,
        right: &'static str,
    ) -> Mistake {
        Mistake { section: Arc::clone(&self.section), field, wrong: wrong.into(), right }
    }
}

// === impl Contents ===

impl Contents {
    /// Where they came from.
    pub fn files(&self) -> &Files {
        &self.files
    }

    /// The text of `ca`, if the configuration names it.
    pub fn ca_pem(&self) -> Option<&str> {
        match &self.ca {
            Ca::Pem(text) => Some(text),
            Ca::System(_) => None,
        }
    }

    /// The texts of the gateway's own certificate chain and its key.
    pub fn identity_pem(&self) -> Option<(&str, &str)> {
        self.identity.as_ref().map(|(certificate, key)| (certificate.as_str(), key.as_str()))
    }

    /// The authorities that sign the certificates of the other side.
    pub fn roots(&self) -> Result<RootCertStore, Mistake> {
        let mut roots = RootCertStore::empty();
        match &self.ca {
            Ca::Pem(text) => {
                let field = self.files.ca_field();
                for certificate in self.files.certificates(field, text)? {
                    roots.add(certificate).map_err(|error| self.files.unusable(field, &error))?;
                }
            }
            Ca::System(certificates) => {
                roots.add_parsable_certificates(certificates.iter().cloned());
            }
        }
        Ok(roots)
    }

    /// The certificates in `ca`. Empty without it.
    pub(super) fn ca_certificates(&self) -> Result<Vec<CertificateDer<'static>>, Mistake> {
        let read = |text| self.files.certificates(self.files.ca_field(), text);
        self.ca_pem().map_or(Ok(Vec::new()), read)
    }

    /// The revocation lists beside the authorities.
    pub fn revocations(&self) -> Result<Vec<CertificateRevocationListDer<'static>>, Mistake> {
        let text = self.ca_pem().unwrap_or_default();
        let lists = CertificateRevocationListDer::pem_slice_iter(text.as_bytes());
        let field = self.files.ca_field();
        lists.map(|list| list.map_err(|error| self.files.unusable(field, &error))).collect()
    }

    /// The gateway's own certificate chain and its key.
    pub fn identity(
        &self,
    ) -> Result<Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)>, Mistake> {
        let Some((certificate, key)) = &self.identity else { return Ok(None) };
        let chain = self.files.certificates(CERTIFICATE, certificate)?;
        Ok(Some((chain, self.files.private_key(key)?)))
    }

    /// Whether the gateway's own certificate is for this host.
    pub fn covers(&self, host: &str) -> bool {
        let Ok(Some((chain, _key))) = self.identity() else { return false };
        let host = host.trim_start_matches('[').trim_end_matches(']');
        match (ParsedCertificate::try_from(&chain[0]), ServerName::try_from(host)) {
            (Ok(certificate), Ok(name)) => verify_server_name(&certificate, &name).is_ok(),
            (Err(_), _) | (_, Err(_)) => false,
        }
    }

    /// Explains why rustls refuses the gateway's own certificate and its key.
    pub fn mismatch(&self, error: &rustls::Error) -> Mistake {
        if let rustls::Error::InconsistentKeys(_) = error {
            let right = "give the key that the certificate was made for";
            self.files.mistake(PRIVATE_KEY, "does not belong to `certificate`", right)
        } else if let rustls::Error::InvalidCertificate(_) = error {
            self.files.unusable(CERTIFICATE, error)
        } else {
            self.files.unusable(PRIVATE_KEY, error)
        }
    }

    /// For a server, which can't work without a certificate.
    pub(super) fn missing_identity(&self) -> Mistake {
        self.files.mistake(CERTIFICATE, "is missing", "write `certificate` and `private_key`")
    }

    /// Explains why a library refuses the gateway's own certificate.
    pub fn unusable_identity(&self, error: &dyn std::error::Error) -> Mistake {
        self.files.unusable(PRIVATE_KEY, error)
    }

    /// Explains why a library refuses the authorities.
    pub fn unusable_ca(&self, error: &dyn std::error::Error) -> Mistake {
        self.files.unusable(self.files.ca_field(), error)
    }

    /// Explains why the provider that a program has installed can't speak these versions of TLS.
    pub(super) fn unusable_provider(&self, error: &rustls::Error) -> Mistake {
        let wrong = format!("cannot be used with the installed provider of rustls ({error})");
        self.files.mistake(self.files.ca_field(), wrong, "install one that supports TLS 1.3")
    }

    /// Explains why rustls refuses a revocation list.
    pub(super) fn unusable_revocations(&self, error: &dyn std::error::Error) -> Mistake {
        let wrong = format!("has a revocation list that cannot be used ({error})");
        let right = "create a version 2 list; `openssl ca` does so if `crlnumber` is set";
        self.files.mistake(self.files.ca_field(), wrong, right)
    }

    /// When the first certificate in each file expires, if that can be read. Skips the authorities
    /// of the system.
    pub fn expiries(&self) -> Vec<(String, Option<Timestamp>)> {
        let ca = self.ca_pem().map(|text| (self.files.ca_field(), text));
        let own = self.identity_pem().map(|(certificate, _key)| (CERTIFICATE, certificate));
        let read = |(field, text)| {
            let certificates = self.files.certificates(field, text).unwrap_or_default();
            (format!("{}.{field}", self.files.section), expiry::earliest(&certificates))
        };
        ca.into_iter().chain(own).map(read).collect()
    }
}

impl fmt::Debug for Contents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Contents").field("files", &self.files).finish_non_exhaustive()
    }
}
