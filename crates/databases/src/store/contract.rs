//! What the protocol needs from a database: rows with versions, changed in guarded batches.

use std::{fmt, net::SocketAddr, time::Duration};

use bytes::Bytes;
use oncegate_core::domain::Timestamp;
use oncegate_ledger::{BoxFuture, Finding, IdGuard};

/// A configured database. Connects to nothing by itself.
pub trait Driver: fmt::Debug + Send + Sync + 'static {
    /// Its word in `ledger.kind`.
    fn kind(&self) -> &'static str;

    /// Names the place of the rows within a cluster, without servers or secrets.
    fn place(&self) -> String;

    /// Each as `host:port`. Never empty.
    fn servers(&self) -> &[String];

    /// The servers that DNS must find. A store in memory has none.
    fn names(&self) -> &[String] {
        &[]
    }

    /// Returns a new connection, which opens with its first call.
    fn connect(&self) -> Box<dyn Store>;

    /// Returns a new connection for each host, which tries no other. Empty if the servers elect their
    /// leader, so that two can never take writes.
    fn connect_each(&self) -> Vec<Box<dyn Store>> {
        Vec::new()
    }

    /// Whether `new` was a replica of `old`, and has been promoted.
    fn is_promoted(&self, _new: &Status, _old: &Status) -> bool {
        false
    }

    /// Whether rows lie in the order of their writes, so that reading them by rank is quicker than by name.
    fn is_kept_by_age(&self) -> bool {
        false
    }

    /// Whether a scan by rank needs a second read for the values. Such a store accepts the larger
    /// scans and reads of [`ranked`](crate::operator::ranked).
    fn has_bare_index(&self) -> bool {
        false
    }

    /// Keeps its connections away from servers that leave their cluster, for as long as it runs.
    fn watch(&self, _id: &IdGuard) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }

    /// Fails if the hosts lead to different clusters, in a way that a [`Status`] doesn't show.
    fn ensure_one_cluster(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Creates what must exist before the first row. Can run twice, also at once.
    fn prepare(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Makes a [damaged](StoreError::Damaged) store usable, with the rows that are left.
    fn repair(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Checks the servers for `oncegate doctor`, beyond what a [`Status`] shows. Changes nothing.
    fn examine(&self) -> BoxFuture<'_, Vec<Finding>>;
}

/// One connection to the server that takes writes.
///
/// # Contract
///
/// - It connects when it is called, and tries the servers in turn until one takes writes. After an
///   error of the connection, the next call connects again. It never does so without that error.
/// - Every call is cancel safe. The caller limits its time, and then calls [`leave`](Self::leave).
/// - Versions are above 0. They grow for each name, also after a delete, but need not follow the order of commits.
/// - A batch's guards are checked once, and it can commit any time later. Until then, no other batch can change
///   or read the rows that it changes. But a row that it only guards, like the head, can change meanwhile.
/// - Names have 1 to 255 bytes, and values are never empty.
pub trait Store: fmt::Debug + Send + Sync {
    /// Runs one durable transaction, if the server and all guards are as the batch expects. After an
    /// error other than [`StoreError::Full`], the batch may have been applied, or still be.
    fn apply<'a>(&'a mut self, batch: &'a Batch) -> BoxFuture<'a, Result<Applied, StoreError>>;

    /// Returns one entry for each name. Can see a commit that a failover would lose.
    fn read<'a>(
        &'a mut self,
        names: &'a [Bytes],
    ) -> BoxFuture<'a, Result<Vec<Option<Row>>, StoreError>>;

    /// Returns the first rows of a range, with their names. Fewer than the limit means that there are
    /// no more.
    fn scan<'a>(
        &'a mut self,
        scan: &'a Scan,
    ) -> BoxFuture<'a, Result<Vec<(Bytes, Row)>, StoreError>>;

    /// Must be cheap, because each gateway asks every second.
    fn status(&mut self) -> BoxFuture<'_, Result<Status, StoreError>>;

    /// Makes all later versions higher than `version`. Returns `false` if that needs another call.
    fn raise(&mut self, _version: u64) -> BoxFuture<'_, Result<bool, StoreError>> {
        Box::pin(std::future::ready(Err(StoreError::Unusable(
            "this store can't raise its versions".to_owned(),
        ))))
    }

    /// Returns whether a standby has received the writes that the server of `mark` had acknowledged at
    /// the first call with that mark. Later writes don't count, so a busy server can catch up.
    ///
    /// It changes nothing, and doesn't wait for the standby: call it again with the same mark. Take a
    /// new mark after another write. It opens a connection to each host, so it can take 4 seconds longer
    /// than other calls, and is too costly for more than a few calls a second.
    ///
    /// Fails with [`StoreError::Unavailable`] if it is connected to another server than that of `mark`,
    /// or if that takes no writes anymore. The writes may then be lost, and need a check on the new one.
    fn standby<'a>(
        &'a mut self,
        _mark: &'a mut Mark,
    ) -> BoxFuture<'a, Result<Standby, StoreError>> {
        Box::pin(std::future::ready(Ok(Standby::Absent)))
    }

    /// Returns a new connection for each address of its hosts, which tries no other. Can be empty.
    fn split(&self) -> BoxFuture<'static, Vec<Box<dyn Store>>> {
        Box::pin(std::future::ready(Vec::new()))
    }

    /// Returns a new connection, if the name of the connected server no longer has its address.
    fn successor(&self) -> Option<Box<dyn Store>> {
        None
    }

    /// Names the server of the last connection, unless all servers have the same rows.
    fn primary(&self) -> Option<String> {
        None
    }

    /// How many addresses it tries in turn, as far as it has looked them up.
    fn addresses(&self) -> usize {
        1
    }

    /// Closes the connection. The next call begins with the next server.
    fn leave(&mut self);
}

