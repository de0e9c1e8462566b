//! Reads rows in the order of their ranks, for a list.
//!
//! An index [without values](crate::store::Driver::has_bare_index) costs several calls for each scan. So
//! this reads it far ahead, and then reads the rows by their names.

use bytes::Bytes;
use oncegate_ledger::LedgerError;

use crate::{
    core::Core,
    keys::page::next,
    session::lane::View,
    store::{MAX_PAGE, Range, Row, connection::Pages},
    trouble::Trouble,
};

pub(crate) struct Ranked {
    pages: Pages,
    /// The entries of a bare index whose rows come next.
    ahead: Vec<(Bytes, Row)>,
}

/// A row, and its place in the index. If the row has changed since, it can have another rank itself.
pub(crate) struct Placed {
    pub(crate) rank: i64,
    pub(crate) name: Bytes,
    pub(crate) row: Row,
}

/// The most entries of a bare index in one scan.
const MAX_BARE_SCAN: usize = 1024;

/// The most rows in one read after such a scan. Its two pages can be of different moments.
const MAX_BARE_READ: usize = 2 * MAX_PAGE;

/// For an entry of the index whose row is missing. Usually both were deleted meanwhile, but an entry
/// that has lost its row must show as unreadable. A scan sees both at one moment.
async fn scan_one(
    core: &Core,
    view: &View,
    rank: i64,
    name: &Bytes,
) -> Result<Option<Row>, LedgerError> {
    let to = (rank, Bytes::from([name, &[0][..]].concat()));
    let mut pages = Pages::new(Range::Ranks { from: (rank, name.clone()), to, descending: false });
    let found = next(core, view, &mut pages).await?.unwrap_or_default();
    Ok(found.into_iter().next().map(|(_, row)| row))
}

// === impl Ranked ===

impl Ranked {
    pub(crate) fn new(core: &Core, range: Range) -> Self {
        let is_bare = core.settings.driver.has_bare_index();
        let pages = if is_bare { Pages::of_names(range) } else { Pages::new(range) };
        Self { pages, ahead: Vec::new() }
    }

    /// Leaves out this row, and all that come before it. Only works before the first read.
    pub(crate) fn skip_through(&mut self, rank: i64, name: &Bytes) {
        self.pages.skip_through(rank, name);
    }

    /// Returns the next rows, or `None` after the last. `expected` is about how many the caller still
    /// needs. If the future is dropped, rows get lost, so drop the reader with it.
    pub(crate) async fn next(
        &mut self,
        core: &Core,
        view: &View,
        expected: usize,
    ) -> Result<Option<Vec<Placed>>, LedgerError> {
        if !core.settings.driver.has_bare_index() {
            let Some(rows) = next(core, view, &mut self.pages).await? else { return Ok(None) };
            let placed = rows.into_iter().map(|(name, row)| Placed { rank: row.rank, name, row });
            return Ok(Some(placed.collect()));
        }
        if self.ahead.is_empty() {
            self.pages.resize(expected.clamp(MAX_PAGE, MAX_BARE_SCAN));
            let Some(index) = next(core, view, &mut self.pages).await? else { return Ok(None) };
            self.ahead = index;
        }
        let index: Vec<_> = self.ahead.drain(..MAX_BARE_READ.min(self.ahead.len())).collect();
        let names: Vec<_> = index.iter().map(|(name, _)| name.clone()).collect();
        let rows = core.side(view).await?.read(&names).await.map_err(Trouble::from)?;
        let mut placed = Vec::new();
        for ((name, Row { rank, .. }), row) in index.into_iter().zip(rows) {
            let row = match row {
                Some(row) => Some(row),
                None => scan_one(core, view, rank, &name).await?,
            };
            placed.extend(row.map(|row| Placed { rank, name, row }));
        }
        Ok(Some(placed))
    }
}
