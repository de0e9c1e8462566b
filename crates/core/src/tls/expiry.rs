//! Reads when certificates expire, which rustls does not report.

use rustls::pki_types::CertificateDer;
use x509_cert::{Certificate, der::Decode};

use crate::domain::Timestamp;

/// The earliest expiry. Skips certificates that rustls accepts but this reader does not, because a
/// missing metric must not prevent a connection.
pub fn earliest(certificates: &[CertificateDer<'_>]) -> Option<Timestamp> {
    let read = |der: &CertificateDer<'_>| Certificate::from_der(der).ok();
    let ends = certificates.iter().filter_map(read).map(|certificate| {
        let end = certificate.tbs_certificate().validity().not_after.to_unix_duration();
        Timestamp::from_millis(0).after(end)
    });
    ends.min()
}
