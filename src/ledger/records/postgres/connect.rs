//! Connects to a server and logs in.

use std::time::Duration;

use tokio::{task::AbortHandle, time::sleep};
use tokio_postgres::{
    Client, Config, NoTls,
    config::{LoadBalanceHosts, SslMode, TargetSessionAttrs},
};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{
    Settings,
    error::{explained, explained_with_tls},
};
use crate::{
    ledger::records::StoreError,
    tls::{Version, client_config},
};

/// Which address to use if a host name has several.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Address {
    First,
    Random,
    /// The first that accepts writes.
    Primary,
}

/// The task that reads and writes a connection. Ends after this is dropped, even if a statement
/// never returns.
pub(super) struct Driver {
    task: AbortHandle,
    _in_use: DropGuard,
}

/// How long a server may take to accept a connection.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// How long an unused connection has to end in order, which keeps errors out of the server's log.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(100);

/// Without this, a backend that waits for a lock outlives its connection, and still counts against
/// `max_connections`. It is no startup option, because poolers refuse those.
const NOTICE_CLOSING: &str = "SET client_connection_check_interval = '1s'";

/// Dropping the future closes the connection.
pub(super) async fn connect(
    settings: &Settings,
    server: &str,
    address: Address,
) -> Result<(Client, Driver), StoreError> {
    let config = config(settings, server, address)?;
    let (client, driver) = if let Some(files) = &settings.tls {
        // The files are read for each connection, so that new certificates need no restart.
        let tls = files.load().and_then(|contents| client_config(&contents, Version::Tls12));
        let tls = tls.map_err(|mistake| StoreError::Unusable(format!("{server}: {mistake}")))?;
        let connected = config.connect(MakeRustlsConnect::new(tls)).await;
        let (client, connection) =
            connected.map_err(|error| explained_with_tls(server, &error, files))?;
        (client, Driver::spawn(connection))
    } else {
        let connected = config.connect(NoTls).await;
        let (client, connection) = connected.map_err(|error| explained(server, &error))?;
        (client, Driver::spawn(connection))
    };
    match client.batch_execute(NOTICE_CLOSING).await {
        // Servers on some operating systems refuse the setting.
        Err(error) if error.code().is_none() => Err(explained(server, &error)),
        Ok(()) | Err(_) => Ok((client, driver)),
    }
}

pub(super) fn config(
    settings: &Settings,
    server: &str,
    address: Address,
) -> Result<Config, StoreError> {
    let (host, port) = server.rsplit_once(':').unwrap_or((server, "5432"));
    let no_number = |_| StoreError::Unusable(format!("{server}: its port is not a number"));
    let mut config = Config::new();
    config
        .host(host.trim_start_matches('[').trim_end_matches(']'))
        .port(port.parse().map_err(no_number)?)
        .dbname(&settings.database)
        .user(&settings.user)
        .application_name("oncegate")
        .connect_timeout(CONNECT_TIMEOUT)
        .keepalives_idle(Duration::from_secs(30))
        .ssl_mode(if settings.tls.is_some() { SslMode::Require } else { SslMode::Disable });
    match address {
        Address::First => config.load_balance_hosts(LoadBalanceHosts::Disable),
        Address::Random => config.load_balance_hosts(LoadBalanceHosts::Random),
        Address::Primary => config.target_session_attrs(TargetSessionAttrs::ReadWrite),
    };
    if let Some(password) = &settings.password {
        config.password(password.expose());
    }
    Ok(config)
}

// === impl Driver ===

impl Driver {
    fn spawn(
        connection: impl Future<Output = Result<(), tokio_postgres::Error>> + Send + 'static,
    ) -> Self {
        let unused = CancellationToken::new();
        let in_use = unused.clone().drop_guard();
        let abandoned = async move {
            unused.cancelled().await;
            sleep(CLOSE_TIMEOUT).await;
        };
        let task = tokio::spawn(async move {
            tokio::select! {
                ended = connection => if let Err(error) = ended {
                    tracing::debug!(fault = %error, "connection to the record store ended");
                },
                () = abandoned => {}
            }
        });
        Self { task: task.abort_handle(), _in_use: in_use }
    }

    /// Closes the connection at once.
    pub(super) fn abort(&self) {
        self.task.abort();
    }
}
