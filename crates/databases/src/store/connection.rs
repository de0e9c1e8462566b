//! Calls a store within a time limit, and reads and writes the head without a session.

use std::time::Duration;

use bytes::Bytes;
use oncegate_ledger::names;
use tokio::time::{Instant, error::Elapsed, timeout};

use super::{
    Applied, Batch, Change, ChangeResult, Driver, MAX_LOGIN, MAX_PAGE, Mark, Range, Row, Scan,
    Standby, Status, Store, StoreError, invariants,
    rows::{self, HEAD, Head},
    successor::Successor,
};
use crate::trouble::Trouble;

#[derive(Debug)]
pub(crate) struct Connection {
    store: Box<dyn Store>,
    patience: Duration,
    hosts: u32,
    /// The servers whose first lookup the first call must wait for.
    names: Vec<String>,
    successor: Successor,
    /// The time of the last reply, while it is connected.
    replied_at: Option<Instant>,
    /// The id of the connected server, if it is known.
    server: Option<String>,
}

/// A server, and the head that it had.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Contact {
    pub(crate) server: String,
    pub(crate) head: Head,
    /// For guards.
    pub(crate) bytes: Bytes,
}

/// Rows at one moment. A failover can undo what they show, so only a later batch confirms it.
#[derive(Debug)]
pub(crate) struct Snapshot<const N: usize> {
    pub(crate) server: String,
    pub(crate) values: [Option<Bytes>; N],
}

/// Reads a range page by page.
#[derive(Debug)]
pub(crate) struct Pages {
    /// `None` after the last page.
    scan: Option<Scan>,
}

/// After this time without a call, the server may have closed the connection. Redis waits a second at least.
const IDLE: Duration = Duration::from_millis(500);

// === impl Connection ===

impl Connection {
    /// Leaves a server that takes longer than `patience` for a call.
    pub(crate) fn new(driver: &dyn Driver, patience: Duration) -> Self {
        let hosts = u32::try_from(driver.servers().len()).unwrap_or(1);
        Self { hosts, names: driver.names().to_vec(), ..Self::to_one(driver.connect(), patience) }
    }

    /// For a connection that has only one host.
    pub(crate) fn to_one(store: Box<dyn Store>, patience: Duration) -> Self {
        let (names, successor) = (Vec::new(), Successor::new());
        Self { store, patience, hosts: 1, names, successor, replied_at: None, server: None }
    }

    pub(crate) async fn apply(&mut self, batch: &Batch) -> Result<Applied, StoreError> {
        debug_assert_eq!(invariants::flaw(batch), None);
        self.follow_names().await?;
        let applied = timeout(self.limit(), self.store.apply(batch)).await;
        let applied = self.in_time(applied)?;
        let (got, wanted) = match &applied {
            Applied::Yes(outcomes) => (outcomes.len(), batch.changes.len()),
            Applied::Refused { server, guards } => {
                self.server = Some(server.clone());
                (guards.len(), batch.guards.len())
            }
        };
        if got == wanted { Ok(applied) } else { Err(incomplete()) }
    }

    pub(crate) async fn read(&mut self, names: &[Bytes]) -> Result<Vec<Option<Row>>, StoreError> {
        if names.is_empty() {
            return Ok(Vec::new());
        }
        self.follow_names().await?;
        let rows = timeout(self.limit(), self.store.read(names)).await;
        let rows = self.in_time(rows)?;
        if rows.len() == names.len() { Ok(rows) } else { Err(incomplete()) }
    }

    pub(crate) async fn scan(&mut self, scan: &Scan) -> Result<Vec<(Bytes, Row)>, StoreError> {
        self.follow_names().await?;
        let rows = timeout(self.limit(), self.store.scan(scan)).await;
        self.in_time(rows)
    }

    pub(crate) async fn status(&mut self) -> Result<Status, StoreError> {
        self.follow_names().await?;
        let status = timeout(self.limit(), self.store.status()).await;
        self.in_time(status)
    }

