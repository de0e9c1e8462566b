//! A connection to one server, opened when it is needed and checked before it is used.

use std::{sync::Arc, time::Duration};

use tokio::{
    sync::watch,
    task::AbortHandle,
    time::{Instant, timeout},
};
use tokio_postgres::{Client, NoTls, Statement, config::SslMode, types::Type};
use tokio_postgres_rustls::MakeRustlsConnect;
use uuid::Uuid;

use super::{
    SCHEMA_VERSION, Settings,
    error::{explained, explained_with_tls},
};
use crate::{
    ledger::records::StoreError,
    tls::{Version, client_config},
};

/// An open connection. Requests are pipelined, so one carries many at a time.
pub(super) struct Connection {
    pub(super) client: Client,
    pub(super) look: Statement,
    /// The id of the store.
    pub(super) store: Uuid,
    task: AbortHandle,
}

/// Which store may be used. Fields are `None` until they are known.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Expected {
    pub(super) deployment: Option<Uuid>,
    pub(super) store: Option<Uuid>,
}

/// The place of a connection, which opens again after a failure.
#[derive(Debug)]
pub(super) struct Lane {
    /// The first of these servers that fits is used.
    hosts: Vec<String>,
    /// Whether the server must take writes.
    writes: bool,
    state: watch::Sender<State>,
}

#[derive(Clone, Debug)]
enum State {
    Closed,
    Opening,
    Open(Arc<Connection>),
    Failed(StoreError, Instant),
}

/// How long a server may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a failure counts, so that a server that is down is not asked by every request.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

const LOOK: &str = "SELECT EXISTS (SELECT FROM oncegate.mark WHERE tag = $3), r.value \
    FROM (VALUES (1)) one LEFT JOIN LATERAL (SELECT value FROM oncegate.record \
    WHERE key = $1 AND expires_at > $2 ORDER BY expires_at DESC LIMIT 1) r ON true";

const IDENTITY: &str = "SELECT id, version, deployment, \
    current_setting('transaction_read_only') = 'off' FROM oncegate.store";

const CLAIM: &str = "UPDATE oncegate.store SET deployment = $1 WHERE deployment IS NULL";

// === impl Lane ===

impl Lane {
    pub(super) fn new(hosts: Vec<String>, writes: bool) -> Arc<Self> {
        Arc::new(Self { hosts, writes, state: watch::Sender::new(State::Closed) })
    }

    /// The server, for messages.
    pub(super) fn name(&self) -> String {
        self.hosts.join(",")
    }

    /// The open connection. Opens one if there is none, in a task of its own: a caller that gives up
    /// does not stop it.
    pub(super) async fn connection(
        self: &Arc<Self>,
        settings: &Arc<Settings>,
        expected: Expected,
    ) -> Result<Arc<Connection>, StoreError> {
        let mut changes = self.state.subscribe();
        let must_open = self.state.send_if_modified(|state| {
            let must_open = match state {
                State::Closed => true,
                State::Opening => false,
                State::Open(connection) => connection.client.is_closed(),
                State::Failed(_, since) => since.elapsed() >= RETRY_PAUSE,
            };
            if must_open {
                *state = State::Opening;
            }
            must_open
        });
        if must_open {
            let (lane, settings) = (Arc::clone(self), Arc::clone(settings));
            tokio::spawn(async move {
                let opened = lane.open(&settings, expected).await;
                lane.state.send_replace(match opened {
                    Ok(connection) => State::Open(Arc::new(connection)),
                    Err(error) => State::Failed(error, Instant::now()),
                });
            });
        }
        // The sender lives as long as `self`.
        let state = changes.wait_for(|state| !matches!(state, State::Opening)).await;
        match state.as_deref() {
            Ok(State::Open(connection)) => Ok(Arc::clone(connection)),
            Ok(State::Failed(error, _)) => Err(error.clone()),
            Ok(State::Closed | State::Opening) | Err(_) => {
                Err(StoreError::Unavailable("the connection was closed".to_owned()))
            }
        }
    }

    /// Closes the connection, because it is late. Never cancels a statement: one that waits for a
    /// standby would then be reported as committed.
    pub(super) fn close(&self) {
        if let State::Open(connection) = &*self.state.borrow() {
            connection.task.abort();
        }
    }

    async fn open(
        &self,
        settings: &Settings,
        expected: Expected,
    ) -> Result<Connection, StoreError> {
        let mut errors = Vec::new();
        for host in &self.hosts {
            let opened = timeout(2 * CONNECT_TIMEOUT, open(settings, host, expected, self.writes));
            match opened.await {
                Ok(Ok(connection)) => return Ok(connection),
                Ok(Err(error)) if error.is_final() => return Err(error),
                Ok(Err(error)) => errors.push(error.to_string()),
                Err(_elapsed) => errors.push(format!("{host} does not answer")),
            }
        }
        Err(StoreError::Unavailable(errors.join("; ")))
    }
}

