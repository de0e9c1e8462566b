//! Explains to operators why a server refused a TLS connection, or was refused.

use std::{error::Error, io, time::Duration};

use rustls::{CertificateError, pki_types::UnixTime};

use crate::domain::Timestamp;

/// What is wrong with a server, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{wrong}; {right}")]
pub struct Trouble {
    /// Continues a sentence that begins with the server.
    pub wrong: String,
    pub right: String,
}

/// The settings that the explanation names.
#[derive(Clone, Debug)]
pub struct Advice {
    /// The section with the certificates, like `ledger.zookeeper.tls`.
    pub section: String,
    /// The field with the name that a server's certificate must have.
    pub name: String,
    /// What to do if a server does not use TLS.
    pub no_tls: String,
    /// Whether the gateway has a certificate.
    pub has_identity: bool,
}

/// Reasons that rustls gives only as text.
const VERSION_1: &str = "UnsupportedCertVersion";
const CA_AS_SERVER: &str = "CaUsedAsEndEntity";

/// Explains why a handshake failed. `None` if TLS is not the reason.
pub fn explain(error: &io::Error, advice: &Advice) -> Option<Trouble> {
    if let Some(error) = rustls_error(error) {
        return Some(advice.tls(error));
    }
    // A server that closes the connection during the handshake does not use TLS.
    let is_closed = matches!(
        error.kind(),
        io::ErrorKind::UnexpectedEof
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionAborted
            | io::ErrorKind::BrokenPipe
    );
    is_closed.then(|| advice.plain())
}

/// The error of rustls that an error of a stream contains.
pub fn rustls_error(error: &io::Error) -> Option<&rustls::Error> {
    let source: &(dyn Error + 'static) = error.get_ref()?;
    source.downcast_ref()
}

fn rfc3339(time: UnixTime) -> String {
    Timestamp::from_millis(0).after(Duration::from_secs(time.as_secs())).to_rfc3339()
}

// === impl Advice ===

impl Advice {
    /// Explains an error of rustls itself.
    pub fn tls(&self, error: &rustls::Error) -> Trouble {
        if let rustls::Error::InvalidCertificate(wrong) = error {
            self.certificate(wrong)
        } else if let rustls::Error::AlertReceived(_) = error {
            self.identity()
        } else if let rustls::Error::InvalidMessage(_) = error {
            self.plain()
        } else {
            let wrong = format!("does not agree on TLS ({error})");
            Trouble::new(wrong, "let it use TLS 1.2 or 1.3 with common ciphers")
        }
    }

    /// The same for PostgreSQL, Redis and etcd, whose settings can accept more certificates.
    pub fn store_tls(&self, error: &rustls::Error) -> Trouble {
        let (trouble, section) = (self.tls(error), &self.section);
        let rustls::Error::InvalidCertificate(wrong) = error else { return trouble };
        if let CertificateError::Other(reason) = wrong
            && let Some(own) = reason.0.downcast_ref::<Trouble>()
        {
            return own.clone();
        }
        let trusted = if is_other(wrong, CA_AS_SERVER) {
            "this certificate itself"
        } else if is_other(wrong, VERSION_1) || has_no_name(wrong) {
            "its CA"
        } else {
            return trouble;
        };
        let right = format!(
            "write the path of {trusted} into {section}.ca, and either its name into \
             {section}.server_name or `verify: ca` into {section}"
        );
        Trouble { right, ..trouble }
    }

    /// Explains why a server ended the connection after it saw the gateway's certificate.
    pub fn identity(&self) -> Trouble {
        let section = &self.section;
        if self.has_identity {
            let right = "have the certificate that signed it added to the server's trust store, and \
                         check that it has not expired";
            return Trouble::new(format!("does not accept {section}.certificate"), right);
        }
        let right = format!("write `certificate` and `private_key` in {section}");
        Trouble::new("asks for a certificate of this gateway", right)
    }

    fn certificate(&self, wrong: &CertificateError) -> Trouble {
        use CertificateError as Wrong;
        let Self { section, name, .. } = self;
        // A new authority may have the same name as the old one, so the signature is wrong.
        if matches!(wrong, Wrong::UnknownIssuer | Wrong::BadSignature) {
            let right = format!(
                "write the path of the authority's certificate into {section}.ca, and check that this \
                 is the right server and sends its intermediate certificates"
            );
            return Trouble::new("has a certificate that no trusted authority signed", right);
        }
        if matches!(wrong, Wrong::Revoked) {
            let wrong = format!("has a certificate that a list in {section}.ca revokes");
            return Trouble::new(wrong, "give the server a new key and certificate");
        }
        let with_name =
            "give the server a certificate with its host name as a subject alternative name";
        if has_no_name(wrong) {
            return Trouble::new("has a certificate with only a common name (CN)", with_name);
        }
        if is_other(wrong, VERSION_1) {
            return Trouble::new("has an X.509 version 1 certificate", with_name);
        }
        if matches!(wrong, Wrong::NotValidForName | Wrong::NotValidForNameContext { .. }) {
            let right = format!(
                "write a name of the certificate in {name}, or give the server a certificate \
                 with this one as a subject alternative name"
            );
            return Trouble::new(format!("has a certificate for {}", presented(wrong)), right);
        }
        if let Wrong::ExpiredContext { not_after, .. } = wrong {
            let wrong = format!("has a certificate that expired at {}", rfc3339(*not_after));
            return Trouble::new(wrong, "replace it, or correct the clock of this machine");
        }
        // The usual result of `openssl req -x509`.
        if is_other(wrong, CA_AS_SERVER) {
            let right = "give the server a certificate with the basic constraint CA:FALSE";
            return Trouble::new("has the certificate of an authority (CA:TRUE)", right);
        }
        let wrong = format!("has a certificate that cannot be used ({wrong})");
        Trouble::new(wrong, "give the server another one")
    }

    fn plain(&self) -> Trouble {
        Trouble::new("does not use TLS at this port", &self.no_tls)
    }
}

fn is_other(wrong: &CertificateError, expected: &str) -> bool {
    matches!(wrong, CertificateError::Other(reason) if reason.to_string() == expected)
}

fn has_no_name(wrong: &CertificateError) -> bool {
    matches!(wrong, CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty())
}

/// The names in a certificate, which rustls gives as `DnsName("api.test")`.
fn presented(wrong: &CertificateError) -> String {
    let CertificateError::NotValidForNameContext { expected, presented } = wrong else {
        return "another name".to_owned();
    };
    let names = presented.iter().map(|name| name.split('"').nth(1).unwrap_or(name));
    let names = names.collect::<Vec<_>>().join(", ");
    format!("{names}, not for {}", expected.to_str())
}

// === impl Trouble ===

impl Trouble {
    fn new(wrong: impl Into<String>, right: impl Into<String>) -> Self {
        Self { wrong: wrong.into(), right: right.into() }
    }
}
