//! Reads the state of a key without taking its lock.

use oncegate_core::domain::KeyId;
use oncegate_ledger::{Entry, LedgerError, lifecycle::state::State};
use tokio::time::Instant;

use super::{
    attempt::stored::Found,
    core::Core,
    records,
    session::{Session, client::Snapshot, request_error::RequestError},
    throttled::unthrottled,
};

/// Reads a key; `None` if it is absent.
pub(super) async fn read_entry(
    core: &Core,
    session: &Session,
    key: KeyId,
) -> Result<Option<Entry>, LedgerError> {
    let Some((children, found)) = read(core, session, key).await? else {
        return records::entry(core, session, key).await;
    };
    Ok(entry_of(key, found, &children))
}

/// `None` if the key is absent. See [`Found::into_state`] for the `children`.
pub(super) fn entry_of(key: KeyId, found: Found, children: &[String]) -> Option<Entry> {
    let (expires_at, since) = (found.expires_at(), Some(found.written_at));
    match found.into_state(children) {
        State::Absent => None,
        State::InProgress(intent) => Some(Entry::in_progress(key, intent)),
        State::Completed(record) => Some(Entry::completed(key, &record)),
        State::Unknown(unknown) => {
            Some(Entry { expires_at, ..Entry::unknown(key, unknown.intent, since) })
        }
    }
}

/// Reads a key's nodes and its record at one moment. `None` without a record.
pub(super) async fn read(
    core: &Core,
    session: &Session,
    key: KeyId,
) -> Result<Option<(Vec<String>, Found)>, LedgerError> {
    let paths = core.layout.key(&key);
    let until = Instant::now() + core.settings.timeout;
    while Instant::now() < until {
        let snapshot =
            unthrottled(|| session.client.read_snapshot(&paths.record, &paths.node)).await;
        let snapshot = snapshot.map_err(|error| unavailable(&error))?;
        let Some(Snapshot { children, record }) = snapshot else { continue };
        let Some(node) = record else { return Ok(None) };
        return Ok(Some((children.unwrap_or_default(), Found::read(&key, node, core)?)));
    }
    Err(core.unavailable())
}

pub(super) fn unavailable(error: &RequestError) -> LedgerError {
    LedgerError::Unavailable { reason: error.explained(), source: None }
}
