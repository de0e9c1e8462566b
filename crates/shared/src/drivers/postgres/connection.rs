//! One connection to the server that takes writes, and what its errors mean.

use std::fmt;

use bytes::Bytes;
use oncegate_ledger::{
    BoxFuture,
    postgres::{Address, Failure, Login, Purpose, Task, connect, explained},
};
use tokio::time::timeout;
use tokio_postgres::{
    Client, Error,
    error::{DbError, Severity, SqlState},
};

use super::statements;
use crate::store::{Applied, Batch, MAX_LOGIN, Row, Scan, Status, Store, StoreError};

/// Opens with its first call.
pub(super) struct Connection {
    login: Login,
    /// The index of the host that is connected, or tried first.
    current: usize,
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
        Self { login, current: 0, open: None }
    }

    /// Keeps a closed connection, so that a call fails before another server answers.
    pub(super) async fn open(&mut self) -> Result<&mut Open, StoreError> {
        let open = match self.open.take() {
            Some(open) => open,
            None => self.find_primary().await?,
        };
        Ok(self.open.insert(open))
    }

    /// Counts the hosts in `self`, so that a caller who gives up on one can [`Store::leave`] it.
    async fn find_primary(&mut self) -> Result<Open, StoreError> {
        let mut failures = Vec::new();
        for _ in 0..self.login.hosts.len() {
            let host = &self.login.hosts[self.current];
            match timeout(MAX_LOGIN, Open::new(&self.login, host)).await {
                Ok(Ok(open)) => return Ok(open),
                Ok(Err(failure)) => failures.push(failure),
                Err(_) => failures.push(Failure::Unavailable(format!("{host} does not answer"))),
            }
            self.leave();
        }
        let text = failures.iter().map(Failure::to_string).collect::<Vec<_>>().join("; ");
        let can_recover = failures.iter().any(|it| matches!(it, Failure::Unavailable(_)));
        Err(if can_recover { StoreError::Unavailable(text) } else { StoreError::Unusable(text) })
    }

    /// Explains the error of a statement. Leaves the server, unless the error would follow.
    fn failed(&mut self, error: &Error) -> StoreError {
        let host = &self.login.hosts[self.current];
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
                Ok(Some(status)) => Ok(status),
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

    fn leave(&mut self) {
        self.open = None;
        self.current = (self.current + 1) % self.login.hosts.len();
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
    async fn new(login: &Login, host: &str) -> Result<Self, Failure> {
        let (client, task) = connect(login, Purpose::Ledger, host, Address::Primary).await?;
        match client.batch_execute(LIMIT_SILENCE).await {
            // Servers on some operating systems refuse the settings.
            Err(error) if error.code().is_none() => Err(explained(Purpose::Ledger, host, &error)),
            Ok(()) | Err(_) => Ok(Self { client, host: host.to_owned(), task }),
        }
    }
}
