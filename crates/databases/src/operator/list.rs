//! Lists keys in pages: first the intents, and then the records that expire last.

use std::sync::Arc;

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as BASE64};
use bytes::Bytes;
use oncegate_core::domain::KeyId;
use oncegate_ledger::{Entry, KeyState, LedgerError, ListError, Page, Query, codec::decode_note};

use super::ranked::{Placed, Ranked};
use crate::{
    core::Core,
    keys::{
        look,
        page::{any_view, next},
    },
    session::lane::View,
    store::{
        MAX_PAGE, Range, Row, Scan,
        connection::Pages,
        rows::{self, KEYS},
        value::Value,
    },
    trouble::Trouble,
};

/// How many rows one page may read. Rows that the query leaves out count, too.
const MAX_READS: usize = 2_000;

/// Two are enough to see that the start of an id is ambiguous.
const MAX_MATCHES: usize = 8;

pub(crate) async fn list(core: Arc<Core>, query: Query) -> Result<Page, ListError> {
    let after =
        query.after.as_deref().map(|after| place(after).ok_or(ListError::Cursor)).transpose()?;
    let view = any_view(&core).await?;
    let (mut page, mut reads) = (Page::default(), 0);
    'ranges: for mut range in ranges(&core, &query, after.as_ref()) {
        while let Some(rows) = range.next(&core, &view, rows_left(&query, &page, reads)).await? {
            for Placed { rank, name, row } in rows {
                if let Some(key) = rows::key_of(&name) {
                    match entry(&core, key, &row).await {
                        Ok(Some(entry)) if is_wanted(&query, &entry) => page.entries.push(entry),
                        Ok(_) => {}
                        Err(LedgerError::RecordUnreadable { .. }) => page.unreadable.push(key),
                        Err(error) => return Err(error.into()),
                    }
                }
                reads += 1;
                if page.entries.len() >= query.limit.max(1) || reads >= MAX_READS {
                    page.next = Some(BASE64.encode([&rank.to_be_bytes()[..], &name].concat()));
                    break 'ranges;
                }
            }
        }
    }
    add_notes(&core, &view, &mut page.entries).await.map_err(LedgerError::from)?;
    Ok(page)
}

/// About how many more rows a page will read. A query that has left out many rows will leave out more.
fn rows_left(query: &Query, page: &Page, reads: usize) -> usize {
    let left_out = reads - page.entries.len();
    query.limit.saturating_sub(page.entries.len()).max(left_out).min(MAX_READS - reads)
}

/// Reads all keys by their names, as an export does. A key keeps that place when its state changes,
/// and the store needs no second index.
pub(crate) async fn scan(core: Arc<Core>, query: Query) -> Result<Page, ListError> {
    let mut pages = Pages::new(rows::all(KEYS));
    if let Some(after) = &query.after {
        pages.skip_through(0, &rows::key_name(&after.parse().map_err(|_| ListError::Cursor)?));
    }
    let view = any_view(&core).await?;
    let (mut page, mut reads) = (Page::default(), 0);
    while let Some(rows) = next(&core, &view, &mut pages).await? {
        for (name, row) in &rows {
            add_entry(&core, &mut page, name, row).await?;
        }
        reads += rows.len();
        let last = rows.iter().rev().find_map(|(name, _)| rows::key_of(name));
        if let Some(last) = last.filter(|_| reads >= query.limit) {
            page.next = Some(last.to_string());
            break;
        }
    }
    Ok(page)
}

/// Adds a row to the page of a search, if it is a key that exists.
pub(crate) async fn add_entry(
    core: &Arc<Core>,
    page: &mut Page,
    name: &Bytes,
    row: &Row,
) -> Result<(), LedgerError> {
    let Some(key) = rows::key_of(name) else { return Ok(()) };
    match entry(core, key, row).await {
        Ok(entry) => page.entries.extend(entry),
        Err(LedgerError::RecordUnreadable { .. }) => page.unreadable.push(key),
        Err(error) => return Err(error),
    }
    Ok(())
}

pub(crate) async fn show(core: Arc<Core>, key: KeyId) -> Result<Option<Entry>, LedgerError> {
    let mut entry = look::find(&core, key).await?.into_entry(key, &core);
    add_notes(&core, &*any_view(&core).await?, entry.as_mut_slice()).await?;
    Ok(entry)
}

pub(crate) async fn between(
    core: Arc<Core>,
    first: KeyId,
    last: KeyId,
) -> Result<Vec<KeyId>, LedgerError> {
    let to = rows::name(KEYS, &[&last.as_bytes()[..], &[0]].concat());
    let range = Range::Names { from: rows::key_name(&first), to };
    let view = any_view(&core).await?;
    let scan = Scan { range, limit: MAX_MATCHES, with_values: false };
    let found = core.side(&view).await?.scan(&scan).await.map_err(Trouble::from)?;
    Ok(found.iter().filter_map(|(name, _)| rows::key_of(name)).collect())
}

/// The rank and the name in a cursor.
fn place(cursor: &str) -> Option<(i64, Bytes)> {
    let bytes = BASE64.decode(cursor).ok()?;
    let (rank, name) = bytes.split_first_chunk()?;
    let rank = i64::from_be_bytes(*rank);
    (rank != 0 && (1..255).contains(&name.len())).then(|| (rank, Bytes::copy_from_slice(name)))
}

/// What is left to read after a cursor, in order.
fn ranges(core: &Core, query: &Query, after: Option<&(i64, Bytes)>) -> Vec<Ranked> {
    let expired = rows::expiry_rank(core.time.last_expiry());
    let mut ranges = Vec::new();
    if query.state != Some(KeyState::Completed) {
        ranges.push((true, Ranked::new(core, rows::intents(query.oldest_first))));
    }
    if query.state.is_none_or(|state| state == KeyState::Completed) {
        ranges
            .push((false, Ranked::new(core, rows::ranks(expired, i64::MAX, !query.oldest_first))));
    }
    if let Some((rank, name)) = after {
        ranges.retain(|(has_intents, _)| *rank < 0 || !has_intents);
        for (_, pages) in ranges.iter_mut().filter(|(has_intents, _)| *has_intents == (*rank < 0)) {
            pages.skip_through(*rank, name);
        }
    }
    ranges.into_iter().map(|(_, pages)| pages).collect()
}

async fn entry(core: &Arc<Core>, key: KeyId, row: &Row) -> Result<Option<Entry>, LedgerError> {
    let value = Value::decode(&core.settings, &key, row)?;
    let value = value.arrived(&core.settings, &key, row, &core.time);
    Ok(match value.holder {
        Some(holder) if !core.is_live(holder) => look::find(core, key).await?.into_entry(key, core),
        holder => value.into_entry(key, holder.is_some(), &core.time),
    })
}

fn is_wanted(query: &Query, entry: &Entry) -> bool {
    query.state.is_none_or(|state| state == entry.state) && query.wants(entry)
}

async fn add_notes(core: &Core, view: &View, entries: &mut [Entry]) -> Result<(), Trouble> {
    let mut unknown: Vec<_> =
        entries.iter_mut().filter(|it| it.state == KeyState::Unknown).collect();
    for page in unknown.chunks_mut(MAX_PAGE) {
        let names: Vec<_> = page.iter().map(|entry| rows::note_name(&entry.key)).collect();
        let notes = core.side(view).await?.read(&names).await?;
        for (entry, note) in page.iter_mut().zip(notes) {
            entry.probed = note.and_then(|note| decode_note(&note.value, entry.token));
        }
    }
    Ok(())
}
