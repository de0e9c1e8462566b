//! Reads who a client is from its certificate.

use base64::{Engine, prelude::BASE64_STANDARD};
use http::HeaderValue;
use rustls::pki_types::CertificateDer;
use x509_cert::{
    Certificate,
    der::Decode,
    ext::pkix::{SubjectAltName, name::GeneralName},
};

use crate::domain::{CertificateName, CertificateNames, ClientCertificate};

/// Reads a certificate that rustls has verified.
pub fn client_certificate(der: &CertificateDer<'_>) -> ClientCertificate {
    let line = HeaderValue::try_from(format!(":{}:", BASE64_STANDARD.encode(der)));
    ClientCertificate {
        names: names(der).unwrap_or_default(),
        line: line.expect("base64 consists of characters that headers allow"),
    }
}

/// `None` if rustls accepts a certificate that this reader doesn't. It then identifies nobody.
fn names(der: &CertificateDer<'_>) -> Option<CertificateNames> {
    let certificate = Certificate::from_der(der).ok()?;
    let certificate = certificate.tbs_certificate();
    let alternatives = certificate.get_extension::<SubjectAltName>().ok()?;
    let alternatives = alternatives.map_or_default(|(_, names)| names.0);
    let mut names = CertificateNames::default();
    for name in &alternatives {
        match name {
            GeneralName::UniformResourceIdentifier(uri) => {
                names.add(CertificateName::Uri, uri.as_str());
            }
            GeneralName::DnsName(name) => names.add(CertificateName::Dns, name.as_str()),
            GeneralName::OtherName(_)
            | GeneralName::Rfc822Name(_)
            | GeneralName::DirectoryName(_)
            | GeneralName::EdiPartyName(_)
            | GeneralName::IpAddress(_)
            | GeneralName::RegisteredId(_) => {}
        }
    }
    let subject = certificate.subject();
    if !subject.is_empty() {
        names.add(CertificateName::Subject, &subject.to_string());
    }
    Some(names)
}
