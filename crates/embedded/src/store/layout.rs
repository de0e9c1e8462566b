//! The tables of the file, and the row that identifies it.
//!
//! A key changes few pages: `held` has only open intents and stays small, new rows of `settled` go to
//! its end, and only `index` is written at a random place, once per key. A single table with the
//! values by key id was little more than half as fast.

use oncegate_core::domain::{FencingToken, Timestamp};
use redb::{ReadTransaction, ReadableTable, TableDefinition, TableHandle, WriteTransaction};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Kind, Mark, Place, Totals};

/// Key id to intent.
pub(super) const HELD: TableDefinition<'_, &[u8; 32], &[u8]> = TableDefinition::new("held");
/// Key id to place.
pub(super) const INDEX: TableDefinition<'_, &[u8; 32], (u64, u64)> = TableDefinition::new("index");
/// Place to kind, key id and value.
pub(super) const SETTLED: TableDefinition<'_, (u64, u64), &[u8]> = TableDefinition::new("settled");
/// [`Identity`], and the [`KeyRules`](oncegate_ledger::KeyRules) of the gateway.
pub(super) const IDENTITY: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("oncegate");

const ROW: &str = "ledger";

/// Versions that do not know this row ignore it.
pub(super) const RULES: &str = "key rules";

/// When the ledger was created, in milliseconds. Versions that do not know this row ignore it.
const CREATED: &str = "created";

/// The only format so far.
pub const FORMAT: u32 = 1;

/// The same format while the file is sealed or importing. Older versions refuse it, also those that
/// ignore the rules.
pub(super) const CLOSED_FORMAT: u32 = 1000 + FORMAT;

/// Bytes in a row of `settled` before the value.
pub(super) const HEAD: usize = 33;

/// What the file is, and what must never run backwards in it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Identity {
    pub(super) format: u32,
    /// Random, so that a file that replaces this one is noticed.
    pub(super) id: Uuid,
    /// 0 until something is stored.
    time: u64,
    token: u64,
    completed: u64,
    unknown: u64,
    bytes: u64,
    /// Whether the index of unknown values is complete. See [`INDEXED`].
    #[serde(skip)]
    pub(super) is_indexed: bool,
}

/// Follows the identity in its row. A version without the index ignores this byte and leaves it out, so
/// the next start creates the index again.
const INDEXED: u8 = 1;

/// What kind of file it is.
pub(super) enum FileKind {
    /// Without tables: it is new, or the process crashed before its first transaction.
    Blank,
    /// With tables of another program.
    Foreign,
    /// A ledger in a format that this version does not know.
    Format(u32),
    Ours(Identity),
}

/// Returns when the ledger was created. Stores `now` in a file that has no such time yet.
pub(super) fn created_at(
    transaction: &WriteTransaction,
    now: Timestamp,
) -> Result<Timestamp, redb::Error> {
    let mut table = transaction.open_table(IDENTITY)?;
    if let Some(millis) = table.get(CREATED)?.and_then(|row| row.value().try_into().ok()) {
        return Ok(Timestamp::from_millis(u64::from_be_bytes(millis)));
    }
    table.insert(CREATED, &now.as_millis().to_be_bytes()[..])?;
    Ok(now)
}

// === impl Identity ===

impl Identity {
    pub(super) fn new() -> Self {
        Self {
            format: FORMAT,
            id: Uuid::new_v4(),
            time: 0,
            token: 0,
            completed: 0,
            unknown: 0,
            bytes: 0,
            is_indexed: false,
        }
    }

    pub(super) fn read(transaction: &ReadTransaction) -> Result<FileKind, redb::Error> {
        let mut tables = transaction.list_tables()?.peekable();
        if tables.peek().is_none() {
            return Ok(FileKind::Blank);
        }
        if !tables.any(|table| table.name() == IDENTITY.name()) {
            return Ok(FileKind::Foreign);
        }
        let table = transaction.open_table(IDENTITY)?;
        let Some(row) = table.get(ROW)? else { return Ok(FileKind::Foreign) };
        // Every format begins with its number.
        let kinship = match postcard::take_from_bytes::<u32>(row.value()) {
            Ok((FORMAT | CLOSED_FORMAT, _)) => {
                postcard::take_from_bytes(row.value()).map(|(identity, rest)| {
                    FileKind::Ours(Self { is_indexed: rest == [INDEXED], ..identity })
                })
            }
            Ok((format, _)) => Ok(FileKind::Format(format)),
            Err(error) => Err(error),
        };
        Ok(kinship.unwrap_or(FileKind::Foreign))
    }

    pub(super) fn write(&self, transaction: &WriteTransaction) -> Result<(), redb::Error> {
        let mut row = postcard::to_vec(self).expect("a vector grows as needed");
        row.extend(self.is_indexed.then_some(INDEXED));
        transaction.open_table(IDENTITY)?.insert(ROW, &row[..])?;
        Ok(())
    }

    pub(super) fn mark(&self) -> Mark {
        Mark { now: Timestamp::from_millis(self.time), token: FencingToken::new(self.token) }
    }

    /// Whether this is the same ledger as `earlier`, and not an older copy of it.
    pub(super) fn continues(&self, earlier: &Self) -> bool {
        self.id == earlier.id && self.token >= earlier.token && self.time >= earlier.time
    }

    pub(super) fn advance(&mut self, mark: Mark) {
        self.time = self.time.max(mark.now.as_millis());
        self.token = self.token.max(mark.token.get());
    }

    pub(super) fn totals(&self) -> Totals {
        Totals { completed: self.completed, unknown: self.unknown, bytes: self.bytes }
    }

    pub(super) fn set_totals(&mut self, totals: Totals) {
        Totals { completed: self.completed, unknown: self.unknown, bytes: self.bytes } = totals;
    }
}

// === impl Place ===

impl Place {
    pub(super) fn to_row(self) -> (u64, u64) {
        (self.expires_at.as_millis(), self.token.get())
    }

    pub(super) fn from_row((expires_at, token): (u64, u64)) -> Self {
        Self { expires_at: Timestamp::from_millis(expires_at), token: FencingToken::new(token) }
    }
}

// === impl Kind ===

impl Kind {
    pub(super) fn to_byte(self) -> u8 {
        match self {
            Self::Completed => 0,
            Self::Unknown => 1,
        }
    }

    /// An invalid byte counts as the state that is kept most carefully.
    fn from_byte(byte: u8) -> Self {
        if byte == 0 { Self::Completed } else { Self::Unknown }
    }
}

/// Splits a row of `settled`. `None` if it is too short.
pub(super) fn split_row(row: &[u8]) -> Option<(Kind, &[u8; 32], &[u8])> {
    let (kind, rest) = row.split_first()?;
    let (key, value) = rest.split_first_chunk::<32>()?;
    Some((Kind::from_byte(*kind), key, value))
}
