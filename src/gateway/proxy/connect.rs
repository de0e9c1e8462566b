//! Opens connections to endpoints, with TLS if the upstream speaks HTTPS.

use std::{fmt, io, net::SocketAddr, sync::Arc, time::Duration};

use oncegate_core::tls::{Mistake, Reloaded, client_config, explain};
use rustls::{ClientConfig, pki_types::ServerName};
use tokio::{net::TcpStream, time::timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{Endpoint, Settings, Tls, in_memory::InMemory, sessions::Sessions, wire::Wire};

/// Opens the connections of one upstream.
#[derive(Debug)]
pub(super) struct Connector {
    /// For each connection, including the TLS handshake.
    limit: Duration,
    secure: Option<Secure>,
    /// Gets all connections, in place of the endpoints.
    in_memory: Option<InMemory>,
}

struct Secure {
    settings: Tls,
    config: Arc<Reloaded<ClientConfig>>,
    /// Ends the task that follows the files.
    _following: DropGuard,
}

/// Why there is no connection. Nothing was sent.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectError {
    #[error("could not connect to {address}")]
    Tcp { address: String, source: io::Error },
    /// `why` explains it to operators.
    #[error("{address} {why}")]
    Tls { address: String, why: String },
}

// === impl Connector ===

impl Connector {
    /// Reads the files of `settings.tls`, and follows them in a task.
    pub(super) fn new(settings: &Settings) -> Result<Self, Mistake> {
        let secure = settings.tls.as_ref().map(Secure::new).transpose()?;
        Ok(Self { limit: settings.connect_timeout, secure, in_memory: None })
    }

    pub(super) fn in_memory(server: InMemory) -> Self {
        Self { limit: Duration::ZERO, secure: None, in_memory: Some(server) }
    }

    /// Connects to `address`, which is one of `endpoint`. Without `sessions`, TLS uses the small cache of
    /// the whole upstream.
    ///
    /// Cancel safe: nothing is sent but a TLS handshake.
    pub(super) async fn connect(
        &self,
        endpoint: &Endpoint,
        address: SocketAddr,
        sessions: Option<&Arc<Sessions>>,
    ) -> Result<Wire, ConnectError> {
        let failed = |source| ConnectError::Tcp { address: endpoint.at(address), source };
        #[cfg(test)]
        if let Some(server) = super::in_memory::of_thread() {
            return server.connect().map(Wire::new).map_err(failed);
        }
        if let Some(server) = &self.in_memory {
            return server.connect().map(Wire::new).map_err(failed);
        }
        let connecting = async {
            let stream = TcpStream::connect(address).await.map_err(failed)?;
            match &self.secure {
                None => Ok(Wire::new(stream)),
                Some(secure) => secure.handshake(stream, endpoint, address, sessions).await,
            }
        };
        timeout(self.limit, connecting).await.unwrap_or_else(|_elapsed| {
            let text = "the connection attempt timed out";
            Err(failed(io::Error::new(io::ErrorKind::TimedOut, text)))
        })
    }
}

// === impl Secure ===

impl Secure {
    fn new(settings: &Tls) -> Result<Self, Mistake> {
        let min_version = settings.min_version;
        let config = Reloaded::new(settings.files.load()?, move |contents| {
            client_config(contents, min_version)
        })?;
        let config = Arc::new(config);
        let closing = CancellationToken::new();
        tokio::spawn(Arc::clone(&config).follow(closing.clone()));
        Ok(Self { settings: settings.clone(), config, _following: closing.drop_guard() })
    }

    async fn handshake(
        &self,
        stream: TcpStream,
        endpoint: &Endpoint,
        address: SocketAddr,
        sessions: Option<&Arc<Sessions>>,
    ) -> Result<Wire, ConnectError> {
        let failed = |why| ConnectError::Tls { address: endpoint.at(address), why };
        let name = self.settings.server_name.as_ref().unwrap_or(&endpoint.host);
        let name = ServerName::try_from(name.clone());
        let name = name.map_err(|_| failed("has no name that a certificate can have".into()))?;
        Wire::secure(stream, name, self.config.changes(), sessions).await.map_err(|error| {
            failed(match explain(&error, &self.settings.advice()) {
                Some(trouble) => trouble.to_string(),
                None => format!("failed during the TLS handshake: {error}"),
            })
        })
    }
}

impl fmt::Debug for Secure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secure").field("settings", &self.settings).finish_non_exhaustive()
    }
}
