//! The certificate of a client.

use std::fmt;

use http::HeaderValue;

/// A certificate whose key the client has, signed by one of the gateway's `client_ca`.
#[derive(Clone, PartialEq, Eq)]
pub struct ClientCertificate {
    pub names: CertificateNames,
    /// The whole certificate, as the value of the header `Client-Cert` (RFC 9440).
    pub line: HeaderValue,
}

/// The names in a client's certificate, each with its kind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateNames(Vec<(CertificateName, String)>);

/// A kind of name that can identify a caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CertificateName {
    /// A URI among the subject alternative names, like a SPIFFE id.
    Uri,
    /// A DNS name among the subject alternative names.
    Dns,
    /// The whole subject as text (RFC 4514).
    Subject,
}

// === impl CertificateName ===

impl CertificateName {
    pub const ALL: [Self; 3] = [Self::Uri, Self::Dns, Self::Subject];

    /// As in the configuration.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Uri => "certificate:uri",
            Self::Dns => "certificate:dns",
            Self::Subject => "certificate:subject",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|name| name.as_str() == text)
    }
}

impl fmt::Display for CertificateName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Uri => "URI",
            Self::Dns => "DNS name",
            Self::Subject => "subject",
        })
    }
}

// === impl CertificateNames ===

impl CertificateNames {
    /// The case of a DNS name doesn't matter (RFC 4343), and a renewed certificate may have another.
    pub fn add(&mut self, kind: CertificateName, name: &str) {
        let name = match kind {
            CertificateName::Dns => name.to_ascii_lowercase(),
            CertificateName::Uri | CertificateName::Subject => name.to_owned(),
        };
        self.0.push((kind, name));
    }

    /// All names of this kind.
    pub fn of(&self, kind: CertificateName) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |(own, _)| *own == kind).map(|(_, name)| name.as_str())
    }
}

// === impl ClientCertificate ===

impl fmt::Debug for ClientCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientCertificate").field("names", &self.names).finish_non_exhaustive()
    }
}
