//! Opens the ledger's file, and refuses files that are not a ledger.

use std::{
    fmt,
    fs::{self, File},
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use redb::{
    Database, DatabaseError, ReadableDatabase, ReadableTable, StorageBackend, backends::FileBackend,
};

use oncegate_core::domain::{FencingToken, KeyId, Timestamp};
use oncegate_ledger::{IdGuard, WrongLedger, transfer::Refusal};

use super::{
    FileStore, Snapshot, Writer,
    boxed::Boxed,
    create::{create, options},
    id::write_label,
    lock::FileLock,
    page_cache,
    trim::{CACHE, make_room},
    volume::FileSystem,
};
use crate::store::{
    Kind, Mark, Place, Row, StoreError,
    layout::{FORMAT, FileKind, HELD, INDEX, Identity, created_at},
    reserve::{Reserve, Volume, is_full},
    settled::Settled,
};

const TARGET: &str = "oncegate::ledger::embedded::store::file::open";

/// Why the ledger's file could not be opened. Files that are not a ledger are not written to.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("{path} is in use by another process; stop the gateway that uses it, then try again")]
    InUse { path: PathBuf },
    #[error("{path} is not a ledger; move it away, or set ledger.embedded.path to another file")]
    Foreign { path: PathBuf },
    #[error(
        "{path} has format {format}, and this oncegate knows {FORMAT}; start the version that \
         wrote it"
    )]
    Version { path: PathBuf, format: u32 },
    #[error(
        "{path} is damaged: {reason}; restore it from a copy, or move it away to start without \
         the keys in it: their retries would then execute again"
    )]
    Corrupt { path: PathBuf, reason: String },
    /// Each of `conflicts` names a setting.
    #[error("{}", oncegate_ledger::disagreement(Some(.path.as_path()), .conflicts, oncegate_ledger::REBIND_COMMAND))]
    Keys { path: PathBuf, conflicts: String },
    #[error("{path} cannot be opened{}", advice(.source))]
    Io {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("{path} cannot be prepared{}", store_advice(.source))]
    Store {
        path: PathBuf,
        #[source]
        source: redb::Error,
    },
}

/// Settles an intent whose holder is gone. Takes the time, the key and the value. Returns when it
/// expires, and its new value. With `None` the value stays as it is.
pub(crate) type SettleIntent<'a> =
    &'a dyn Fn(Timestamp, &KeyId, &Bytes) -> (Timestamp, Option<Vec<u8>>);

/// Opens the file at start, and again after errors.
pub(crate) struct Opener {
    path: PathBuf,
    backend: Box<Backends>,
    /// The same path, even if the process changes its working directory.
    absolute: PathBuf,
    pub(super) lock: Arc<FileLock>,
    pub(super) reserve: Option<Arc<Reserve>>,
}

/// Creates a new backend each time.
type Backends = dyn Fn(&Path, Purpose) -> io::Result<Box<dyn StorageBackend>> + Send + Sync;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// At start. A missing file is created.
    Start,
    /// After an error. A missing file is an error, because an empty ledger would forget every key.
    Recovery,
}

const DISK_FULL: &str = "; its disk is full: free 16 MiB or enlarge the disk, and start again. Never \
                         delete this file, or retries run again";

fn store_advice(error: &redb::Error) -> &'static str {
    let is_disk_full = matches!(error, redb::Error::Io(error) if is_full(error));
    if is_disk_full { DISK_FULL } else { "; check the disk that it is on" }
}

fn advice(error: &io::Error) -> &'static str {
    if is_full(error) {
        return DISK_FULL;
    }
    let has_own = error.get_ref().is_some_and(|it| it.is::<WrongLedger>() || it.is::<Refusal>());
    if has_own { "" } else { "; check that its folder exists and is writable" }
}

// === impl OpenError ===

impl OpenError {
    /// The file was opened, but its first reads or writes failed.
    pub(crate) fn unusable(path: PathBuf, error: StoreError) -> Self {
        match error {
            StoreError::Redb(source) => Self::Store { path, source },
            StoreError::Closed | StoreError::Replaced | StoreError::Panicked => {
                Self::Corrupt { path, reason: error.to_string() }
            }
        }
    }
}

// === impl Opener ===

impl Opener {
    pub(crate) fn file(path: PathBuf) -> Self {
        Self::locking(path, open_file)
    }

