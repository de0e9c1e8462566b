//! The client at the other end of a connection.

use std::{net::SocketAddr, sync::Arc};

use super::ClientCertificate;

/// The address that a request's connection comes from, in the request's extensions.
///
/// It comes from the kernel or from the PROXY header of a trusted proxy, never from a header of the
/// request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Peer(pub SocketAddr);

/// What else is known about the connection, in the extensions of its requests. Connections without
/// it are plain HTTP.
#[derive(Clone, Debug, Default)]
pub struct Connection {
    pub is_tls: bool,
    /// `None` if the client sent none.
    pub certificate: Option<Arc<ClientCertificate>>,
    /// A proxy forwarded the connection without naming the client. So the [`Peer`] is the proxy,
    /// but the headers come from someone else.
    pub is_anonymous: bool,
}
