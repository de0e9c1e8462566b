//! Opens connections to Redis and etcd, and tries the servers in turn.

use std::{error::Error, io, net::SocketAddr, sync::Arc, time::Duration};

use oncegate_core::{
    telemetry::Chain,
    tls::{self, Advice, NameCheck},
};
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};
use tokio_util::either::Either;

use super::targets::{Target, Turns};
use crate::store::StoreError;

/// An open connection to a server that takes writes.
pub(super) trait Link {
    fn is_closed(&self) -> bool;
}

/// The servers of a store, and the connection to one of them.
#[derive(Debug)]
pub(super) struct Servers<L> {
    pub(super) turns: Turns,
    link: Option<L>,
}

/// How to open a stream to one kind of server.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transport<'a> {
    /// Like `ledger.redis`.
    pub(super) section: &'static str,
    pub(super) tls: Option<&'a tls::Files>,
    pub(super) name_check: &'a NameCheck,
    /// The protocol to ask for with ALPN.
    pub(super) protocol: Option<&'static str>,
    /// How to turn on TLS in the server.
    pub(super) no_tls: &'static str,
}

pub(super) type Stream = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// How long a server may take to accept a connection, check the password and answer.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Limits the time of the first exchanges with a server.
#[cfg(feature = "etcd")]
pub(super) async fn promptly<T>(
    host: &str,
    exchange: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    super::targets::within(CONNECT_TIMEOUT, host, exchange).await
}

/// Whether a release like `7.0.15` is before a major and minor number. An unknown form is not.
pub(super) fn is_older(release: &str, oldest: (u32, u32)) -> bool {
    let mut numbers = release.split('.').map(|number| number.parse::<u32>().ok());
    numbers.next().flatten().zip(numbers.next().flatten()).is_some_and(|found| found < oldest)
}

// === impl Servers ===

impl<L: Link> Servers<L> {
    pub(super) fn new(turns: Turns) -> Self {
        Self { turns, link: None }
    }

    /// Returns the connection, or the first that opens. The error names each server.
    ///
    /// A closed connection is returned, too. Only its error tells the caller that the server can change.
    pub(super) async fn link<F: Future<Output = Result<L, StoreError>>>(
        &mut self,
        open: impl Fn(Target) -> F,
    ) -> Result<&mut L, StoreError> {
        let link = match self.link.take() {
            Some(link) => link,
            None => self.turns.first(CONNECT_TIMEOUT, open).await?,
        };
        Ok(self.link.insert(link))
    }

    /// Leaves a server that refused a call. After a broken connection, the same server is tried first.
    pub(super) fn after<T>(&mut self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        let has_failed =
            matches!(result, Err(StoreError::Unavailable(_) | StoreError::Unusable(_)));
        if has_failed && self.link.take().is_some_and(|link| !link.is_closed()) {
            self.leave();
        }
        result
    }

    pub(super) fn leave(&mut self) {
        self.link = None;
        self.turns.leave();
    }
}

// === impl Transport ===

impl Transport<'_> {
    /// Takes the first of the host's addresses that accepts a connection.
    pub(super) async fn open_at(
        self,
        host: &str,
        addresses: &[SocketAddr],
    ) -> Result<Stream, StoreError> {
        let failed = |error: io::Error| StoreError::Unavailable(format!("{host}: {error}"));
        let stream = TcpStream::connect(addresses).await.map_err(failed)?;
        stream.set_nodelay(true).map_err(failed)?;
        let Some(files) = self.tls else { return Ok(Either::Left(stream)) };

        let unusable = |error: &dyn Error| StoreError::Unusable(format!("{host}: {error}"));
        // The files are read for each connection, so that new certificates need no restart.
        let config = files.load().and_then(|files| tls::store_config(&files, self.name_check));
        let mut config = config.map_err(|mistake| unusable(&mistake))?;
        config.alpn_protocols.extend(self.protocol.map(Vec::from));
        let name = host.rsplit_once(':').map_or(host, |(name, _)| name).trim_matches(['[', ']']);
        let name = self.name_check.server_name(name).to_owned();
        let name = ServerName::try_from(name).map_err(|error| unusable(&error))?;
        let error = match TlsConnector::from(Arc::new(config)).connect(name, stream).await {
            Ok(stream) => return Ok(Either::Right(Box::new(stream))),
            Err(error) => error,
        };
        let advice = self.advice(files);
        if let Some(refused) = tls::rustls_error(&error) {
            return Err(StoreError::Unusable(format!("{host} {}", advice.store_tls(refused))));
        }
        Err(match tls::explain(&error, &advice) {
            // A server that is shutting down also closes the connection.
            Some(trouble) => StoreError::Unavailable(format!("{host} {trouble}")),
            None => failed(error),
        })
    }

    /// What to check if a server closes a new connection without an answer. With TLS 1.3, that is
    /// how it refuses a certificate.
    pub(super) fn hint(self) -> String {
        match self.tls {
            None => format!("if the server uses TLS, set {}.tls", self.section),
            Some(files) => {
                let tls::Trouble { wrong, right } = self.advice(files).identity();
                format!("if the server {wrong}, {right}")
            }
        }
    }

    fn advice(self, files: &tls::Files) -> Advice {
        Advice {
            section: files.section.to_string(),
            name: format!("{}.hosts or {}.server_name", self.section, files.section),
            no_tls: self.no_tls.to_owned(),
            has_identity: files.identity.is_some(),
        }
    }
}

/// Describes a broken connection. `hint` is from [`Transport::hint`], until the first answer.
pub(super) fn broken(host: &str, error: &(dyn Error + 'static), hint: Option<&str>) -> StoreError {
    let hint = hint.map_or_default(|hint| format!("; {hint}"));
    StoreError::Unavailable(format!("{host}: {}{hint}", Chain(error)))
}

/// Describes a reply that no supported server sends.
pub(super) fn malformed(host: &str) -> StoreError {
    StoreError::Unusable(format!(
        "{host} sent a reply that the gateway can't read; check that only this ledger uses the prefix"
    ))
}
