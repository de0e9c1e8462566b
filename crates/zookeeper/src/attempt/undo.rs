//! Frees the key of an attempt that sent nothing to the upstream, after its session was lost.

use std::{convert::Infallible, sync::Arc, time::Duration};

use oncegate_core::{
    domain::{AttemptId, KeyId},
    telemetry::ensemble::Operation,
};
use oncegate_ledger::{codec::Stored, lifecycle::end::may_free};
use tokio::time::{Instant, sleep};

use super::lock::{Lock, NotLowest};
use crate::{
    core::Core,
    paths::KeyPaths,
    pause::Pauses,
    session::{
        AttemptGuard, Session,
        client::Op,
        request_error::{RequestError, ServerError},
    },
};

/// How often to check whether the former session has ended.
const SESSION_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The interval of that check after our node has become the lowest. The former session's lock is gone then,
/// which usually means that the session has ended. It is short, because retries wait behind our node.
const LAST_SESSION_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The first and the longest pause after a failure. A try can take a dozen requests.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// The longest pause while our node has the lock, and so keeps retries waiting.
const MAX_PAUSE_WITH_LOCK: Duration = Duration::from_secs(5);

/// The first pause after a refusal that lasts until somebody changes the configuration.
const FIRST_PAUSE_REFUSED: Duration = Duration::from_secs(1);

/// How long one wait for a session takes before the next begins.
const SESSION_WAIT: Duration = Duration::from_mins(1);

/// The attempt to undo.
struct Undone {
    attempt: AttemptId,
    /// The path of the heartbeat node of the attempt's session, if that session is lost. The node is
    /// ephemeral, so its absence shows that the session has ended.
    former: Option<String>,
    /// The gateway delays closing the former session, and so deleting the lock, while an attempt is left in
    /// it. So this guard is kept until the new node is in the queue.
    guard: Option<AttemptGuard>,
}

/// How one try ended.
enum Tried {
    Done,
    /// There is no intent, but the former session may still write it.
    TooEarly,
    Again,
    /// The servers refuse a request for good. An operator can change that, so another try follows.
    Refused,
}

/// Tries in the background until the key is free, or the ledger closes.
pub(crate) fn start(core: &Arc<Core>, key: KeyId, guard: AttemptGuard) {
    let (attempt, former) = (guard.attempt(), guard.session().heartbeat_path.clone());
    let former = guard.session().lost.is_cancelled().then_some(former);
    let (task, outcome) = (Arc::clone(core), core.outcomes.token());
    core.spawn_end(async move {
        let _outcome = outcome;
        tokio::select! {
            () = undo(&task, key, Undone { attempt, former, guard: Some(guard) }) => {}
            () = task.sessions.closing() => {}
        }
    });
}

async fn undo(core: &Arc<Core>, key: KeyId, mut undone: Undone) {
    let paths = core.layout.key(&key);
    let mut pauses = Pauses::new(FIRST_PAUSE, MAX_PAUSE).short_after(&core.closing);
    let mut pauses_refused = Pauses::new(FIRST_PAUSE_REFUSED, MAX_PAUSE).short_after(&core.closing);
    loop {
        let until = Instant::now() + SESSION_WAIT;
        let Some(session) = core.sessions.usable_until(&key, until).await else { continue };
        match try_once(core, &session, &paths, &mut undone).await {
            Tried::Done => return,
            Tried::TooEarly => sleep(SESSION_CHECK_INTERVAL).await,
            Tried::Again => pauses.wait().await,
            Tried::Refused => pauses_refused.wait().await,
        }
    }
}

/// Whether no request of the former session can be applied anymore.
async fn has_ended(session: &Session, former: Option<&str>) -> bool {
    let Some(former) = former else { return true };
    session.barrier().await && matches!(session.client.exists(former).await, Ok(None))
}