/// The writes that [`Store::standby`] asks about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The id of the server that has acknowledged them.
    pub(crate) server: String,
    /// Their end in the server's log. It begins as `None`, and the driver sets it once.
    pub(crate) position: Option<u64>,
}

/// Whether a failover would keep some writes. A text gives the reason, for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standby {
    /// Nothing shows that there is a standby, or the servers elect a leader that has all writes.
    Absent,
    /// At least one standby has them, and no other server in `hosts` takes writes.
    Received,
    /// Not yet, and waiting can help: no standby has them, or a second server takes writes. After
    /// `SENTINEL FAILOVER`, it stays so until the old primary is demoted, and the call fails.
    Behind(String),
    /// There may be a standby, but waiting is unlikely to help: none is connected and a host doesn't
    /// answer, or the gateway may not see its position.
    Unknown(String),
}

/// A stored value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    pub(crate) version: u64,
    /// Sorts rows by their times. Can be negative.
    pub(crate) rank: i64,
    pub(crate) value: Bytes,
}

/// One transaction.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    /// The id that the server must have. No server has the empty one.
    pub(crate) server: String,
    /// At most three names, each with its exact value, or `None` if it must be absent.
    pub(crate) guards: Vec<(Bytes, Option<Bytes>)>,
    /// At most [`Status::batch_limit`] and two more, with different names. A guarded row can be among them.
    pub(crate) changes: Vec<Change>,
    /// Whether a full store must refuse the batch. It must accept all others.
    pub(crate) has_new_keys: bool,
}

/// A part of a batch. It succeeds or fails on its own.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub(crate) name: Bytes,
    pub(crate) expect: Expect,
    /// The new rank and value. `None` deletes the row.
    pub(crate) put: Option<(i64, Bytes)>,
}

/// What a row must be for its change. A `rank` is that of the row which is replaced, for an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expect {
    Absent,
    Version {
        version: u64,
        rank: i64,
    },
    /// Matches every version, and an absent row.
    Any {
        rank: i64,
    },
    /// Matches nothing, so the change only reads, even if it has a value.
    Nothing,
}

/// The reply to a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applied {
    /// One outcome for each change.
    Yes(Vec<ChangeResult>),
    /// Nothing was changed. Has the id of the server, and the value of each guarded row. They can be
    /// as expected, if another transaction was changing one.
    Refused { server: String, guards: Vec<Option<Bytes>> },
}

/// What became of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeResult {
    /// The version that a put has written. Means nothing after a delete.
    Done(u64),
    /// The row is not as expected, and stays.
    Found(Option<Row>),
    /// Another transaction is changing the row. Send the change again.
    Busy,
}

/// A page of rows.
#[derive(Clone, Debug)]
pub struct Scan {
    pub(crate) range: Range,
    /// At most [`MAX_PAGE`]. Without values, it can also be twice [`Status::batch_limit`].
    pub(crate) limit: usize,
    /// Without this, the values of the rows may be empty.
    pub(crate) with_values: bool,
}

/// Includes `from`, and excludes `to`. Names compare as bytes, and a bound's name can be empty.
#[derive(Clone, Debug)]
pub(crate) enum Range {
    Names {
        from: Bytes,
        to: Bytes,
    },
    /// By rank, and then by name. `from` is the lower bound in both directions.
    Ranks {
        from: (i64, Bytes),
        to: (i64, Bytes),
        descending: bool,
    },
}

