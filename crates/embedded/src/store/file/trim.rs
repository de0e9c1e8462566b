//! Gives the free pages of the file back to the file system.
//!
//! The engine doesn't say which pages are free, and may prefer a hole to a free page that the file
//! already has. So a full disk can stay full after its keys have expired. To find those pages, a trim
//! fills them in a transaction that it never commits, and [the backend](super::boxed) punches a hole
//! for each write. That is as safe as a crash, which also leaves anything in such pages.

use std::time::Duration;

use redb::{Database, TableDefinition};
use tokio::time::Instant;

use crate::store::reserve::{Reserve, Trim};

/// Enough for the inner pages of about ten million keys. The kernel caches the rest.
pub(super) const CACHE: usize = 64 << 20;

const FILLERS: TableDefinition<'_, (u32, u32), &[u8]> = TableDefinition::new("fillers");
const LAST_FILLER: TableDefinition<'_, u32, &[u8]> = TableDefinition::new("last filler");

/// The size of a filler, and their highest number. Each takes a page of 4 or 64 KiB. The engine uses
/// small gaps first, and the large fillers cover twice its largest step of growth.
const PASSES: [(u32, u32); 2] = [(3_000, 4_096), (60_000, 131_072)];

/// A trim ends once it has freed this much.
const ENOUGH_BYTES: u64 = 256 << 20;

/// How many fillers lie between two looks at the disk and the time.
const CHECK_INTERVAL: u32 = 256;

/// Ends the trim, also after an error or a panic.
struct Trimming<'a>(&'a Reserve);

/// Makes room for the first transaction in a file whose disk is full, and has no reserve.
pub(super) fn make_room(
    database: Database,
    reserve: Option<&Reserve>,
    reopen: impl FnOnce() -> Result<Database, redb::Error>,
) -> Result<Database, redb::Error> {
    let Some(reserve) = reserve else { return Ok(database) };
    let is_short = reserve.volume.usage().is_some_and(|usage| usage.available() < usage.base());
    if is_short && trim(&database, reserve, Duration::MAX).is_err() {
        // The file may work without a trim, but the engine refuses everything after an error.
        drop(database);
        return reopen();
    }
    Ok(database)
}

/// Nothing else may write meanwhile. Reads go on.
pub(super) fn trim(
    database: &Database,
    reserve: &Reserve,
    patience: Duration,
) -> Result<(), redb::Error> {
    let allocated = || reserve.volume.usage().map_or(0, |usage| usage.ledger);
    let (before, started) = (allocated(), Instant::now());
    let is_enough = || before.saturating_sub(allocated()) >= ENOUGH_BYTES;
    // Is dropped after the transaction, whose pages must never be read from their holes.
    let trimming = Trimming::begin(reserve);
    let transaction = database.begin_write()?;
    let mut fillers = transaction.open_table(FILLERS)?;
    for (bytes, count) in PASSES {
        let filler = vec![0; bytes as usize];
        for number in 1..=count {
            let is_checked = number % CHECK_INTERVAL == 0;
            if trimming.has_grown() || is_checked && (is_enough() || started.elapsed() > patience) {
                break;
            }
            fillers.insert((bytes, number), &filler[..])?;
        }
    }
    drop(fillers);
    // The engine buffers writes in half of its cache. A page of that size pushes all others out.
    transaction.open_table(LAST_FILLER)?.insert(0, &vec![0; CACHE / 4][..])?;
    Ok(transaction.abort()?)
}

// === impl Trimming ===

impl<'a> Trimming<'a> {
    fn begin(reserve: &'a Reserve) -> Self {
        *reserve.trim.write() = Some(Trim::default());
        Self(reserve)
    }

    /// Whether the engine has run out of free pages.
    fn has_grown(&self) -> bool {
        self.0.trim.read().as_ref().is_some_and(|trim| trim.has_grown)
    }
}

impl Drop for Trimming<'_> {
    fn drop(&mut self) {
        *self.0.trim.write() = None;
    }
}
