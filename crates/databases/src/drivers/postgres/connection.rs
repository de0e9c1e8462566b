//! One connection to the server that takes writes, and what its errors mean.

use std::fmt;

use bytes::Bytes;
use oncegate_ledger::{
    BoxFuture,
    postgres::{Address, Login, Purpose, Task, connect_at, explained},
};
use tokio_postgres::{
    Client, Error,
    error::{DbError, Severity, SqlState},
};

use super::{standby::Primary, statements};
use crate::{
    drivers::{
        standby::replaced,
        targets::{Target, Turns},
    },
    store::{Applied, Batch, MAX_LOGIN, Mark, Row, Scan, Standby, Status, Store, StoreError},
};

/// Opens with its first call.
pub(super) struct Connection {
    login: Login,
    turns: Turns,
    open: Option<Open>,
}

pub(super) struct Open {
    pub(super) client: Client,
    pub(super) host: String,
    task: Task,
}

/// Makes the server drop a gateway that hangs or vanishes during a batch, which keeps its keys locked.
const LIMIT_SILENCE: &str =
    "SET tcp_user_timeout = '10s'; SET tcp_keepalives_idle = 5; SET tcp_keepalives_interval = 5";

// === impl Connection ===

impl Connection {
    pub(super) fn new(login: Login) -> Self {
        Self { turns: Turns::new(&login.hosts), login, open: None }
    }

    /// Keeps a closed connection, so that a call fails before another server answers.
    pub(super) async fn open(&mut self) -> Result<&mut Open, StoreError> {
        let open = match self.open.take() {
            Some(open) => open,
            // Boxed, so that the futures of all statements stay small.
            None => {
                Box::pin(self.turns.first(MAX_LOGIN, |target| Open::new(&self.login, target)))
                    .await?
            }
        };
        Ok(self.open.insert(open))
    }

    /// Explains the error of a statement. Leaves the server, unless the error would follow.
    fn failed(&mut self, error: &Error) -> StoreError {
        let host = &self.open.as_ref().map_or_default(|open| open.host.clone());
        let failed = match error.as_db_error().map(|said| (said.code(), said)) {
            Some((&SqlState::INVALID_SCHEMA_NAME | &SqlState::UNDEFINED_TABLE, _)) => {
                StoreError::NoSchema
            }
            Some((&SqlState::UNDEFINED_FUNCTION, said)) if said.message().contains("oncegate") => {
                StoreError::NoSchema
            }
            Some((&SqlState::RAISE_EXCEPTION, said)) => {
                let remedy = said.hint().unwrap_or_default();
                // A new connection gets the role's new settings.
                self.open = None;
                StoreError::Unusable(format!("{host}: {}; {remedy}", said.message()))
            }
            Some(_) | None => explained(Purpose::Ledger, host, error).into(),
        };
        if matches!(failed, StoreError::Unavailable(_)) {
            self.leave();
        }
        failed
    }
}

/// Whether a file could not grow, and the transaction was rolled back. A quota has no error code of
/// its own. A full disk under the write-ahead log stops the server, maybe after the commit.
fn is_full(said: &DbError) -> bool {
    said.parsed_severity() == Some(Severity::Error)
        && (*said.code() == SqlState::DISK_FULL
            || matches!(said.routine(), Some("mdextend" | "mdzeroextend")))
}

/// Whether the server or its hosting service never allows the statement.
fn is_forbidden(said: &DbError) -> bool {
    [
        SqlState::INSUFFICIENT_PRIVILEGE,
        SqlState::FEATURE_NOT_SUPPORTED,
        SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
    ]
    .contains(said.code())
}

impl Store for Connection {
    fn apply<'a>(&'a mut self, batch: &'a Batch) -> BoxFuture<'a, Result<Applied, StoreError>> {
        Box::pin(async move {
            let Open { client, host, task } = self.open().await?;
            task.take_warning();
            match (statements::apply(client, batch).await, task.take_warning()) {
                (Ok(applied), None) => Ok(applied),
                // A commit succeeds with a warning if its wait for a standby is cancelled.
                (Ok(_), Some(warning)) => {
                    Err(StoreError::Unavailable(format!("{host} warns: {warning}")))
                }
                (Err(error), _)
                    if batch.has_new_keys && error.as_db_error().is_some_and(is_full) =>
                {
                    Err(StoreError::Full)
                }
                (Err(error), _) => Err(self.failed(&error)),
            }
        })
    }

