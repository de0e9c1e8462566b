//! The header `Client-Cert` (RFC 9440), which tells the upstream who the client is.

use http::{HeaderMap, HeaderName};
use oncegate_core::domain::ClientCertificate;

/// Headers about the certificate of a client. The gateway removes them from every request, unless
/// the configuration lists them as headers of proxies.
pub(super) const ABOUT_CERTIFICATES: [&str; 2] = ["client-cert", "client-cert-chain"];

const CLIENT_CERT: HeaderName = HeaderName::from_static(ABOUT_CERTIFICATES[0]);
const CLIENT_CERT_CHAIN: HeaderName = HeaderName::from_static(ABOUT_CERTIFICATES[1]);

/// Adds the certificate that the client used on its connection to the gateway. A line that is still
/// there comes from a trusted proxy, and names the client behind it.
pub fn add_client_cert(headers: &mut HeaderMap, certificate: &ClientCertificate) {
    if !headers.contains_key(CLIENT_CERT) {
        headers.remove(CLIENT_CERT_CHAIN);
        headers.insert(CLIENT_CERT, certificate.line.clone());
    }
}