/// What the connected server reports.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// Changes whenever the server may have lost writes: with each restart, failover and restore.
    pub(crate) server: String,
    /// Survives a restart that loses nothing, but no promotion.
    pub(crate) lineage: Option<String>,
    /// For [`Driver::is_promoted`], if the lineage doesn't show it.
    pub(crate) promoted_from: Option<String>,
    /// Whether each commit waits for a standby.
    pub(crate) is_synchronous: bool,
    /// Whether it applies batches, but has too few replicas to acknowledge them.
    pub(crate) lacks_replicas: bool,
    /// The `host:port` that answered.
    pub(crate) address: String,
    /// Where it answered, if that host has several addresses.
    pub(crate) shared_address: Option<SocketAddr>,
    /// Like `15.4`.
    pub(crate) release: String,
    pub clock: Option<Timestamp>,
    /// In bytes.
    pub(crate) size: u64,
    /// The size at which new keys are refused, if there is one.
    pub(crate) capacity: Option<u64>,
    /// The size of the server's file, and the one at which it refuses all writes.
    pub(crate) file: Option<(u64, u64)>,
    /// The most keys in a batch, if that is more than [`MAX_CHANGES`].
    pub(crate) max_changes: usize,
    /// A lower limit for the sweeper, if the server loads each value that it deletes while all others wait.
    pub(crate) max_deletes: Option<usize>,
    /// The size of the server's lock table, if each change of an open batch takes a place there.
    pub(crate) locks: Option<usize>,
    /// Settings with which the server can lose acknowledged writes, each with its remedy.
    pub(crate) unsafe_settings: Vec<String>,
    /// The same, for a setting that the configuration lets pass.
    pub(crate) risk: Option<String>,
}

/// Why a call failed. The text names the server and any remedy, and never a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// A later call can succeed.
    #[error("{0}")]
    Unavailable(String),
    /// Only a person can help, for example with credentials, rights or certificates.
    #[error("{0}")]
    Unusable(String),
    /// [`Driver::prepare`] has not run.
    #[error("the database has no schema for the ledger")]
    NoSchema,
    /// The batch has new keys, and changed nothing.
    #[error("the store is full")]
    Full,
    /// A part of the rows is gone.
    #[error("{0}")]
    Damaged(String),
}

/// The lineage of any server that has no replica, and so can't have been replaced by one.
pub(crate) const ALONE: &str = "alone";

/// The longest that a driver waits for one host to accept a connection.
pub(crate) const MAX_LOGIN: Duration = Duration::from_secs(4);

/// The most keys in a batch that every store takes.
pub(crate) const MAX_CHANGES: usize = 64;

/// The same for a store that has no lower limit of its own.
#[cfg(any(test, feature = "testing", feature = "postgres", feature = "redis"))]
pub(crate) const MAX_GROWN_CHANGES: usize = 512;

/// The most bytes of the values in a batch with more than one key.
pub(crate) const MAX_BATCH_BYTES: usize = 1 << 20;

/// The most rows of a scan or a read.
pub(crate) const MAX_PAGE: usize = 128;

/// Names a server in messages.
pub(crate) fn server_name(host: &str, shared_address: Option<SocketAddr>) -> String {
    shared_address.map_or_else(|| host.to_owned(), |address| format!("{host} ({})", address.ip()))
}

// === impl Change ===

impl Change {
    pub(crate) fn read(name: Bytes) -> Self {
        Self { name, expect: Expect::Nothing, put: None }
    }
}

// === impl Expect ===

impl Expect {
    /// The row must be as it was read.
    pub(crate) fn of(row: Option<&Row>) -> Self {
        row.map_or(Self::Absent, |row| Self::Version { version: row.version, rank: row.rank })
    }
}

// === impl Status ===

impl Status {
    /// The most keys in each of this many batches at once. They only grow into a sixth of a lock table,
    /// because a full one fails every client of the server.
    pub(crate) fn batch_limit(&self, batches: usize) -> usize {
        let share = self.locks.map_or(usize::MAX, |locks| locks / 6 / batches.max(1));
        self.max_changes.min(share).max(MAX_CHANGES)
    }

    /// The most rows in a batch of the sweeper. It deletes for all sessions, so it gets half as many locks
    /// as they do together. That makes a quarter of the table in all.
    pub(crate) fn sweep_limit(&self) -> usize {
        self.batch_limit(2).min(self.max_deletes.unwrap_or(usize::MAX))
    }
}

// === impl StoreError ===

impl StoreError {
    /// What `doctor` says about a server with this error. It fails only if waiting doesn't help.
    pub(crate) fn into_finding(self, subject: String) -> Finding {
        if let Self::Unusable(text) = self {
            return Finding::fail(subject, text);
        }
        Finding::warn(subject, self.to_string())
    }
}
