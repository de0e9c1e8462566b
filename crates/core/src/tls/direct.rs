//! Verifies two kinds of certificates that rustls can't: those of X.509 version 1, and those that are
//! themselves in `ca`. It builds no chains, so a CA in `ca` must have signed the first kind directly.

use rustls::{
    CertificateError, DigitallySignedStruct, Error,
    client::danger::HandshakeSignatureValid,
    crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key},
    pki_types::{
        CertificateDer, CertificateRevocationListDer, SignatureVerificationAlgorithm, UnixTime,
    },
};
use x509_cert::{
    AlgorithmIdentifier, Certificate, Version,
    crl::CertificateList,
    der::{AnyRef, Decode, Encode},
    ext::pkix::NameConstraints,
};

use super::{files::Contents, mistake::Mistake};

/// The certificates and revocation lists in `ca`.
#[derive(Debug)]
pub(super) struct Anchors {
    certificates: Vec<CertificateDer<'static>>,
    lists: Vec<CertificateRevocationListDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

/// `None` for any other version.
pub(super) fn version_1(der: &CertificateDer<'_>) -> Option<Certificate> {
    Certificate::from_der(der).ok().filter(|certificate| {
        let content = certificate.tbs_certificate();
        content.version() == Version::V1 && content.extensions().is_none()
    })
}

// === impl Anchors ===

impl Anchors {
    pub(super) fn new(
        contents: &Contents,
        lists: &[CertificateRevocationListDer<'static>],
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Result<Self, Mistake> {
        Ok(Self { certificates: contents.ca_certificates()?, lists: lists.to_vec(), algorithms })
    }

    pub(super) fn certificates(&self) -> &[CertificateDer<'static>] {
        &self.certificates
    }

    pub(super) fn contains(&self, der: &CertificateDer<'_>) -> bool {
        self.certificates.iter().any(|anchor| anchor.as_ref() == der.as_ref())
    }

    /// Checks the issuer, the dates and the revocation lists, but not the name.
    pub(super) fn verify(
        &self,
        der: &CertificateDer<'_>,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        let certificate = Certificate::from_der(der).map_err(|_| CertificateError::BadEncoding)?;
        if !self.contains(der) && !self.has_signed(&certificate) {
            return Err(CertificateError::UnknownIssuer);
        }
        let content = certificate.tbs_certificate();
        let [not_before, not_after] = [content.validity().not_before, content.validity().not_after]
            .map(|time| UnixTime::since_unix_epoch(time.to_unix_duration()));
        if now < not_before {
            return Err(CertificateError::NotValidYetContext { time: now, not_before });
        }
        if now > not_after {
            return Err(CertificateError::ExpiredContext { time: now, not_after });
        }
        // A list can only refuse, and it comes from the operator's file. So it needs no signature.
        for list in &self.lists {
            let list: CertificateList = CertificateList::from_der(list)
                .map_err(|_| CertificateError::UnknownRevocationStatus)?;
            let list = list.tbs_cert_list;
            let mut revoked = list.revoked_certificates.iter().flatten();
            if list.issuer == *content.issuer()
                && revoked.any(|entry| entry.serial_number == *content.serial_number())
            {
                return Err(CertificateError::Revoked);
            }
        }
        Ok(())
    }

    /// Checks that the server has the key of `certificate`, in TLS 1.2.
    pub(super) fn verify_tls12(
        &self,
        message: &[u8],
        certificate: &Certificate,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let schemes = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut algorithms = schemes.flat_map(|(_, algorithms)| *algorithms);
        if algorithms.any(|it| is_signature(*it, certificate, message, signed.signature())) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    /// The same in TLS 1.3.
    pub(super) fn verify_tls13(
        &self,
        message: &[u8],
        certificate: &Certificate,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = certificate.tbs_certificate().subject_public_key_info().to_der();
        let key = key.map_err(|_| CertificateError::BadEncoding)?;
        verify_tls13_signature_with_raw_key(message, &key.into(), signed, &self.algorithms)
    }

    /// A CA with name constraints doesn't count, because nothing here applies them.
    fn has_signed(&self, certificate: &Certificate) -> bool {
        let content = certificate.tbs_certificate();
        let (Ok(message), Some(signature)) = (content.to_der(), certificate.signature().as_bytes())
        else {
            return false;
        };
        let anchors = self.certificates.iter().filter_map(|der| Certificate::from_der(der).ok());
        let mut issuers = anchors.filter(|anchor| {
            let anchor = anchor.tbs_certificate();
            anchor.subject() == content.issuer()
                && matches!(anchor.get_extension::<NameConstraints>(), Ok(None))
        });
        issuers.any(|issuer| {
            self.algorithms.all.iter().any(|algorithm| {
                is_identifier(content.signature(), &algorithm.signature_alg_id())
                    && is_signature(*algorithm, &issuer, &message, signature)
            })
        })
    }
}

/// Whether the key of `signer` has signed `message`.
fn is_signature(
    algorithm: &dyn SignatureVerificationAlgorithm,
    signer: &Certificate,
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = signer.tbs_certificate().subject_public_key_info();
    let is_valid = |key| algorithm.verify_signature(key, message, signature).is_ok();
    is_identifier(&key.algorithm, &algorithm.public_key_alg_id())
        && key.subject_public_key.as_bytes().is_some_and(is_valid)
}

/// rustls writes the identifier of an algorithm without its tag and length.
fn is_identifier(identifier: &AlgorithmIdentifier, expected: &[u8]) -> bool {
    let der = identifier.to_der().unwrap_or_default();
    AnyRef::from_der(&der).is_ok_and(|sequence| sequence.value() == expected)
}
