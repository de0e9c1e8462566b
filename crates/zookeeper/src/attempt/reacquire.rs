//! Takes the lock of a running call again after its lease has lapsed.

use std::{sync::Arc, time::Duration};

use oncegate_core::{
    domain::{AttemptId, Intent, KeyId},
    telemetry::ensemble::Operation,
};
use oncegate_ledger::codec::Stored;
use tokio::time::Instant;
use zookeeper_client::MultiWriteResult;

use super::lock::{Lock, NotLowest, NotQueued};
use crate::{
    core::Core,
    paths::KeyPaths,
    pause::Pauses,
    session::{
        Session,
        client::Op,
        request_error::{RequestError, ServerError},
    },
};

/// The lock, and the intent that now names it.
pub(super) struct Reacquired {
    pub(super) lock: Lock,
    pub(super) intent: Intent,
    /// The version of the record's data.
    pub(super) version: i32,
}

/// An attempt whose lock is lost.
struct Claim<'a> {
    intent: &'a Intent,
    /// The ids of all locks that this attempt has had. The record can name any of them, because a try whose
    /// reply was lost may have written the id of its lock into the intent.
    ours: Vec<AttemptId>,
    former: Option<Lock>,
}

/// Why one try failed.
enum Failed {
    /// The record is not the attempt's intent anymore.
    KeyLost,
    Retry,
}

/// The first and the longest pause between two tries.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// How long one wait for a session takes before the next begins.
const SESSION_WAIT: Duration = Duration::from_mins(1);

/// Tries until the lock is ours. `None` once the record is no longer this attempt's intent.
///
/// Keeps the `former` lock until the new node is in the queue. Until then the gateway delays closing the
/// former session, so that no later request gets the key first.
pub(super) async fn reacquire(
    core: &Core,
    key: &KeyId,
    paths: &KeyPaths,
    intent: &Intent,
    former: Lock,
) -> Option<Reacquired> {
    let mut claim = Claim { intent, ours: vec![intent.attempt_id], former: Some(former) };
    let mut pauses = Pauses::new(FIRST_PAUSE, MAX_PAUSE).short_after(&core.closing);
    loop {
        let until = Instant::now() + SESSION_WAIT;
        let Some(session) = core.sessions.usable_until(key, until).await else { continue };
        match try_once(core, &session, paths, &mut claim).await {
            Ok(reacquired) => return Some(reacquired),
            Err(Failed::KeyLost) => return None,
            Err(Failed::Retry) => pauses.wait().await,
        }
    }
}

async fn try_once(
    core: &Core,
    session: &Arc<Session>,
    paths: &KeyPaths,
    claim: &mut Claim<'_>,
) -> Result<Reacquired, Failed> {
    let mut lock = match Lock::enqueue(session, paths, AttemptId::random(), b"settle").await {
        Ok(lock) => lock,
        Err(NotQueued::NoKey) => return Err(Failed::KeyLost),
        Err(NotQueued::Failed(_)) => return Err(Failed::Retry),
    };
    claim.ours.push(lock.guard.attempt());
    // If the former session has survived, its lock still exists, and the new node would wait behind it.
    if let Some(former) = claim.former.take().filter(|former| !former.guard.is_lost()) {
        former.leave(core).await;
    }
    let lowest = lock.wait_until_lowest(paths, |name| lock.wait_for_change(paths, name)).await;
    let written = match lowest {
        Ok(_children) => write(core, session, paths, &lock, claim).await,
        Err(NotLowest::Refused(_) | NotLowest::Vanished | NotLowest::SessionLost) => {
            Err(Failed::Retry)
        }
    };
    match written {
        Ok((intent, version)) => {
            lock.count(&intent.origin.route);
            lock.guard.renew();
            Ok(Reacquired { lock, intent, version })
        }
        Err(failed) => {
            lock.leave(core).await;
            Err(failed)
        }
    }
}

/// Writes the new lock's name into the intent. Call it only once `lock` is the lowest node in the queue. The
/// attempt keeps its number and its token.
async fn write(
    core: &Core,
    session: &Session,
    paths: &KeyPaths,
    lock: &Lock,
    Claim { intent, ours, .. }: &Claim<'_>,
) -> Result<(Intent, i32), Failed> {
    let mut renamed = Intent { attempt_id: lock.guard.attempt(), ..(*intent).clone() };
    let mut pauses = Pauses::new(FIRST_PAUSE, MAX_PAUSE).short_after(&core.closing);
    while !session.lost.is_cancelled() {
        let node = match session.client.get(&paths.record).await {
            Ok(Some(node)) => node,
            Ok(None) => return Err(Failed::KeyLost),
            Err(_) => {
                pauses.wait_unless(&session.lost).await;
                continue;
            }
        };
        let version = node.stat.version;
        match core.codec.decode(&paths.key, &node.data.into()) {
            Ok(Stored::Intent { intent, ended_at: None }) if ours.contains(&intent.attempt_id) => {
                // While the lock was free, the probe may have noted here that the API has an operation for
                // the key. That must not be overwritten.
                renamed.annex = intent.annex;
                if intent.attempt_id == renamed.attempt_id {
                    return Ok((renamed, version));
                }
            }
            Ok(_) | Err(_) => return Err(Failed::KeyLost),
        }
        let data = core.codec.encode_intent(&paths.key, &renamed, None);
        let ops = vec![
            Op::Check { path: lock.path.clone() },
            Op::SetData { path: paths.record.clone(), data, version },
        ];
        match session.transact(Operation::MultiTakeover, ops).await {
            Ok(results) => {
                if let Some(MultiWriteResult::SetData { stat }) = results.get(1) {
                    return Ok((renamed, stat.version));
                }
            }
            // Our lock is gone. The refusal of a whole transaction also has this index, but another error.
            Err(RequestError::Refused { index: 0, error: ServerError::NoNode }) => {
                return Err(Failed::Retry);
            }
            Err(RequestError::InDoubt(_)) => {
                session.barrier().await;
            }
            Err(RequestError::Refused { .. } | RequestError::NotSent(_)) => {
                pauses.wait_unless(&session.lost).await;
            }
        }
    }
    Err(Failed::Retry)
}
