//! The name by which a client verifies a server.

use rustls::pki_types::ServerName;

/// The name that must be in a server's certificate.
pub fn server_name(server: &str) -> Option<ServerName<'static>> {
    let (host, _port) = server.rsplit_once(':')?;
    let host = host.strip_circumfix('[', ']').unwrap_or(host);
    ServerName::try_from(host.to_owned()).ok()
}

/// Whether the host of this `host:port` can be the name in a certificate.
pub fn can_be_certified(server: &str) -> bool {
    server_name(server).is_some()
}