    /// Leaves the driver the time to ask the other hosts.
    pub(crate) async fn standby(&mut self, mark: &mut Mark) -> Result<Standby, StoreError> {
        self.follow_names().await?;
        let standby = timeout(self.limit() + MAX_LOGIN, self.store.standby(mark)).await;
        self.in_time(standby)
    }

    /// Makes all later versions higher than `version`.
    pub(crate) async fn raise(&mut self, version: u64) -> Result<(), StoreError> {
        loop {
            let raised = timeout(self.limit(), self.store.raise(version)).await;
            if self.in_time(raised)? {
                return Ok(());
            }
        }
    }

    /// See [`Store::primary`].
    pub(crate) fn primary(&self) -> Option<String> {
        self.store.primary()
    }

    pub(crate) fn leave(&mut self) {
        (self.server, self.replied_at) = (None, None);
        self.store.leave();
    }

    /// Sends a batch that every server refuses.
    pub(crate) async fn snapshot<const N: usize>(
        &mut self,
        names: [Bytes; N],
    ) -> Result<Snapshot<N>, StoreError> {
        let guards = names.into_iter().map(|name| (name, None)).collect();
        match self.apply(&Batch { guards, ..Batch::default() }).await? {
            Applied::Refused { server, guards } => {
                Ok(Snapshot { server, values: guards.try_into().map_err(|_| incomplete())? })
            }
            Applied::Yes(_) => Err(incomplete()),
        }
    }

    pub(crate) async fn contact(&mut self) -> Result<Contact, Trouble> {
        let Snapshot { server, values: [head] } = self.snapshot([HEAD]).await?;
        Contact::new(server, head)
    }

