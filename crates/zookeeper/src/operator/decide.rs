//! Decides about keys whose outcome is unknown, under their locks.

use std::{sync::Arc, time::Duration};

use oncegate_core::{
    domain::{AttemptId, FencingToken, Intent, KeyId, Record, StoredResponse, Timestamp},
    telemetry::ensemble::Operation,
};
use oncegate_ledger::{
    DecideError, KeyState, LedgerError,
    codec::Stored,
    lifecycle::{
        decide::{decidable, ensure_releasable, ensure_unseen, sighted},
        expiry,
        late::Term,
    },
};
use tokio::time::{Instant, sleep, timeout_at};
use zookeeper_client::MultiWriteResult;

use super::fresh_session;
use crate::{
    attempt::{
        lock::{Lock, NotLowest, NotQueued},
        renew,
        stored::Found,
    },
    core::Core,
    entry::{read, read_entry, unavailable},
    hints,
    paths::{self, KeyPaths},
    records,
    session::{
        Session,
        client::Op,
        request_error::{RequestError, ServerError},
    },
};

/// What to decide, and about which attempt.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Decision {
    /// Any decision that keeps the key.
    Resolve(FencingToken),
    /// Notes that the API has shown an operation. It waits as long as a release.
    Sighting(FencingToken),
    Release(FencingToken),
    /// With the route's `release_after`.
    ReleaseUnseen(FencingToken, Duration),
}

/// An unknown key, and its lock.
pub(super) struct LockedKey {
    paths: KeyPaths,
    lock: Lock,
    unknown: Unknown,
}

/// An intent that nobody holds.
struct Unknown {
    intent: Intent,
    /// The version of the record's data.
    version: i32,
    /// Set if its holder stored that the outcome is unknown.
    ended_at: Option<Timestamp>,
}

// === impl Decision ===

impl Decision {
    /// The attempt that was looked at.
    fn attempt(self) -> FencingToken {
        match self {
            Self::Resolve(attempt)
            | Self::Sighting(attempt)
            | Self::Release(attempt)
            | Self::ReleaseUnseen(attempt, _) => attempt,
        }
    }

    const fn frees_key(self) -> bool {
        matches!(self, Self::Release(_) | Self::ReleaseUnseen(..))
    }
}

/// Takes the lock of an unknown key.
pub(super) async fn lock(
    core: &Arc<Core>,
    key: KeyId,
    decision: Decision,
) -> Result<LockedKey, DecideError> {
    let paths = core.layout.key(&key);
    let vanished = wait_for_lease(core, key, decision).await?;
    let session = fresh_session(core, &key).await?;
    let error = match take_lock(core, &session, &paths).await {
        Ok((lock, children)) => match find_unknown(core, &session, &paths, &children, decision)
            .await
        {
            Ok(unknown)
                if unknown.ended_at.is_some() || vanished == Some(unknown.intent.attempt_id) =>
            {
                return Ok(LockedKey { paths, lock, unknown });
            }
            found => {
                lock.leave(core).await;
                // Another attempt has begun, and its holder vanished, too.
                found.err().unwrap_or(DecideError::InProgress)
            }
        },
        Err(error) => error,
    };
    Err(if matches!(error, DecideError::InProgress) {
        in_progress(core, &session, key, decision).await
    } else if matches!(error, DecideError::Absent) {
        without_record(core, &session, key, decision).await
    } else {
        error
    })
}

/// Waits for the lock of a key, unless an attempt holds it. Also returns the children of its node.
pub(super) async fn take_lock(
    core: &Core,
    session: &Arc<Session>,
    paths: &KeyPaths,
) -> Result<(Lock, Vec<String>), DecideError> {
    let until = Instant::now() + core.settings.timeout;
    let lock = match Lock::enqueue(session, paths, AttemptId::random(), b"operator").await {
        Ok(lock) => lock,
        Err(NotQueued::NoKey) => return Err(DecideError::Absent),
        Err(NotQueued::Failed(error)) => return Err(unavailable(&error).into()),
    };
    let lowest = lock.wait_until_lowest(paths, |name| wait_unless_held(core, &lock, paths, name));
    let error = match timeout_at(until, lowest).await {
        Ok(Ok(children)) => return Ok((lock, children)),
        Ok(Err(NotLowest::GivenUp(error))) => error,
        Ok(Err(NotLowest::Refused(error))) => unavailable(&error).into(),
        Ok(Err(NotLowest::Vanished | NotLowest::SessionLost)) => core.unavailable().into(),
        Err(_elapsed) => kept_waiting(core, session, paths.key).await,
    };
    lock.leave(core).await;
    Err(error)
}

