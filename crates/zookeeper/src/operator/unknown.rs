//! Lists the unknown keys, which have hints, by their age.

use std::sync::Arc;

use oncegate_core::domain::{KeyId, Timestamp};
use oncegate_ledger::{Entry, KeyState, LedgerError, ListError, Page, Query};

use super::fresh_session;
use crate::{
    core::Core,
    hints::{self, order::Place},
    session::Session,
};

/// Keys that are read at once.
const BATCH: usize = 32;

/// How many keys one page may read, besides those that this gateway has never seen.
const MAX_READS: usize = 2_000;

type Read = (KeyId, Result<Option<Entry>, LedgerError>);

pub(super) async fn list(core: &Arc<Core>, query: Query) -> Result<Page, ListError> {
    let after = query.after.as_deref().map(read_cursor).transpose()?;
    let session = fresh_session(core, &KeyId::from_bytes([0; 32])).await?;
    let mut page = Page::default();
    for batch in core.unknown_since.missing(&hints::keys(core, &session).await?).chunks(BATCH) {
        for (key, entry) in read(core, &session, batch).await {
            match entry {
                Ok(_) => {}
                // Later pages don't name it again.
                Err(LedgerError::RecordUnreadable { .. }) if after.is_some() => {}
                Err(LedgerError::RecordUnreadable { .. }) => page.unreadable.push(key),
                Err(error) => return Err(error.into()),
            }
        }
    }
    let mut places = core.unknown_since.places();
    if !query.oldest_first {
        places.reverse();
    }
    places.retain(|place| {
        after.is_none_or(|after| if query.oldest_first { *place > after } else { *place < after })
    });
    let (limit, mut reads) = (query.limit.max(1), 0);
    for batch in places.chunks(BATCH) {
        let keys: Vec<KeyId> = batch.iter().map(|(_, key)| *key).collect();
        for (place, (key, entry)) in batch.iter().zip(read(core, &session, &keys).await) {
            if page.entries.len() == limit || reads == MAX_READS {
                return Ok(page);
            }
            reads += 1;
            page.next = Some(cursor(*place));
            match entry {
                Ok(Some(entry)) if is_wanted(&query, &entry) => page.entries.push(entry),
                Ok(_) => {}
                Err(LedgerError::RecordUnreadable { .. }) => page.unreadable.push(key),
                Err(error) => return Err(error.into()),
            }
        }
    }
    page.next = None;
    Ok(page)
}

/// Reads keys with the notes about them, and remembers since when they are unknown.
async fn read(core: &Arc<Core>, session: &Session, keys: &[KeyId]) -> Vec<Read> {
    let entries = keys.iter().copied().zip(hints::many::read(core, session, keys).await);
    let learn = |(key, entry): Read| {
        let unknown = entry.as_ref().ok().and_then(Option::as_ref);
        let unknown = unknown.filter(|entry| entry.state == KeyState::Unknown);
        core.unknown_since.learn(key, unknown.map(|entry| entry.since));
        (key, entry)
    };
    entries.map(learn).collect()
}

fn is_wanted(query: &Query, entry: &Entry) -> bool {
    entry.state == KeyState::Unknown && query.wants(entry)
}

fn cursor((since, key): Place) -> String {
    format!("{}-{key}", since.as_millis())
}

fn read_cursor(text: &str) -> Result<Place, ListError> {
    let (since, key) = text.split_once('-').ok_or(ListError::Cursor)?;
    let since = since.parse().map_err(|_| ListError::Cursor)?;
    Ok((Timestamp::from_millis(since), key.parse().map_err(|_| ListError::Cursor)?))
}
