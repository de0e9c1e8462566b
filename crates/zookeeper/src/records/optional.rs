//! The uses of the record store that do nothing in a ledger without one.

use std::time::Duration;

use oncegate_core::domain::KeyId;
use oncegate_ledger::{EndError, Entry, LedgerError, codec::Stored};
use tokio::time::Instant;

use super::Found;
use crate::{
    core::Core,
    session::{Session, client::Op},
};

/// Finds a record that has left ZooKeeper, for an attempt that may have stored it. Repeats failed looks within
/// the ledger's timeout. After that, the attempt's end is in doubt.
pub(crate) async fn find(
    core: &Core,
    session: &Session,
    key: KeyId,
) -> Result<Option<Stored>, EndError> {
    let Some(records) = &core.records else { return Ok(None) };
    let until = Instant::now() + core.settings.timeout;
    match records.look(session, (key, Duration::ZERO), until).await {
        Ok(Found::Completed(record)) => Ok(Some(Stored::Completed(*record))),
        Ok(Found::Absent { .. }) => Ok(None),
        Err(error) => Err(EndError::NotStored { reason: error.to_string() }),
    }
}

/// A key that ZooKeeper doesn't know, for an operator.
pub(crate) async fn entry(
    core: &Core,
    session: &Session,
    key: KeyId,
) -> Result<Option<Entry>, LedgerError> {
    let Some(records) = &core.records else { return Ok(None) };
    let until = Instant::now() + core.settings.timeout;
    Ok(match records.look_again(session, (key, Duration::ZERO), until).await? {
        Found::Completed(record) => Some(Entry::completed(key, &record)),
        Found::Absent { .. } => None,
    })
}

/// The operation that every transaction needs which deletes or replaces a completed record.
pub(crate) async fn departure(core: &Core, session: &Session) -> Result<Option<Op>, LedgerError> {
    let Some(records) = &core.records else { return Ok(None) };
    Ok(Some(records.refresh(session).await?.touch(&core.layout)))
}