/// If the holder of an unknown key vanished, its gateway may not know yet. Waits until no lease can
/// cover its attempt anymore, and returns that.
///
/// Others can have the lock meanwhile. So the gateway can come back and store the answer.
async fn wait_for_lease(
    core: &Arc<Core>,
    key: KeyId,
    decision: Decision,
) -> Result<Option<AttemptId>, DecideError> {
    let session = fresh_session(core, &key).await?;
    let Some((children, found)) = read(core, &session, key).await? else {
        return Err(without_record(core, &session, key, decision).await);
    };
    let unknown = unknown(core, &children, found, decision)?;
    if unknown.ended_at.is_some() {
        return Ok(None);
    }
    let was_found = decision.frees_key() && has_finding(core, key).await?;
    sleep(session.terms.timeout + session.terms.tick + session.terms.proof()).await;
    // The release was decided without this finding.
    if decision.frees_key() && !was_found && has_finding(core, key).await? {
        return Err(DecideError::KeyChanged { now: unknown.intent.token });
    }
    Ok(Some(unknown.intent.attempt_id))
}

/// Whether the probe's note says that the API has shown an operation for the key.
async fn has_finding(core: &Arc<Core>, key: KeyId) -> Result<bool, DecideError> {
    let session = fresh_session(core, &key).await?;
    let entry = hints::read(core, &session, key).await?;
    Ok(entry.and_then(|entry| entry.probed?.finding()).is_some())
}

/// ZooKeeper has no record of the key, but its answer may have left for the record store.
async fn without_record(
    core: &Core,
    session: &Session,
    key: KeyId,
    decision: Decision,
) -> DecideError {
    match records::entry(core, session, key).await {
        Ok(Some(moved)) => DecideError::unless_same(Some(decision.attempt()), moved.token)
            .err()
            .unwrap_or(DecideError::Completed),
        Ok(None) => DecideError::Absent,
        Err(error) => error.into(),
    }
}

/// The key is held, perhaps by another attempt than the one to decide about.
async fn in_progress(
    core: &Core,
    session: &Session,
    key: KeyId,
    decision: Decision,
) -> DecideError {
    let now = read_entry(core, session, key).await.ok().flatten().map(|entry| entry.token);
    let changed = now.and_then(|now| DecideError::unless_same(Some(decision.attempt()), now).err());
    changed.unwrap_or(DecideError::InProgress)
}

/// An operator does not wait for the holder of a key: its upstream may take long.
async fn wait_unless_held(
    core: &Core,
    lock: &Lock,
    paths: &KeyPaths,
    name: String,
) -> Result<(), DecideError> {
    if is_holder(core, lock.session(), paths, &name).await {
        return Err(DecideError::InProgress);
    }
    lock.wait_for_change(paths, name).await.map_err(|never| match never {})
}

/// Returns why the lock did not become free in time: an attempt began meanwhile, or somebody else
/// in the queue does not finish.
async fn kept_waiting(core: &Core, session: &Session, key: KeyId) -> DecideError {
    match read_entry(core, session, key).await {
        Ok(Some(entry)) if entry.state == KeyState::InProgress => DecideError::InProgress,
        Ok(_) => {
            let reason = "another gateway does not release the key's lock".to_owned();
            LedgerError::Unavailable { reason, source: None }.into()
        }
        Err(error) => error.into(),
    }
}

/// Only for the lowest in the queue: nobody else can change the record anymore. Reads it after the
/// `children`.
async fn find_unknown(
    core: &Core,
    session: &Session,
    paths: &KeyPaths,
    children: &[String],
    decision: Decision,
) -> Result<Unknown, DecideError> {
    let node = session.client.get(&paths.record).await.map_err(|error| unavailable(&error))?;
    let found = Found::read(&paths.key, node.ok_or(DecideError::Absent)?, core)?;
    unknown(core, children, found, decision)
}

