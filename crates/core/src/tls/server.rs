//! The TLS settings of connections that clients open.

use std::{fmt, sync::Arc};

use parking_lot::Mutex;
use rustls::{
    ServerConfig,
    crypto::aws_lc_rs::Ticketer,
    server::{NoServerSessionStorage, WebPkiClientVerifier, danger::ClientCertVerifier},
};
use tokio_util::sync::CancellationToken;

use super::{Reloaded, Version, files::Contents, mistake::Mistake, provider};

/// How to speak TLS with clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServerRules {
    pub min_version: Version,
    /// Whether clients may choose HTTP/2.
    pub http2: bool,
    /// Only matters with `client_ca`.
    pub client_certificate: ClientCertificates,
}

/// What happens to clients without a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientCertificates {
    /// Their handshake fails.
    Required,
    /// They can connect.
    Optional,
}

/// What a listener needs for a new connection.
pub struct Acceptance {
    pub config: Arc<ServerConfig>,
    /// Cancelled when other authorities sign the certificates of clients. The connection must then
    /// end after the request that it is serving.
    pub distrusted: CancellationToken,
}

/// The name of HTTP/2 in a handshake.
pub const HTTP2: &[u8] = b"h2";
const HTTP1: &[u8] = b"http/1.1";

/// Nothing is accepted as early data, because an attacker could repeat it.
///
/// If clients have certificates, no session is resumed. Otherwise a client could go on after its
/// certificate has expired.
pub fn server_config(contents: &Contents, rules: ServerRules) -> Result<ServerConfig, Mistake> {
    let config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(rules.min_version.supported())
        .map_err(|error| contents.unusable_provider(&error))?;
    let config = match contents.ca_pem() {
        None => config.with_no_client_auth(),
        Some(_) => config.with_client_cert_verifier(verifier(contents, rules)?),
    };
    let identity = contents.identity()?;
    let (chain, key) = identity.ok_or_else(|| contents.missing_identity())?;
    let mut config =
        config.with_single_cert(chain, key).map_err(|error| contents.mismatch(&error))?;
    // The best one first.
    let protocols = rules.http2.then_some(HTTP2).into_iter().chain([HTTP1]);
    config.alpn_protocols = protocols.map(<[u8]>::to_vec).collect();
    config.max_early_data_size = 0;
    if contents.ca_pem().is_some() {
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
    } else {
        // Each configuration has its own keys, so no session outlives a change of certificates.
        config.ticketer = Ticketer::new().map_err(|error| contents.unusable_identity(&error))?;
    }
    Ok(config)
}

fn verifier(
    contents: &Contents,
    rules: ServerRules,
) -> Result<Arc<dyn ClientCertVerifier>, Mistake> {
    // Authorities without a revocation list revoke nothing.
    let verifier =
        WebPkiClientVerifier::builder_with_provider(Arc::new(contents.roots()?), provider())
            .with_crls(contents.revocations()?)
            .allow_unknown_revocation_status();
    let verifier = match rules.client_certificate {
        ClientCertificates::Required => verifier,
        ClientCertificates::Optional => verifier.allow_unauthenticated(),
    };
    verifier.build().map_err(|error| contents.unusable_ca(&error))
}

// === impl Acceptance ===

impl fmt::Debug for Acceptance {
    /// The configuration contains the private key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Acceptance").field("distrusted", &self.distrusted).finish_non_exhaustive()
    }
}

// === impl Reloaded ===

impl Reloaded<Acceptance> {
    /// For a listener with these files.
    pub fn server(contents: Contents, rules: ServerRules) -> Result<Self, Mistake> {
        let trusted = Mutex::new((contents.ca_pem().map(str::to_owned), CancellationToken::new()));
        Self::new(contents, move |contents| {
            let config = Arc::new(server_config(contents, rules)?);
            let mut trusted = trusted.lock();
            if trusted.0.as_deref() != contents.ca_pem() {
                let changed = (contents.ca_pem().map(str::to_owned), CancellationToken::new());
                std::mem::replace(&mut *trusted, changed).1.cancel();
            }
            Ok(Acceptance { config, distrusted: trusted.1.clone() })
        })
    }
}
