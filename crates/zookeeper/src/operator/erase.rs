//! Erases a response: first in the record store, where it may be copied at any time, then in ZooKeeper.
//! Without a record store, it can also release one.

use std::time::Duration;

use oncegate_core::{
    domain::{FencingToken, KeyId, Record, StoredBody},
    telemetry::ensemble::Operation,
};
use oncegate_ledger::{
    DecideError, Entry, EraseError,
    lifecycle::{
        decide::{ensure_repeatable, erasable},
        state::State,
    },
};
use tokio::time::Instant;

use super::{
    decide::{store, take_lock},
    fresh_session,
};
use crate::{
    attempt::stored::Found,
    core::Core,
    entry::unavailable,
    erasures,
    paths::KeyPaths,
    record_store::Copied,
    records::{
        self,
        moved::{MovedError, MovedNode},
    },
    session::{Session, client::Op},
};

pub(super) async fn erase(core: &Core, key: KeyId) -> Result<Entry, EraseError> {
    let (session, paths) = (fresh_session(core, &key).await?, core.layout.key(&key));
    ensure_no_other_store(core, &session).await?;
    let erased = match take_lock(core, &session, &paths).await {
        Err(DecideError::Absent) => erase_moved(core, &session, key).await?,
        Err(DecideError::InProgress) => return Err(EraseError::NotCompleted),
        Err(error) => return Err(error.into()),
        Ok((lock, children)) => match prepare(core, &session, &paths, &children).await {
            Ok((erased, Some(change))) => {
                match store(core, lock, Operation::MultiCommit, change).await {
                    Ok(_) => erased,
                    Err(_) if has_left(core, &session, &paths).await => {
                        erase_moved(core, &session, key).await?
                    }
                    Err(error) => return Err(error.into()),
                }
            }
            prepared => {
                lock.leave(core).await;
                prepared?.0
            }
        },
    };
    let announced = erasures::announce(core, &session).await;
    announced.map_err(|error| EraseError::NotAnnounced(error.explained()))?;
    // The first gateway with a store may have started meanwhile.
    ensure_no_other_store(core, &session).await?;
    Ok(Entry::completed(key, &erased))
}

pub(super) async fn release_completed(
    core: &Core,
    key: KeyId,
    attempt: FencingToken,
    is_event: bool,
) -> Result<(), EraseError> {
    const WITH_STORE: EraseError = EraseError::Unsupported(
        "the ledger has a record store, whose copy of a response is never deleted early and would be \
         replayed; the client needs a new key, or a new order if that is the key",
    );
    let (session, paths) = (fresh_session(core, &key).await?, core.layout.key(&key));
    match ensure_no_other_store(core, &session).await {
        Ok(()) if core.records.is_none() => {}
        Ok(()) | Err(EraseError::Unsupported(_)) => return Err(WITH_STORE),
        Err(error) => return Err(error),
    }
    let released = match take_lock(core, &session, &paths).await {
        Err(DecideError::InProgress) => Err(EraseError::NotCompleted),
        Err(error) => Err(error.into()),
        Ok((lock, children)) => {
            let deletion = async {
                let node =
                    session.client.get(&paths.record).await.map_err(|it| unavailable(&it))?;
                let found = Found::read(&key, node.ok_or(DecideError::Absent)?, core)?;
                let version = Some(found.version);
                ensure_repeatable(found.into_state(&children), attempt, is_event)?;
                Ok(Op::Delete { path: paths.record.clone(), version })
            };
            match deletion.await {
                Ok(change) => store(core, lock, Operation::MultiRelease, change)
                    .await
                    .map(drop)
                    .map_err(Into::into),
                Err(error) => {
                    lock.leave(core).await;
                    Err(error)
                }
            }
        }
    };
    if EraseError::may_be_gone(&released) {
        let announced = erasures::announce(core, &session).await;
        announced.map_err(|error| EraseError::NotAnnounced(error.explained()))?;
    }
    released
}

/// Fails if other gateways copy responses to a record store that this one doesn't know.
async fn ensure_no_other_store(core: &Core, session: &Session) -> Result<(), EraseError> {
    if core.records.is_some() {
        return Ok(());
    }
    match MovedNode::read(&session.client, &core.layout).await {
        Ok(node) if node.moved.store.is_some() => Err(EraseError::Unsupported(
            "the ledger has a record store, which this gateway lacks; erase the response through a \
             gateway with `ledger.records`",
        )),
        Ok(_) | Err(MovedError::Missing) => Ok(()),
        Err(error @ (MovedError::Unreadable(_) | MovedError::Request(_))) => {
            Err(DecideError::NotStored { reason: error.to_string() }.into())
        }
    }
}

/// Erases the response in the record store. Returns the tombstone, and what stores it in ZooKeeper.
async fn prepare(
    core: &Core,
    session: &Session,
    paths: &KeyPaths,
    children: &[String],
) -> Result<(Record, Option<Op>), EraseError> {
    let node = session.client.get(&paths.record).await.map_err(|error| unavailable(&error))?;
    let Some(node) = node else { return Ok((erase_moved(core, session, paths.key).await?, None)) };
    let found = Found::read(&paths.key, node, core)?;
    let version = found.version;
    let erased = erase_copy(core, paths.key, found.into_state(children)).await?;
    let data = core.codec.encode_record(&paths.key, &erased);
    Ok((erased, Some(Op::SetData { path: paths.record.clone(), data, version })))
}

/// Whether the record has gone to the record store. The mover takes no lock, so that can happen at any time.
async fn has_left(core: &Core, session: &Session, paths: &KeyPaths) -> bool {
    core.records.is_some() && matches!(session.client.get(&paths.record).await, Ok(None))
}

/// For a key that has no record in ZooKeeper.
async fn erase_moved(core: &Core, session: &Session, key: KeyId) -> Result<Record, EraseError> {
    let records = core.records.as_ref().ok_or(DecideError::Absent)?;
    let until = Instant::now() + core.settings.timeout;
    match records.look_again(session, (key, Duration::ZERO), until).await? {
        records::Found::Completed(record) => erase_copy(core, key, State::Completed(*record)).await,
        records::Found::Absent { .. } => Err(DecideError::Absent.into()),
    }
}

/// Returns the tombstone of a key, once the record store has it.
async fn erase_copy(core: &Core, key: KeyId, state: State) -> Result<Record, EraseError> {
    let mut bodies = Vec::new();
    if let State::Completed(record) = &state {
        // A body whose write was late is in the store, although the record doesn't name it.
        bodies.push(record.attempt_id);
        if let StoredBody::Apart(place) = record.response.body {
            bodies.push(place.id);
        }
    }
    let erased = erasable(state)?;
    let Some(records) = &core.records else { return Ok(erased) };
    let value = records.codec.encode_record(&key, &erased);
    let tombstone = Copied { key, expires_at: erased.expires_at, value };
    match records.store.erase(&tombstone, &bodies).await {
        Ok(true) => Ok(erased),
        Ok(false) => Err(EraseError::Unsupported(
            "the record store lacks the function oncegate.erase, or the right to call it; let the \
             owner of the database run what `oncegate records schema --erase` prints",
        )),
        Err(error) => Err(DecideError::NotStored { reason: error.to_string() }.into()),
    }
}