    /// For a file that another process has used. Never starts a new ledger in its place.
    pub(crate) fn inherited(path: PathBuf) -> Self {
        Self::locking(path, |path, purpose| {
            let file = match purpose {
                Purpose::Start => options().open(path)?,
                Purpose::Recovery => open_file(path, purpose)?,
            };
            if file.metadata()?.len() == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            Ok(file)
        })
    }

    fn locking(path: PathBuf, open: fn(&Path, Purpose) -> io::Result<File>) -> Self {
        let lock = Arc::<FileLock>::default();
        let taken = Arc::clone(&lock);
        let opener = Self::with_backend(path, move |path, purpose| {
            let file = open(path, purpose)?;
            taken.take(&file)?;
            let backend = FileBackend::new(file).map_err(io::Error::other)?;
            Ok(Box::new(backend))
        });
        let volume = FileSystem::new(opener.absolute.clone(), Arc::clone(&lock));
        Self { lock, ..opener }.on(Box::new(volume))
    }

    pub(crate) fn on(self, volume: Box<dyn Volume>) -> Self {
        Self { reserve: Some(Arc::new(Reserve::new(volume))), ..self }
    }

    pub(crate) fn with_backend(
        path: PathBuf,
        backend: impl Fn(&Path, Purpose) -> io::Result<Box<dyn StorageBackend>> + Send + Sync + 'static,
    ) -> Self {
        let absolute = std::path::absolute(&path).unwrap_or_else(|_| path.clone());
        Self { path, absolute, backend: Box::new(backend), lock: Arc::default(), reserve: None }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn is_displaced(&self) -> bool {
        self.lock.is_displaced(&self.absolute)
    }

    /// Lets other processes have the file. Call this after it is closed.
    pub(super) fn release(&self) {
        self.lock.release();
    }

    pub(super) fn open_existing(&self) -> Result<Database, DatabaseError> {
        self.open(Purpose::Recovery)
    }

    fn open(&self, purpose: Purpose) -> Result<Database, DatabaseError> {
        let backend = (self.backend)(&self.absolute, purpose)?;
        let mut builder = Database::builder();
        builder.set_cache_size(CACHE);
        if purpose == Purpose::Start {
            builder.set_repair_callback(|repair| {
                tracing::info!(
                    target: TARGET,
                    progress = repair.progress(),
                    "repairing the ledger file after a crash"
                );
            });
        }
        builder.create_with_backend(Boxed {
            file: backend,
            reserve: self.reserve.clone(),
            _lock: self.lock.share(),
        })
    }
}

fn open_file(path: &Path, purpose: Purpose) -> io::Result<File> {
    match (options().open(path), purpose) {
        (Err(error), Purpose::Start) if error.kind() == io::ErrorKind::NotFound => {
            create(path)?;
            options().open(path)
        }
        (Ok(file), Purpose::Recovery) => {
            page_cache::match_disk(&file)?;
            Ok(file)
        }
        (opened, Purpose::Start | Purpose::Recovery) => opened,
    }
}

impl fmt::Debug for Opener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.fmt(f)
    }
}

// === impl FileStore ===

impl FileStore {
    /// Opens the file, or creates it if it is missing. Settles every intent in it with `settle`, at
    /// the time of `start`, or at the time that the file remembers if that is later.
    pub(crate) fn open(
        opener: Opener,
        guard: &IdGuard,
        start: Mark,
        settle: SettleIntent<'_>,
    ) -> Result<Self, OpenError> {
        let path = || opener.path.clone();
        let wrong = |wrong| OpenError::Io { path: path(), source: io::Error::other(wrong) };
        let length = fs::metadata(&opener.absolute).map(|file| file.len());
        if let Ok(0) | Err(io::ErrorKind::NotFound) = length.map_err(|error| error.kind()) {
            guard.check(None).map_err(wrong)?;
        }
        let outcome = catch_unwind(AssertUnwindSafe(|| {
            let database = opener.open(Purpose::Start).map_err(|error| refusal(path(), error))?;
            let found = Identity::read(&database.begin_read().map_err(redb::Error::from)?)?;
            let identity = match found {
                FileKind::Ours(identity) => identity,
                FileKind::Format(format) => {
                    return Err(OpenError::Version { path: path(), format }.into());
                }
                FileKind::Foreign => return Err(OpenError::Foreign { path: path() }.into()),
                FileKind::Blank => {
                    guard.check(None).map_err(wrong)?;
                    // A first start looks just like a lost volume.
                    tracing::warn!(
                        target: TARGET,
                        path = %opener.absolute.display(),
                        "created a new ledger, because the file was missing or empty; that is \
                         normal at the first start, and otherwise the earlier keys are missing"
                    );
                    Identity::new()
                }
            };
            guard.check(Some(identity.id)).map_err(wrong)?;
            let reopen = || Ok(opener.open_existing()?);
            let database = make_room(database, opener.reserve.as_deref(), reopen)?;
            let (identity, created_at) = prepare(&database, identity, start, settle)?;
            let snapshot = Snapshot::of(&database, identity.totals())?;
            Ok((database, identity, created_at, snapshot))
        }));
        let (database, identity, created_at, snapshot) = match outcome {
            Ok(Ok(parts)) => parts,
            Ok(Err(Trouble::Open(error))) => return Err(error),
            Ok(Err(Trouble::Store(source))) => {
                return Err(OpenError::Store { path: path(), source });
            }
            Err(_panic) => {
                let reason = "its pages contradict each other".to_owned();
                return Err(OpenError::Corrupt { path: path(), reason });
            }
        };
        guard.set_opened(identity.id);
        write_label(&opener.absolute, identity.id);
        let seal = opener.lock.seal();
        Ok(Self {
            opener,
            created_at,
            writer: Mutex::new(Writer { database: Some(database), identity, seal }),
            is_overwritten: false.into(),
            totals: Mutex::new(snapshot.totals),
            snapshot: RwLock::new(Some(Arc::new(snapshot))),
        })
    }
}

