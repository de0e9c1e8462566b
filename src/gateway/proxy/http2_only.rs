//! Recognizes a server that speaks HTTP/2 but not HTTP/1.1, for `oncegate doctor`.

use std::{net::SocketAddr, sync::Arc};

use oncegate_core::{BoxError, tls::client_config};
use rustls::pki_types::ServerName;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::TlsConnector;

use super::{Endpoint, Settings};

/// With an empty SETTINGS frame. Servers of HTTP/1.1 refuse it (RFC 9113 section 3.4).
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// The header of a frame, or the start of a status line.
type FirstBytes = [u8; 9];

/// Only a server that speaks HTTP/2 gets a request, `OPTIONS *`. One that is too slow proves nothing.
pub(crate) async fn speaks_only_http2(
    settings: &Settings,
    endpoint: &Endpoint,
    address: SocketAddr,
) -> bool {
    let limit = settings.connect_timeout;
    let reply = timeout(limit, greet(settings, endpoint, address, PREFACE)).await;
    // A server begins with its own SETTINGS.
    if !matches!(reply, Ok(Ok(Some([_, _, _, 4, 0, 0, 0, 0, 0])))) {
        return false;
    }
    let request = format!("OPTIONS * HTTP/1.1\r\nHost: {endpoint}\r\nConnection: close\r\n\r\n");
    let reply = timeout(limit, greet(settings, endpoint, address, request.as_bytes())).await;
    // Node refuses it with a response of HTTP/1.0.
    matches!(reply, Ok(Ok(reply)) if reply != Some(*b"HTTP/1.1 "))
}

/// Sends `greeting` on a new connection. `None` if the server ends it without a reply.
async fn greet(
    settings: &Settings,
    endpoint: &Endpoint,
    address: SocketAddr,
    greeting: &[u8],
) -> Result<Option<FirstBytes>, BoxError> {
    let stream = TcpStream::connect(address).await?;
    let Some(tls) = &settings.tls else { return Ok(exchange(stream, greeting).await) };
    let protocol = (greeting == PREFACE).then_some(&b"h2"[..]);
    let mut config = client_config(&tls.files.load()?, tls.min_version)?;
    config.alpn_protocols.extend(protocol.map(Vec::from));
    let name = ServerName::try_from(tls.server_name.as_ref().unwrap_or(&endpoint.host).clone())?;
    Ok(match TlsConnector::from(Arc::new(config)).connect(name, stream).await {
        Ok(stream) if stream.get_ref().1.alpn_protocol() == protocol => {
            exchange(stream, greeting).await
        }
        Ok(_) | Err(_) => None,
    })
}

async fn exchange(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    greeting: &[u8],
) -> Option<FirstBytes> {
    let mut reply = FirstBytes::default();
    stream.write_all(greeting).await.ok()?;
    stream.flush().await.ok()?;
    stream.read_exact(&mut reply).await.ok().map(|_| reply)
}