    /// Opens the connection again if the server has closed it for being idle.
    pub(crate) async fn refresh(&mut self) -> Result<(), StoreError> {
        if self.replied_at.is_none_or(|at| at.elapsed() < IDLE) {
            return Ok(());
        }
        let started = Instant::now();
        match self.snapshot([HEAD]).await {
            Err(error) if started.elapsed() >= self.patience => Err(error),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Fails unless reads come from `server`. Passes over other servers that take writes.
    pub(crate) async fn ensure_at(&mut self, server: &str) -> Result<(), Trouble> {
        self.refresh().await?;
        let mut tried = 0;
        while tried < self.servers() {
            tried += 1;
            if self.server.as_deref() == Some(server) {
                return Ok(());
            }
            match self.snapshot([HEAD]).await {
                Ok(snapshot) if snapshot.server == server => return Ok(()),
                Ok(_) | Err(StoreError::NoSchema) => self.leave(),
                Err(error) => return Err(error.into()),
            }
        }
        Err(Trouble::OldServer)
    }

    /// Applies changes without a session, so they can arrive late. `None` if the server or the head is
    /// another by now.
    pub(crate) async fn change(
        &mut self,
        contact: &Contact,
        changes: Vec<Change>,
    ) -> Result<Option<Vec<ChangeResult>>, StoreError> {
        Ok(match self.apply(&contact.batch(changes)).await? {
            Applied::Yes(outcomes) => Some(outcomes),
            Applied::Refused { .. } => None,
        })
    }

    /// Replaces the head, unless it has changed. Returns the version of the write.
    pub(crate) async fn write_head(
        &mut self,
        contact: &Contact,
        head: &Head,
    ) -> Result<Option<u64>, StoreError> {
        let outcomes =
            self.change(contact, vec![rows::overwrite(HEAD, Some(head.encode()))]).await?;
        Ok(if let Some(&[ChangeResult::Done(version)]) = outcomes.as_deref() {
            Some(version)
        } else {
            None
        })
    }

    /// Writes the head, unless there is one.
    pub(crate) async fn create_head(
        &mut self,
        server: &str,
        head: &Head,
    ) -> Result<(), StoreError> {
        let batch = Batch {
            server: server.to_owned(),
            guards: vec![(HEAD, None)],
            changes: vec![rows::overwrite(HEAD, Some(head.encode()))],
            has_new_keys: false,
        };
        self.apply(&batch).await.map(drop)
    }

    /// Keeps lookups out of the time limit of a call, and follows the server to a new address.
    async fn follow_names(&mut self) -> Result<(), StoreError> {
        if self.replied_at.is_none() {
            names::learn(&self.names).await;
            self.successor = Successor::new();
            return Ok(());
        }
        let limit = self.patience + MAX_LOGIN;
        if let Some((store, server)) = self.successor.take(&*self.store, limit).await {
            let own = timeout(self.limit(), self.store.status()).await;
            if self.in_time(own)?.server == server {
                self.store = store;
            }
        }
        Ok(())
    }

    /// Grows when the driver finds that a host has several addresses.
    fn servers(&self) -> u32 {
        self.hosts.max(u32::try_from(self.store.addresses()).unwrap_or(1))
    }

    /// Leaves a driver the time to pass over hosts that hang.
    fn limit(&self) -> Duration {
        self.patience
            + if self.replied_at.is_some() { Duration::ZERO } else { MAX_LOGIN * self.servers() }
    }

    fn in_time<T>(
        &mut self,
        result: Result<Result<T, StoreError>, Elapsed>,
    ) -> Result<T, StoreError> {
        let result = result.unwrap_or_else(|_elapsed| {
            self.leave();
            Err(StoreError::Unavailable(format!(
                "the store did not reply within {:?}",
                self.patience
            )))
        });
        self.replied_at = matches!(result, Ok(_) | Err(StoreError::Full)).then(Instant::now);
        if self.replied_at.is_none() {
            self.server = None;
        }
        result
    }
}

fn incomplete() -> StoreError {
    StoreError::Unavailable("the store's reply does not fit the request".to_owned())
}

// === impl Contact ===

impl Contact {
    pub(crate) fn new(server: String, head: Option<Bytes>) -> Result<Self, Trouble> {
        let bytes = head.ok_or(Trouble::NoLedger)?;
        Ok(Self { server, head: Head::decode(&bytes)?, bytes })
    }

    /// Whether the server has passed its roll call.
    pub(crate) fn is_verified(&self) -> bool {
        self.server == self.head.server
    }

    /// A batch that needs this server and this head.
    pub(crate) fn batch(&self, changes: Vec<Change>) -> Batch {
        let guards = vec![(HEAD, Some(self.bytes.clone()))];
        Batch { server: self.server.clone(), guards, changes, has_new_keys: false }
    }
}

// === impl Pages ===

impl Pages {
    pub(crate) fn new(range: Range) -> Self {
        Self { scan: Some(Scan { range, limit: MAX_PAGE, with_values: true }) }
    }

    /// The values of the rows may be empty.
    pub(crate) fn of_names(range: Range) -> Self {
        Self { scan: Some(Scan { range, limit: MAX_PAGE, with_values: false }) }
    }

    /// Sets the number of rows in the next pages. See [`Scan::limit`].
    pub(crate) fn resize(&mut self, limit: usize) {
        if let Some(scan) = &mut self.scan {
            scan.limit = limit;
        }
    }

    /// Leaves out this row, and all that come before it.
    pub(crate) fn skip_through(&mut self, rank: i64, name: &Bytes) {
        let after = || Bytes::from([name, &[0][..]].concat());
        match self.scan.as_mut().map(|scan| &mut scan.range) {
            Some(Range::Names { from, .. }) => *from = after(),
            Some(Range::Ranks { from, descending: false, .. }) => *from = (rank, after()),
            Some(Range::Ranks { to, descending: true, .. }) => *to = (rank, name.clone()),
            None => {}
        }
    }

    /// `None` after the last page, which can be empty.
    pub(crate) async fn next(
        &mut self,
        connection: &mut Connection,
    ) -> Result<Option<Vec<(Bytes, Row)>>, StoreError> {
        let Some(scan) = &self.scan else { return Ok(None) };
        let rows = connection.scan(scan).await?;
        match rows.last().filter(|_| rows.len() >= scan.limit) {
            Some((name, row)) => self.skip_through(row.rank, name),
            None => self.scan = None,
        }
        Ok(Some(rows))
    }
}