/// Connects to `host`, and checks that it is the right store.
async fn open(
    settings: &Settings,
    host: &str,
    expected: Expected,
    writes: bool,
) -> Result<Connection, StoreError> {
    let (client, task) = connect(settings, host).await?;
    let failed = |error| explained(host, &error);
    let identity = client.query_typed_opt(IDENTITY, &[]).await.map_err(failed)?;
    let Some(identity) = identity else {
        let wrong = format!("oncegate.store at {host} is empty; create the schema again");
        return Err(StoreError::Unusable(wrong));
    };
    let get = |error| explained(host, &error);
    let (store, version): (Uuid, i32) =
        (identity.try_get(0).map_err(get)?, identity.try_get(1).map_err(get)?);
    let mut deployment: Option<Uuid> = identity.try_get(2).map_err(get)?;
    let takes_writes: bool = identity.try_get(3).map_err(get)?;
    if version != SCHEMA_VERSION {
        return Err(StoreError::Unusable(other_version(host, version)));
    }
    if expected.store.is_some_and(|expected| expected != store) {
        return Err(StoreError::Unusable(format!(
            "{host} has another store than the one that this ledger's records are in; correct \
             ledger.records.postgres"
        )));
    }
    if writes && !takes_writes {
        return Err(StoreError::Unavailable(format!("{host} takes no writes")));
    }
    if let (None, Some(ours), true) = (deployment, expected.deployment, writes) {
        client.execute_typed(CLAIM, &[(&ours, Type::UUID)]).await.map_err(failed)?;
        let claimed = client.query_typed_one(IDENTITY, &[]).await.map_err(failed)?;
        deployment = claimed.try_get(2).map_err(get)?;
    }
    // A standby may not know yet whose store it is. Then it has no records either.
    if let (Some(theirs), Some(ours)) = (deployment, expected.deployment)
        && theirs != ours
    {
        return Err(StoreError::Unusable(format!(
            "the store at {host} belongs to another ledger.zookeeper.root; if ZooKeeper has lost \
             that root, run `oncegate ledger accept-loss`; otherwise create a database for each"
        )));
    }
    let look = [Type::BYTEA, Type::TIMESTAMPTZ, Type::UUID];
    let look = client.prepare_typed(LOOK, &look).await.map_err(failed)?;
    Ok(Connection { client, look, store, task })
}

fn other_version(host: &str, version: i32) -> String {
    if version > SCHEMA_VERSION {
        return format!(
            "the schema at {host} has version {version}, and this oncegate knows {SCHEMA_VERSION}; \
             use a newer oncegate"
        );
    }
    format!(
        "the schema at {host} has version {version}, which is too old; run what `oncegate records \
         schema --from {version}` prints"
    )
}

/// Opens a connection, and starts the task that reads and writes it.
pub(super) async fn connect(
    settings: &Settings,
    server: &str,
) -> Result<(Client, AbortHandle), StoreError> {
    let unusable = |wrong: String| StoreError::Unusable(format!("{server}: {wrong}"));
    let (host, port) = server.rsplit_once(':').unwrap_or((server, "5432"));
    let port = port.parse().map_err(|_| unusable("its port is not a number".to_owned()))?;
    let mut config = tokio_postgres::Config::new();
    config
        .host(host.trim_start_matches('[').trim_end_matches(']'))
        .port(port)
        .dbname(&settings.database)
        .user(&settings.user)
        .application_name("oncegate")
        .connect_timeout(CONNECT_TIMEOUT)
        .keepalives_idle(Duration::from_secs(30))
        .ssl_mode(if settings.tls.is_some() { SslMode::Require } else { SslMode::Disable });
    if let Some(password) = &settings.password {
        config.password(password.expose());
    }
    // The files are read for each connection, so that new certificates need no restart.
    let Some(files) = &settings.tls else {
        let connected = config.connect(NoTls).await;
        let (client, connection) = connected.map_err(|error| explained(server, &error))?;
        return Ok((client, spawn(connection)));
    };
    let tls = files.load().and_then(|contents| client_config(&contents, Version::Tls12));
    let tls = MakeRustlsConnect::new(tls.map_err(|mistake| unusable(mistake.to_string()))?);
    let connected = config.connect(tls).await;
    let (client, connection) =
        connected.map_err(|error| explained_with_tls(server, &error, files))?;
    Ok((client, spawn(connection)))
}

fn spawn<T: Send + 'static>(
    connection: impl Future<Output = Result<T, tokio_postgres::Error>> + Send + 'static,
) -> AbortHandle {
    let task = tokio::spawn(async move {
        if let Err(error) = connection.await {
            tracing::debug!(fault = %error, "connection to the record store ended");
        }
    });
    task.abort_handle()
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connection").field("store", &self.store).finish_non_exhaustive()
    }
}