/// Creates the tables, and settles the intents of the last process. Also returns the creation time.
fn prepare(
    database: &Database,
    mut identity: Identity,
    start: Mark,
    settle: SettleIntent<'_>,
) -> Result<(Identity, Timestamp), redb::Error> {
    // Leaves the time out, because a wall clock that is ahead must not be remembered.
    identity.advance(Mark { now: Timestamp::from_millis(0), ..start });
    let now = identity.mark().now.max(start.now);
    let mut totals = identity.totals();
    let transaction = database.begin_write()?;
    {
        let mut held = transaction.open_table(HELD)?;
        let mut index = transaction.open_table(INDEX)?;
        let mut settled = Settled::open(&transaction)?;
        if !identity.is_indexed {
            settled.index(totals.unknown)?;
            identity.is_indexed = true;
        }
        let intents: Vec<(KeyId, Bytes)> = held
            .iter()?
            .map(|row| {
                let (key, intent) = row?;
                Ok((KeyId::from_bytes(*key.value()), Bytes::copy_from_slice(intent.value())))
            })
            .collect::<Result<_, redb::Error>>()?;
        for (key, intent) in intents {
            let place_token = FencingToken::new(identity.mark().token.get() + 1);
            identity.advance(Mark { token: place_token, ..identity.mark() });
            let (expires_at, value) = settle(now, &key, &intent);
            let place = Place { expires_at, token: place_token };
            let value = value.as_deref().unwrap_or(&intent);
            held.remove(key.as_bytes())?;
            index.insert(key.as_bytes(), place.to_row())?;
            settled.insert(&Row { place, kind: Kind::Unknown, key, value }, &mut totals)?;
        }
    }
    identity.set_totals(totals);
    identity.write(&transaction)?;
    let created_at = created_at(&transaction, now)?;
    transaction.commit()?;
    Ok((identity, created_at))
}

pub(super) enum Trouble {
    Open(OpenError),
    Store(redb::Error),
}

impl From<OpenError> for Trouble {
    fn from(error: OpenError) -> Self {
        Self::Open(error)
    }
}

impl From<redb::Error> for Trouble {
    fn from(error: redb::Error) -> Self {
        Self::Store(error)
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the engine's errors are open-ended")]
pub(super) fn refusal(path: PathBuf, error: DatabaseError) -> OpenError {
    match redb::Error::from(error) {
        redb::Error::DatabaseAlreadyOpen | redb::Error::LockProtocolMismatch => {
            OpenError::InUse { path }
        }
        redb::Error::UpgradeRequired(format) => {
            OpenError::Version { path, format: u32::from(format) }
        }
        redb::Error::Corrupted(reason) => OpenError::Corrupt { path, reason },
        redb::Error::Io(error) if error.kind() == io::ErrorKind::WouldBlock => {
            OpenError::InUse { path }
        }
        redb::Error::Io(error) if error.kind() == io::ErrorKind::InvalidData => {
            OpenError::Foreign { path }
        }
        redb::Error::Io(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
            OpenError::Corrupt { path, reason: "it is truncated".to_owned() }
        }
        redb::Error::Io(source) => OpenError::Io { path, source },
        source => OpenError::Store { path, source },
    }
}
