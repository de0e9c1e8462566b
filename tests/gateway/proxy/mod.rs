//! How requests and responses travel between clients and the API.

mod addresses;
mod balancer;
mod connection_limit;
mod cors;
mod failing_server;
mod forward;
mod framing;
mod fresh_connections;
mod fronts;
mod health;
mod http2;
mod https;
mod limits;
mod lookups;
mod outbound;
mod proxy_header;
mod streaming;
mod transparent;
mod upstream_connections;
mod upstream_tls;

use std::{path::Path, sync::Arc};

use oncegate_core::tls::provider;
use oncegate_testing::{
    Gateway,
    certificates::{Authority, Signed},
    soon,
};
use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
    server::WebPkiClientVerifier,
};
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};

/// The fields of `listen` for this certificate.
pub(crate) fn tls(own: &Signed) -> String {
    let (certificate, key) = (own.certificate.display(), own.private_key.display());
    format!("tls: {{ certificate: '{certificate}', private_key: '{key}' }}")
}

pub(crate) async fn connect(gateway: &Gateway, ca: &Authority) -> TlsStream<TcpStream> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(ca.certificate()).unwrap()).unwrap();
    let config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .unwrap();
    let config = config.with_root_certificates(roots).with_no_client_auth();
    let stream = TcpStream::connect(gateway.address).await.unwrap();
    let name = ServerName::from(gateway.address.ip());
    let connecting = TlsConnector::from(Arc::new(config)).connect(name, stream);
    soon("a TLS session", connecting).await.unwrap()
}

/// A field of the process's status, in KiB.
pub(crate) fn memory_of(pid: u32, field: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix(field)).unwrap();
    line.trim().strip_suffix(" kB").unwrap().parse().unwrap()
}

fn chain(path: &Path) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_file_iter(path).unwrap().map(Result::unwrap).collect()
}

/// The TLS settings of a server. With `clients`, it asks for a certificate that they signed.
pub(crate) fn server(own: &Signed, clients: Option<&Authority>) -> ServerConfig {
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .unwrap();
    let config = match clients {
        None => config.with_no_client_auth(),
        Some(clients) => {
            let mut roots = RootCertStore::empty();
            roots.add(chain(&clients.certificate()).remove(0)).unwrap();
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider());
            config.with_client_cert_verifier(verifier.build().unwrap())
        }
    };
    let key = PrivateKeyDer::from_pem_file(&own.private_key).unwrap();
    config.with_single_cert(chain(&own.certificate), key).unwrap()
}
