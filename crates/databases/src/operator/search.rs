//! Reads all keys for a search, newest first.
//!
//! A key's rank follows its stamp, so a new stamp can move it from the part that is still unread to the part that
//! was read. Such a key lands in a known range: its rank is a time during the search, plus its retention. So the
//! search ends by reading those ranges again. It reads them from old to new, because a new stamp moves a key that way.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use oncegate_core::domain::Timestamp;
use oncegate_ledger::{KeyState, ListError, Page, Query};
use serde::{Deserialize, Serialize};

use super::list::add_entry;
use crate::{
    core::Core,
    keys::page::{any_view, next},
    store::{
        MAX_PAGE,
        connection::Pages,
        rows::{self, expiry_rank, intent_rank},
    },
};

/// What is left of a search.
#[derive(Debug, Serialize, Deserialize)]
struct Cursor {
    began_at: Timestamp,
    /// The last is read first.
    ranges: Vec<Ranks>,
    /// The rank and the name of the last row that was read in the last range.
    after: Option<(i64, Vec<u8>)>,
    /// Those of the responses so far, because other gateways can have other routes.
    retentions: BTreeSet<Duration>,
    /// Whether the first pass has ended, and the ranges are those that were stamped during it.
    is_again: bool,
}

#[derive(Debug, Serialize, Deserialize)]
struct Ranks {
    from: i64,
    to: i64,
    descending: bool,
}

/// With more different retentions, a search reads all responses twice.
const MAX_RETENTIONS: usize = 256;

pub(super) async fn newest_first(core: Arc<Core>, query: Query) -> Result<Page, ListError> {
    let mut cursor = match query.after.as_deref() {
        Some(text) => serde_json::from_str(text).map_err(|_| ListError::Cursor)?,
        None => Cursor::first(&core),
    };
    let view = any_view(&core).await?;
    let (mut page, mut reads, limit) = (Page::default(), 0, query.limit.clamp(1, MAX_PAGE));
    while let Some(range) = cursor.ranges.last().filter(|_| reads < query.limit.max(1)) {
        let mut pages = Pages::new(rows::ranks(range.from, range.to, range.descending));
        pages.resize(limit);
        if let Some((rank, name)) = cursor.after.take() {
            pages.skip_through(rank, &name.into());
        }
        let rows = next(&core, &view, &mut pages).await?.unwrap_or_default();
        for (name, row) in &rows {
            add_entry(&core, &mut page, name, row).await?;
        }
        reads += rows.len();
        match rows.last().filter(|_| rows.len() >= limit) {
            Some((name, row)) => cursor.after = Some((row.rank, name.to_vec())),
            None => drop(cursor.ranges.pop()),
        }
    }
    for entry in page.entries.iter().filter(|it| it.state == KeyState::Completed) {
        if cursor.retentions.len() <= MAX_RETENTIONS {
            cursor.retentions.extend(entry.expires_at.map(|at| at.since(entry.since)));
        }
    }
    page.is_repeated = cursor.is_again;
    if cursor.ranges.is_empty() && !cursor.is_again {
        (cursor.ranges, cursor.is_again) = (cursor.stamped_since(&core), true);
    }
    page.next = (!cursor.ranges.is_empty())
        .then(|| serde_json::to_string(&cursor).expect("a cursor has no maps"));
    Ok(page)
}

// === impl Cursor ===

impl Cursor {
    /// The intents come first, so that one which completes meanwhile is found as a response.
    fn first(core: &Core) -> Self {
        let responses = Ranks { from: 1, to: i64::MAX, descending: true };
        let intents = Ranks { from: -i64::MAX, to: 0, descending: false };
        let (began_at, ranges) = (core.time.earliest(), vec![responses, intents]);
        Self { began_at, ranges, after: None, retentions: BTreeSet::new(), is_again: false }
    }

    /// The ranges of the keys that were stamped during the search.
    fn stamped_since(&self, core: &Core) -> Vec<Ranks> {
        // A write can arrive this long after its stamp.
        let margin = core.settings.timeout.max(core.settings.options.session_timeout);
        let (first, last) = (self.began_at.before(margin), core.time.latest().after(margin));
        let mut retentions = self.retentions.clone();
        retentions.extend(core.settings.key_rules.response_retentions());
        let mut ranges: Vec<Ranks> = Vec::new();
        for retention in retentions.into_iter().rev() {
            let [from, to] = [first, last].map(|at| expiry_rank(at.after(retention)));
            match ranges.last_mut() {
                Some(longer) if longer.from <= to => longer.from = from,
                Some(_) | None => ranges.push(Ranks { from, to, descending: false }),
            }
        }
        if self.retentions.len() > MAX_RETENTIONS {
            ranges = vec![Ranks { from: 1, to: i64::MAX, descending: false }];
        }
        ranges.push(Ranks { from: intent_rank(last), to: intent_rank(first), descending: true });
        ranges
    }
}
