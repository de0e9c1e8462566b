//! Checks the certificates of PostgreSQL, Redis and etcd, which often have forms that rustls refuses.
//!
//! The gateway accepts those forms only from the CAs in `ca`, and only if the operator has chosen a
//! [`NameCheck`]. It always checks signatures, dates and revocation lists.

use std::sync::Arc;

use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, OtherError, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
};
use x509_cert::{
    Certificate,
    der::Decode,
    ext::pkix::{NameConstraints, SubjectAltName, name::GeneralName},
};

use super::{
    client::{Version, client_config, verifier},
    direct::{self, Anchors},
    explain::Trouble,
    files::{Contents, Files},
    mistake::Mistake,
};

/// The name that a server's certificate must have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum NameCheck {
    /// The host of the connection, as a subject alternative name.
    #[default]
    Host,
    /// With `ca`, it can also be the common name.
    Given(String),
    /// Any name. Without `ca`, it is the same as `Host`.
    Skipped,
}

#[derive(Debug)]
struct StoreVerifier {
    standard: Arc<WebPkiServerVerifier>,
    anchors: Anchors,
    /// `None` accepts any name.
    name: Option<String>,
    section: Arc<str>,
}

/// The TLS settings for a store. Connect with [`NameCheck::server_name`].
pub fn store_config(contents: &Contents, check: &NameCheck) -> Result<ClientConfig, Mistake> {
    let mut config = client_config(contents, Version::Tls12)?;
    let name = match check {
        NameCheck::Given(name) if contents.ca_pem().is_some() => Some(name.clone()),
        NameCheck::Skipped if contents.ca_pem().is_some() => None,
        NameCheck::Host | NameCheck::Given(_) | NameCheck::Skipped => return Ok(config),
    };
    let checks = verifier(contents)?;
    let algorithms = config.crypto_provider().signature_verification_algorithms;
    let anchors = Anchors::new(contents, &checks.lists, algorithms)?;
    let section = Arc::clone(&contents.files().section);
    let verifier = StoreVerifier { standard: checks.verifier, anchors, name, section };
    config.dangerous().set_certificate_verifier(Arc::new(verifier));
    Ok(config)
}

// === impl NameCheck ===

impl NameCheck {
    /// What the missing `ca` is needed for. The CAs of the system sign certificates for everybody.
    pub fn lacks_ca(&self, files: Option<&Files>) -> Option<&'static str> {
        match self {
            _ if files.is_some_and(|files| files.ca.is_some()) => None,
            Self::Skipped => {
                Some("to accept any name, as with `verify: ca` or `sslmode=verify-ca`")
            }
            Self::Given(name) if ServerName::try_from(name.as_str()).is_err() => {
                Some("for a `server_name` that is not a host name")
            }
            Self::Host | Self::Given(_) => None,
        }
    }

    /// The name to send in the handshake with `host`.
    pub fn server_name<'a>(&'a self, host: &'a str) -> &'a str {
        match self {
            Self::Given(name) if ServerName::try_from(name.as_str()).is_ok() => name,
            Self::Host | Self::Given(_) | Self::Skipped => host,
        }
    }
}

// === impl StoreVerifier ===

impl StoreVerifier {
    fn verify_name(
        &self,
        name: &str,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
    ) -> Result<(), Error> {
        let host = ServerName::try_from(name).ok();
        let by_alternatives = host.as_ref().map(|host| {
            ParsedCertificate::try_from(der).and_then(|it| verify_server_name(&it, host))
        });
        if by_alternatives == Some(Ok(())) {
            return Ok(());
        }
        let certificate = Certificate::from_der(der).map_err(|_| CertificateError::BadEncoding)?;
        // Alternative names replace the common name (RFC 6125 section 6.4.4), unless they can't express
        // the name, like Cloud SQL's `project:instance`.
        if let Some(refused) = by_alternatives.filter(|_| names_hosts(&certificate)) {
            return refused;
        }
        // rustls doesn't apply the name constraints of a CA to a common name.
        let mut issuers = self.anchors.certificates().iter().chain(intermediates);
        if issuers.any(may_constrain_names) {
            let right = "give the server a certificate with a subject alternative name";
            return Err(refusal("has only a common name (CN), but a CA constrains names", right));
        }
        let common = certificate.tbs_certificate().subject().common_name().ok().flatten();
        let common = match common.map(String::from) {
            Some(common) if common.eq_ignore_ascii_case(name) => return Ok(()),
            Some(common) => common,
            None => "no common name".to_owned(),
        };
        let wrong = format!("has a certificate for {}, not for {name}", common.escape_debug());
        let right =
            format!("check that it is the right server, and correct {}.server_name", self.section);
        Err(refusal(&wrong, &right))
    }
}

impl ServerCertVerifier for StoreVerifier {
    fn verify_server_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        use CertificateError::{NotValidForName, NotValidForNameContext, UnknownIssuer};
        let is_version_1 = direct::version_1(der).is_some();
        if is_version_1 || self.anchors.contains(der) {
            self.anchors.verify(der, now).map_err(|error| {
                if error != UnknownIssuer || intermediates.is_empty() {
                    return error.into();
                }
                let right =
                    format!("add the intermediate CA that signed it to {}.ca", self.section);
                refusal("has an X.509 version 1 certificate that no CA in `ca` signed", &right)
            })?;
        } else {
            match self.standard.verify_server_cert(der, intermediates, host, ocsp_response, now) {
                // rustls compares the name last, after all other checks have passed.
                Ok(_)
                | Err(Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. })) =>
                    {}
                Err(error) => return Err(error),
            }
        }
        if let Some(name) = &self.name {
            self.verify_name(name, der, intermediates)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match direct::version_1(der) {
            Some(certificate) => self.anchors.verify_tls12(message, &certificate, signed),
            None => self.standard.verify_tls12_signature(message, der, signed),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match direct::version_1(der) {
            Some(certificate) => self.anchors.verify_tls13(message, &certificate, signed),
            None => self.standard.verify_tls13_signature(message, der, signed),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.standard.supported_verify_schemes()
    }
}

/// Whether it has a host as a subject alternative name, or names that can't be read.
fn names_hosts(certificate: &Certificate) -> bool {
    let is_host =
        |name: &GeneralName| matches!(name, GeneralName::DnsName(_) | GeneralName::IpAddress(_));
    match certificate.tbs_certificate().get_extension::<SubjectAltName>() {
        Ok(names) => names.is_some_and(|(_, names)| names.0.iter().any(is_host)),
        Err(_) => true,
    }
}

fn may_constrain_names(der: &CertificateDer<'_>) -> bool {
    let is_free = |it: Certificate| {
        matches!(it.tbs_certificate().get_extension::<NameConstraints>(), Ok(None))
    };
    !Certificate::from_der(der).is_ok_and(is_free)
}

fn refusal(wrong: &str, right: &str) -> Error {
    let trouble = Trouble { wrong: wrong.to_owned(), right: right.to_owned() };
    CertificateError::Other(OtherError(Arc::new(trouble))).into()
}
