//! Sweeps one key: counts it, or deletes it under its lock.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::AttemptId;
use oncegate_ledger::codec::Stored;

use super::Pass;
use crate::{
    attempt::{
        lock::{Lock, NotQueued, Position},
        stored::Found,
        undo::erase,
    },
    core::Core,
    paths::{self, KeyPaths},
    records::departure,
    session::{Session, request_error::RequestError},
};

/// How long an expired record is kept. After that, no cache and no lagging server shows it anymore.
const GRACE: Duration = Duration::from_mins(5);

pub(super) async fn sweep(
    core: &Arc<Core>,
    session: &Arc<Session>,
    paths: &KeyPaths,
) -> Result<Pass, RequestError> {
    let deleted = Pass { deleted: 1, ..Pass::default() };
    let Some(node) = session.client.get(&paths.record).await? else {
        // A key without a record. The servers refuse the deletion if somebody uses it.
        return match session.client.delete(&paths.node).await {
            Ok(()) => Ok(deleted),
            Err(RequestError::Refused { .. }) => Ok(Pass::default()),
            Err(error) => Err(error),
        };
    };
    let bytes = node.data.len() as u64;
    let Ok(found) = Found::read(&paths.key, node, core) else { return Ok(Pass::default()) };
    if found.is_expired_for(GRACE, core.time()) && expire(core, session, paths).await? {
        if let Stored::Intent { .. } = found.stored {
            core.tidy_hint(paths.key);
        }
        return Ok(deleted);
    }
    let mut seen = Pass { bytes, ..Pass::default() };
    match found.stored {
        Stored::Completed(_) => seen.completed += 1,
        Stored::Intent { intent, .. } => {
            let children = session.client.children(&paths.node).await?.unwrap_or_default();
            let is_held = paths::find_own(&children, intent.attempt_id).is_some();
            *(if is_held { &mut seen.in_progress } else { &mut seen.unknown }) += 1;
        }
    }
    Ok(seen)
}

/// Takes the key's lock, reads the record again, and deletes it if it is still expired.
async fn expire(
    core: &Core,
    session: &Arc<Session>,
    paths: &KeyPaths,
) -> Result<bool, RequestError> {
    let lock = match Lock::enqueue(session, paths, AttemptId::random(), b"sweeper").await {
        Ok(lock) => lock,
        Err(NotQueued::NoKey) => return Ok(false),
        Err(NotQueued::Failed(error)) => return Err(error),
    };
    // The sweeper does not wait for anyone who uses the key.
    let is_lowest = matches!(lock.position(paths).await, Ok(Position::Lowest(_)));
    let version = if is_lowest { still_expired(core, session, paths).await } else { None };
    if let Some(version) = version
        && let Ok(departure) = departure(core, session).await
        && erase(session, paths, &lock, version, departure).await
    {
        return Ok(true);
    }
    lock.leave(core).await;
    Ok(false)
}

/// The version of the record, if it is still expired.
async fn still_expired(core: &Core, session: &Session, paths: &KeyPaths) -> Option<i32> {
    let node = session.client.get(&paths.record).await.ok()??;
    let found = Found::read(&paths.key, node, core).ok()?;
    found.is_expired_for(GRACE, core.time()).then_some(found.version)
}
