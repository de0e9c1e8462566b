//! Reads the PROXY header, in which a load balancer names its client.
//!
//! See <https://www.haproxy.org/download/3.0/doc/proxy-protocol.txt>.

use std::{io, net::SocketAddr};

use ppp::{HeaderResult, v1, v2};
use tokio::{io::AsyncReadExt, net::TcpStream};

/// Who opened the connection to the proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sender {
    Client(SocketAddr),
    /// The proxy itself, for example for a health check.
    Proxy,
    /// A client without an address, or one that the proxy does not name.
    Unknown,
}

/// The longest header of version 1.
const MAX_TEXT: usize = 107;

/// The longest header of version 2, whose extensions the gateway ignores. The format allows 64 KiB,
/// but proxies send a few hundred bytes.
const MAX_BINARY: usize = 4096;

/// Reads the header and nothing after it. It may arrive in parts.
pub(super) async fn read(stream: &mut TcpStream) -> io::Result<Sender> {
    // Shorter than every header.
    let mut header = vec![0; v2::PROTOCOL_PREFIX.len()];
    stream.read_exact(&mut header).await?;
    if header == v2::PROTOCOL_PREFIX {
        let (version, length) = (stream.read_u16().await?, stream.read_u16().await?);
        header.extend(version.to_be_bytes());
        header.extend(length.to_be_bytes());
        let (head, length) = (header.len(), usize::from(length));
        if head + length > MAX_BINARY {
            return Err(invalid("it is too long"));
        }
        header.resize(head + length, 0);
        stream.read_exact(&mut header[head..]).await?;
    } else if header.starts_with(v1::PROTOCOL_PREFIX.as_bytes()) {
        while !header.ends_with(b"\n") {
            let mut next = [0; MAX_TEXT];
            let limit = MAX_TEXT - header.len();
            if limit == 0 {
                return Err(invalid("its line is too long"));
            }
            let length = stream.peek(&mut next[..limit]).await?;
            let end = next[..length].iter().position(|byte| *byte == b'\n');
            let length = end.map_or(length, |end| end + 1);
            if length == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            stream.read_exact(&mut next[..length]).await?;
            header.extend_from_slice(&next[..length]);
        }
    }
    parse(&header)
}

fn parse(header: &[u8]) -> io::Result<Sender> {
    match HeaderResult::parse(header) {
        HeaderResult::V1(Ok(header)) => Ok(match header.addresses {
            v1::Addresses::Unknown => Sender::Unknown,
            v1::Addresses::Tcp4(ip) => Sender::client(ip.source_address, ip.source_port),
            v1::Addresses::Tcp6(ip) => Sender::client(ip.source_address, ip.source_port),
        }),
        HeaderResult::V2(Ok(header)) => Ok(match (header.command, header.addresses) {
            (v2::Command::Local, _) => Sender::Proxy,
            (v2::Command::Proxy, v2::Addresses::IPv4(ip)) => {
                Sender::client(ip.source_address, ip.source_port)
            }
            (v2::Command::Proxy, v2::Addresses::IPv6(ip)) => {
                Sender::client(ip.source_address, ip.source_port)
            }
            (v2::Command::Proxy, v2::Addresses::Unspecified | v2::Addresses::Unix(_)) => {
                Sender::Unknown
            }
        }),
        HeaderResult::V1(Err(error)) => Err(invalid(error)),
        HeaderResult::V2(Err(error)) => Err(invalid(error)),
    }
}

fn invalid(error: impl Into<oncegate_core::BoxError>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

// === impl Sender ===

impl Sender {
    fn client(address: impl Into<std::net::IpAddr>, port: u16) -> Self {
        Self::Client(SocketAddr::new(address.into(), port))
    }
}
