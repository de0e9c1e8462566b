//! Lists keys in pages: held ones first, then settled ones in the order in which they expire.

use std::{ops::ControlFlow, str::FromStr};

use bytes::Bytes;
use oncegate_core::domain::{FencingToken, KeyId, Timestamp};
use oncegate_ledger::{Entry, KeyState, LedgerError, ListError, Page, Query};

use super::{
    core::Core,
    entry::{add_note, entry, held_entry, read_failed},
    retention::is_row_expired,
    store::{Kind, Place, Row, Walk},
    watch::COUNTS,
};

/// How many rows and bytes one page may read. A filter that matches little must not keep a thread
/// busy for long.
const MAX_ROWS: usize = 5_000;
const MAX_BYTES: usize = 16 << 20;

/// Where a page ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cursor {
    Held(KeyId),
    Settled(Option<Place>),
}

pub(super) fn list(core: &Core, query: &Query) -> Result<Page, ListError> {
    let mut page = Page::default();
    let after = query.after.as_deref().map(Cursor::from_str).transpose()?;
    let wants = |state| query.state.is_none_or(|wanted| wanted == state);
    let mut start = None;
    match after {
        Some(Cursor::Settled(place)) => start = place,
        Some(Cursor::Held(_)) | None if wants(KeyState::InProgress) => {
            let after = match after {
                Some(Cursor::Held(key)) => Some(key),
                Some(Cursor::Settled(_)) | None => None,
            };
            if let Some(next) = held(core, query, after, &mut page)? {
                page.next = Some(next.to_string());
                return Ok(page);
            }
        }
        Some(Cursor::Held(_)) | None => {}
    }
    if wants(KeyState::Unknown) || wants(KeyState::Completed) {
        page.next = settled(core, query, start, &mut page)?.map(|next| next.to_string());
    }
    Ok(page)
}

/// Adds held keys to the page, by key id. Returns where the next page begins if this one is full.
fn held(
    core: &Core,
    query: &Query,
    after: Option<KeyId>,
    page: &mut Page,
) -> Result<Option<Cursor>, ListError> {
    let mut keys = core.table.held();
    keys.retain(|key| after.is_none_or(|after| *key > after));
    keys.sort_unstable();
    for key in keys {
        if page.entries.len() >= query.limit {
            let last = page.entries.last().map_or(key, |entry| entry.key);
            return Ok(Some(Cursor::Held(last)));
        }
        match held_entry(core, &key) {
            // A key that has ended by now is listed among the settled ones.
            Ok(entry) => {
                let is_meant =
                    |entry: &Entry| entry.state == KeyState::InProgress && is_wanted(entry, query);
                page.entries.extend(entry.filter(is_meant));
            }
            Err(LedgerError::RecordUnreadable { .. }) => page.unreadable.push(key),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(None)
}

/// Adds settled keys to the page. Returns where the next page begins, unless there is none.
fn settled(
    core: &Core,
    query: &Query,
    after: Option<Place>,
    page: &mut Page,
) -> Result<Option<Cursor>, ListError> {
    let time_for_expiry = core.time_for_expiry();
    let (mut rows, mut bytes, mut last) = (0, 0, after);
    let (mut is_over, mut places) = (false, Vec::new());
    let kind = match query.state {
        Some(KeyState::Unknown) => Some(Kind::Unknown),
        Some(KeyState::InProgress | KeyState::Completed) | None => None,
    };
    let first = page.entries.len();
    let is_rising = query.oldest_first;
    // An unknown key can outlive the rows around it.
    let has_unknown = query.state != Some(KeyState::Completed) && core.store.totals().unknown > 0;
    let all = core.store.walk(Walk { after, kind, is_rising }, &mut |row: Row<'_>| {
        if page.entries.len() >= query.limit || rows >= MAX_ROWS || bytes >= MAX_BYTES {
            return ControlFlow::Break(());
        }
        let is_expired = is_row_expired(&core.rules, &row, time_for_expiry);
        if is_expired && !is_rising && !has_unknown {
            // So is every row after it.
            is_over = true;
            return ControlFlow::Break(());
        }
        (rows, last) = (rows + 1, Some(row.place));
        if is_expired {
            return ControlFlow::Continue(());
        }
        let state = match row.kind {
            Kind::Completed => KeyState::Completed,
            Kind::Unknown => KeyState::Unknown,
        };
        if query.state.is_none_or(|wanted| wanted == state) {
            bytes += row.value.len();
            match core.codec().decode(&row.key, &Bytes::copy_from_slice(row.value)) {
                Ok(stored) => {
                    let entry = entry(core, row.key, stored, false);
                    if let Some(entry) = entry.filter(|entry| is_wanted(entry, query)) {
                        page.entries.push(entry);
                        places.push(row.place);
                    }
                }
                Err(_unreadable) => page.unreadable.push(row.key),
            }
        }
        ControlFlow::Continue(())
    });
    let all = all.map_err(|error| read_failed(core, &error))?;
    for (entry, place) in page.entries[first..].iter_mut().zip(places) {
        add_note(core, entry, Some(place))?;
    }
    Ok((!all && !is_over).then_some(Cursor::Settled(last)))
}

/// All keys whose outcome is unknown, the last to expire first.
pub(super) fn unsettled(core: &Core) -> Result<Vec<KeyId>, LedgerError> {
    let (time_for_expiry, mut keys) = (core.time_for_expiry(), Vec::new());
    let unknown = Walk { kind: Some(Kind::Unknown), ..Walk::default() };
    let all = core.store.walk(unknown, &mut |row: Row<'_>| {
        if row.kind == Kind::Unknown && !is_row_expired(&core.rules, &row, time_for_expiry) {
            keys.push(row.key);
        }
        ControlFlow::Continue(())
    });
    all.map_err(|error| read_failed(core, &error))?;
    Ok(keys)
}

fn is_wanted(entry: &Entry, query: &Query) -> bool {
    &*entry.origin.route != COUNTS && query.wants(entry)
}

// === impl Cursor ===

impl std::fmt::Display for Cursor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Held(key) => write!(f, "h{key}"),
            Self::Settled(None) => f.write_str("s"),
            Self::Settled(Some(place)) => {
                write!(f, "s{}-{}", place.expires_at.as_millis(), place.token.get())
            }
        }
    }
}

impl FromStr for Cursor {
    type Err = ListError;

    fn from_str(text: &str) -> Result<Self, ListError> {
        if let Some(key) = text.strip_prefix('h') {
            return key.parse().map(Self::Held).map_err(|_| ListError::Cursor);
        }
        let place = text.strip_prefix('s').ok_or(ListError::Cursor)?;
        if place.is_empty() {
            return Ok(Self::Settled(None));
        }
        let (expires_at, token) = place.split_once('-').ok_or(ListError::Cursor)?;
        let number = |text: &str| text.parse().map_err(|_| ListError::Cursor);
        let expires_at = Timestamp::from_millis(number(expires_at)?);
        let token = FencingToken::new(number(token)?);
        Ok(Self::Settled(Some(Place { expires_at, token })))
    }
}
