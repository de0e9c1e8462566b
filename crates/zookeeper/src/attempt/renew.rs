//! Writes a response or an unknown outcome again, if the servers have acknowledged it late.
//!
//! A retention counts from the record's time stamp. The leader stamps a write before it has a quorum, so
//! after an outage the stamp can be old, and the record would expire early.

use std::{sync::Arc, time::Duration};

use oncegate_core::{
    domain::{AttemptId, FencingToken, KeyId},
    telemetry::ensemble::Operation,
};
use oncegate_ledger::{
    codec::Stored,
    lifecycle::late::{self, Term},
};
use tokio::time::Instant;

use super::lock::Lock;
use crate::{
    core::Core,
    paths::KeyPaths,
    pause::Pauses,
    session::{
        Session,
        client::{Node, Op},
    },
};

/// Each try waits this long for a session, so that all tries together outlast the longest window of
/// `keyless`.
const SESSION_WAIT: Duration = Duration::from_mins(1);
const MAX_TRIES: usize = 60;

/// The first and the longest pause between two tries.
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// Call this when the attempt with `token` has stored its end, or may have. If the write was late, or a
/// response would be kept for less than `at_least`, a background task writes the record again.
pub(crate) fn if_late(
    core: &Arc<Core>,
    key: KeyId,
    token: FencingToken,
    term: Option<Term>,
    at_least: Duration,
) {
    if !term.is_some_and(|term| term.needs_renewal(core.time().retention_start(), at_least)) {
        return;
    }
    let task = Arc::clone(core);
    core.spawn_end(async move {
        let mut pauses = Pauses::new(FIRST_PAUSE, MAX_PAUSE);
        for _ in 0..MAX_TRIES {
            let waiting = task.sessions.usable_until(&key, Instant::now() + SESSION_WAIT);
            let Some(session) = task.closing.run_until_cancelled(waiting).await else { return };
            let Some(session) = session else { continue };
            let paths = task.layout.key(&key);
            if try_once(&task, &session, &paths, token, at_least).await.is_some() {
                return;
            }
            pauses.wait_unless(&task.closing).await;
        }
    });
}

/// Writes the record again if it still belongs to the attempt with `token`, and still needs a renewal.
/// Returns `None` if the try has failed and should be repeated.
async fn try_once(
    core: &Core,
    session: &Arc<Session>,
    paths: &KeyPaths,
    token: FencingToken,
    at_least: Duration,
) -> Option<()> {
    let is_late = |node: &Node| {
        let Ok(stored) = core.codec.decode(&paths.key, &node.data.clone().into()) else {
            return false;
        };
        let is_ours = match &stored {
            Stored::Completed(record) => record.token == token,
            Stored::Intent { intent, .. } => intent.token == token,
        };
        let term = Term::of(&stored).map(|term| term.written_at(core.time().at(node.stat.mtime)));
        let at_least =
            if matches!(stored, Stored::Completed(_)) { at_least } else { Duration::ZERO };
        is_ours
            && term.is_some_and(|term| term.needs_renewal(core.time().retention_start(), at_least))
    };
    let read = async || Some(session.client.get(&paths.record).await.ok()?.filter(is_late));
    if read().await?.is_none() {
        return Some(());
    }
    // The write needs the lock, because a version alone would also fit a node that was deleted and created
    // again.
    let lock = Lock::enqueue(session, paths, AttemptId::random(), b"renew").await.ok()?;
    let renewed = async {
        lock.wait_until_lowest(paths, |name| lock.wait_for_change(paths, name)).await.ok()?;
        let Some(Node { data, stat }) = read().await? else { return Some(()) };
        // The times inside the record are renewed, too. The leader gives the node a new time, but that would
        // not extend the retention while the leader's clock is behind.
        let mut stored = core.codec.decode(&paths.key, &data.into()).ok()?;
        late::renew(&mut stored, core.time().retention_start(), at_least);
        let data = match &stored {
            Stored::Completed(record) => core.codec.encode_record(&paths.key, record),
            Stored::Intent { intent, ended_at } => {
                core.codec.encode_intent(&paths.key, intent, *ended_at)
            }
        };
        let ops = vec![
            Op::Check { path: lock.path.clone() },
            Op::SetData { path: paths.record.clone(), data, version: stat.version },
        ];
        session.transact(Operation::MultiCommit, ops).await.ok().map(drop)
    };
    let renewed = renewed.await;
    lock.leave(core).await;
    renewed
}