/// Takes the key's lock like everyone else, and frees the key if its record is the attempt's
/// intent.
async fn try_once(
    core: &Core,
    session: &Arc<Session>,
    paths: &KeyPaths,
    undone: &mut Undone,
) -> Tried {
    let Undone { attempt, former, guard } = undone;
    let (attempt, former) = (*attempt, former.as_deref());
    let had_ended = has_ended(session, former).await;
    match read_intent(core, session, paths, attempt).await {
        Ok(Some(_version)) => {}
        Ok(None) if had_ended => return Tried::Done,
        Ok(None) => {
            *guard = None;
            return Tried::TooEarly;
        }
        Err(_) => return Tried::Again,
    }
    // Queues now, so that a retry of the request comes after this and finds the key free.
    let Ok(lock) = Lock::enqueue(session, paths, AttemptId::random(), b"undo").await else {
        return Tried::Again;
    };
    *guard = None;
    let tried = match wait_until_alone(session, paths, &lock, former).await {
        Ok(()) => match free(core, &lock, paths, attempt).await {
            Ok(()) => return Tried::Done,
            Err(tried) => tried,
        },
        // Leaves the queue, so that others can use the key. Until a later try succeeds, the outcome of the
        // key is unknown.
        Err(NotLowest::Refused(_)) => Tried::Refused,
        Err(NotLowest::Vanished | NotLowest::SessionLost) => Tried::Again,
    };
    lock.leave(core).await;
    tried
}

/// Erases the attempt's intent together with the lock. Otherwise it returns how the try has ended, and the caller
/// must leave the queue.
///
/// Keeps the lock while it repeats a failed request, because a retry that waits behind our node would find the
/// intent without a holder, and be told that the outcome is unknown.
async fn free(core: &Core, lock: &Lock, paths: &KeyPaths, attempt: AttemptId) -> Result<(), Tried> {
    let session = lock.session();
    let mut pauses = Pauses::new(FIRST_PAUSE, MAX_PAUSE_WITH_LOCK).short_after(&core.closing);
    while !lock.guard.is_lost() {
        let erased = match read_intent(core, session, paths, attempt).await {
            Ok(Some(version)) => erase(session, paths, lock, version).await,
            Ok(None) => return Err(Tried::Done),
            Err(error) => Err(error),
        };
        match erased {
            Ok(()) => return Ok(()),
            Err(error) if error.is_final() => return Err(Tried::Refused),
            // Our lock is gone.
            Err(RequestError::Refused { index: 0, error: ServerError::NoNode }) => break,
            Err(_) => pauses.wait_unless(&session.lost).await,
        }
    }
    Err(Tried::Again)
}

/// Waits until nobody else can change the record: neither the nodes before ours nor the former
/// session.
async fn wait_until_alone(
    session: &Session,
    paths: &KeyPaths,
    lock: &Lock,
    former: Option<&str>,
) -> Result<(), NotLowest<Infallible>> {
    lock.wait_until_lowest(paths, |name| lock.wait_for_change(paths, name)).await?;
    while !has_ended(session, former).await {
        if session.lost.is_cancelled() {
            return Err(NotLowest::SessionLost);
        }
        sleep(LAST_SESSION_CHECK_INTERVAL).await;
    }
    Ok(())
}

/// Returns the version of the record if it is this attempt's intent and may be deleted. It may not be deleted
/// if it has ended, or if an earlier attempt of the key may have run.
async fn read_intent(
    core: &Core,
    session: &Session,
    paths: &KeyPaths,
    attempt: AttemptId,
) -> Result<Option<i32>, RequestError> {
    let Some(node) = session.client.get(&paths.record).await? else { return Ok(None) };
    let is_ours = matches!(
        core.codec.decode(&paths.key, &node.data.into()),
        Ok(Stored::Intent { intent, ended_at: None })
            if intent.attempt_id == attempt && may_free(&intent)
    );
    Ok(is_ours.then_some(node.stat.version))
}

/// Deletes the lock, the record and, if nobody waits, the key's node, in one transaction. Call it only with
/// the lock.
async fn erase(
    session: &Session,
    paths: &KeyPaths,
    lock: &Lock,
    version: i32,
) -> Result<(), RequestError> {
    let mut ops = vec![
        Op::Delete { path: lock.path.clone(), version: None },
        Op::Delete { path: paths.record.clone(), version: Some(version) },
        Op::Delete { path: paths.node.clone(), version: None },
    ];
    match session.transact(Operation::MultiExpire, ops.clone()).await {
        Err(error) if error.is_refused_with(&ServerError::NotEmpty) => {
            ops.pop();
            session.transact(Operation::MultiExpire, ops).await.map(drop)
        }
        erased => erased.map(drop),
    }
}