/// Fails unless this key is unknown, and can be decided about.
fn unknown(
    core: &Core,
    children: &[String],
    found: Found,
    decision: Decision,
) -> Result<Unknown, DecideError> {
    let (version, age) = (found.version, found.min_age(core.time()));
    let unknown = decidable(found.into_state(children), Some(decision.attempt()))?;
    match decision {
        Decision::Resolve(_) => {}
        Decision::Sighting(_) | Decision::Release(_) => ensure_releasable(&unknown, age)?,
        Decision::ReleaseUnseen(_, after) => ensure_unseen(&unknown, age, after)?,
    }
    Ok(Unknown { intent: unknown.intent, version, ended_at: unknown.ended_at })
}

/// Whether this node is the lock of the attempt whose intent is stored.
async fn is_holder(core: &Core, session: &Session, paths: &KeyPaths, name: &str) -> bool {
    let Ok(Some(node)) = session.client.get(&paths.record).await else { return false };
    match core.codec.decode(&paths.key, &node.data.into()) {
        Ok(Stored::Intent { intent, .. }) => {
            paths::find_own(&[name.to_owned()], intent.attempt_id).is_some()
        }
        Ok(Stored::Completed(_)) | Err(_) => false,
    }
}

pub(super) async fn resolve(
    core: &Arc<Core>,
    locked: LockedKey,
    answer: StoredResponse,
) -> Result<Arc<Record>, DecideError> {
    let Unknown { intent, version, .. } = &locked.unknown;
    let mut record = intent.clone().complete(answer, core.time().retention_start());
    let data = core.codec.encode_record(&locked.paths.key, &record);
    let change = Op::SetData { path: locked.paths.record.clone(), data, version: *version };
    let stored = store(core, locked.lock, Operation::MultiCommit, change).await;
    renew::if_late(core, locked.paths.key, record.token, Term::of_record(&record), Duration::ZERO);
    for result in stored? {
        if let MultiWriteResult::SetData { stat } = result {
            expiry::restamp(&mut record, core.time().at(stat.mtime));
        }
    }
    Ok(Arc::new(record))
}

/// Writes the token into the intent, because this write changes the stamp that it was taken from.
pub(super) async fn store_sighting(core: &Core, locked: LockedKey) -> Result<(), DecideError> {
    let LockedKey { paths, lock, unknown: Unknown { intent, version, ended_at } } = locked;
    let data = core.codec.encode_intent(&paths.key, &sighted(intent), ended_at);
    let change = Op::SetData { path: paths.record, data, version };
    store(core, lock, Operation::MultiCommit, change).await.map(drop)
}

pub(super) async fn release(core: &Core, locked: LockedKey) -> Result<(), DecideError> {
    let path = locked.paths.record.clone();
    let change = Op::Delete { path, version: Some(locked.unknown.version) };
    store(core, locked.lock, Operation::MultiRelease, change).await.map(drop)
}

/// Stores the decision in the transaction that deletes the lock. Leaves an empty key node to the
/// sweeper.
pub(super) async fn store(
    core: &Core,
    lock: Lock,
    operation: Operation,
    change: Op,
) -> Result<Vec<MultiWriteResult>, DecideError> {
    let ops = vec![Op::Delete { path: lock.path.clone(), version: None }, change];
    lock.guard.set_lock(false);
    let mut in_doubt = None;
    loop {
        match (lock.session().transact(operation, ops.clone()).await, in_doubt.take()) {
            (Ok(results), _) => return Ok(results),
            // While the session lives, nobody else deletes this lock. So an earlier try was applied.
            (Err(RequestError::Refused { index: 0, error: ServerError::NoNode }), Some(_))
                if lock.guard.is_leased() =>
            {
                return Ok(Vec::new());
            }
            (Err(RequestError::InDoubt(error)), _) if lock.session().barrier().await => {
                in_doubt = Some(error);
            }
            (Err(RequestError::InDoubt(error)), _) | (Err(_), Some(error)) => {
                lock.leave(core).await;
                return Err(DecideError::NotStored { reason: error.to_string() });
            }
            (Err(error), None) => {
                lock.leave(core).await;
                return Err(unavailable(&error).into());
            }
        }
    }
}