    fn read<'a>(
        &'a mut self,
        names: &'a [Bytes],
    ) -> BoxFuture<'a, Result<Vec<Option<Row>>, StoreError>> {
        Box::pin(async move {
            let read = statements::read(&self.open().await?.client, names).await;
            read.map_err(|error| self.failed(&error))
        })
    }

    fn scan<'a>(
        &'a mut self,
        scan: &'a Scan,
    ) -> BoxFuture<'a, Result<Vec<(Bytes, Row)>, StoreError>> {
        Box::pin(async move {
            let page = statements::scan(&self.open().await?.client, scan).await;
            page.map_err(|error| self.failed(&error))
        })
    }

    fn status(&mut self) -> BoxFuture<'_, Result<Status, StoreError>> {
        Box::pin(async move {
            let Open { client, host, .. } = self.open().await?;
            match statements::status(client, host).await {
                Ok(Some(status)) => {
                    Ok(Status { shared_address: self.turns.shared_address(), ..status })
                }
                // A pooler can move to a standby and keep the connection.
                Ok(None) => {
                    let error = StoreError::Unavailable(format!("{host} takes no writes anymore"));
                    self.leave();
                    Err(error)
                }
                Err(error) => Err(self.failed(&error)),
            }
        })
    }

    fn raise(&mut self, version: u64) -> BoxFuture<'_, Result<bool, StoreError>> {
        Box::pin(async move {
            let raised = statements::raise(&self.open().await?.client, version).await;
            raised.map_err(|error| self.failed(&error))
        })
    }

    fn standby<'a>(&'a mut self, mark: &'a mut Mark) -> BoxFuture<'a, Result<Standby, StoreError>> {
        Box::pin(async move {
            let Open { client, host, .. } = self.open().await?;
            match Primary::read(client).await {
                Ok(primary) if primary.server.as_ref() == Some(&mark.server) => {
                    Ok(primary.standby(&self.login, mark).await)
                }
                Ok(_) => {
                    let error = replaced(host);
                    self.leave();
                    Err(error)
                }
                Err(error) => match error.as_db_error().filter(|said| is_forbidden(said)) {
                    Some(said) => Ok(Standby::Unknown(format!("{host}: {}", said.message()))),
                    None => Err(self.failed(&error)),
                },
            }
        })
    }

    fn split(&self) -> BoxFuture<'static, Vec<Box<dyn Store>>> {
        let (login, turns) = (self.login.clone(), self.turns.split());
        let only = move |turns| Self { login: login.clone(), turns, open: None };
        Box::pin(async move { turns.await.into_iter().map(|it| Box::new(only(it)) as _).collect() })
    }

    fn successor(&self) -> Option<Box<dyn Store>> {
        let turns = self.turns.successor()?;
        Some(Box::new(Self { login: self.login.clone(), turns, open: None }))
    }

    fn primary(&self) -> Option<String> {
        self.turns.name()
    }

    fn addresses(&self) -> usize {
        self.turns.addresses()
    }

    fn leave(&mut self) {
        self.open = None;
        self.turns.leave();
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let host = self.open.as_ref().map(|open| &open.host);
        f.debug_struct("Connection").field("host", &host).finish_non_exhaustive()
    }
}

// === impl Open ===

impl Open {
    async fn new(login: &Login, Target { host, address, .. }: Target) -> Result<Self, StoreError> {
        let (client, task) =
            connect_at(login, Purpose::Ledger, &host, Address::Primary, Some(address)).await?;
        match client.batch_execute(LIMIT_SILENCE).await {
            // Servers on some operating systems refuse the settings.
            Err(error) if error.code().is_none() => {
                Err(explained(Purpose::Ledger, &host, &error).into())
            }
            Ok(()) | Err(_) => Ok(Self { client, host, task }),
        }
    }
}
