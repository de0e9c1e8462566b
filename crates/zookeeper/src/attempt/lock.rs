//! A node in the queue for one key's lock. This is ZooKeeper's lock recipe, with ephemeral sequential nodes.
//!
//! **Invariant:** at most one live node has the lock of a key, and a former holder can't change the key's
//! record.
//!
//! The servers number the nodes in the order of their creation, so the lowest node stays the lowest until it
//! is deleted. Its owner may not know that it was deleted, because the servers do that when the session
//! expires. So each transaction that writes under the lock also checks or deletes the lock node, and fails
//! without it. A late write of a former holder therefore changes nothing.
//!
//! The numbers start at 0 again when the key's container is deleted and created again. So each name also has
//! the GUID of its attempt. Without it, a former holder could take the node of a new holder for its own, and
//! delete it or overwrite the record. The GUID also lets [`find`] recognize a node whose create got no reply.
//!
//! The lock alone doesn't prevent a second run, because it ends with its session. The intent does, which is
//! the persistent record that an attempt has begun. See `begin/contend.rs`.

use std::{convert::Infallible, sync::Arc, time::Duration};

use oncegate_core::{
    domain::{AttemptId, jitter},
    telemetry::ensemble::LiveLock,
};
use oncegate_ledger::LockPlace;
use tokio::time::sleep;
use zookeeper_client::CreateMode;

use crate::{
    core::Core,
    paths::{self, KeyPaths, Sequence},
    pause::Pauses,
    session::{
        AttemptGuard, Session,
        request_error::{RequestError, ServerError},
    },
};

/// Our node in the queue for a key. The lowest node in the queue has the lock.
#[derive(Debug)]
pub(crate) struct Lock {
    pub(crate) guard: AttemptGuard,
    pub(crate) path: String,
    sequence: Sequence,
    /// Whether the node joined the queue. False if it was created together with a new key, and so had the
    /// lock at once.
    queued: bool,
    /// Counts the node in its route's gauge of locks, until it is dropped.
    counted: Option<LiveLock>,
}

/// Why there is no node of ours in the queue.
#[derive(Debug)]
pub(crate) enum NotQueued {
    /// The key itself has no node. Nobody uses it, or the servers have deleted its container node because
    /// that was empty.
    NoKey,
    /// The session is over, or the server refuses.
    Failed(RequestError),
}

/// Where our node is in the queue.
#[derive(Debug)]
pub(crate) enum Position {
    /// Our node is the lowest, so it has the lock until it is deleted. The list has the children of the key's
    /// node.
    Lowest(Vec<String>),
    /// Our node waits behind the node with this name, which is right before it.
    Behind(String),
    /// Our node does not exist anymore.
    Vanished,
}

/// Why the wait for the lock ended without it.
#[derive(Debug)]
pub(crate) enum NotLowest<E> {
    /// The caller does not want to wait any longer.
    GivenUp(E),
    /// The servers refuse to show the queue, and go on doing so. The access rights may have changed.
    Refused(RequestError),
    /// Our node was deleted, though its session goes on.
    Vanished,
    SessionLost,
}

/// What a search for an attempt's lock node found.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Search {
    /// The node exists, and has this path.
    Found(String),
    /// It does not exist, and never will.
    Absent,
    SessionLost,
}

/// The content of the sweeper's lock nodes.
pub(crate) const SWEEPER: &[u8] = b"sweeper";

/// The longest pause before a failed request is repeated.
const MAX_PAUSE: Duration = Duration::from_millis(50);

/// The longest pause between two tries to delete a node, if the servers go on refusing that.
const MAX_PAUSE_REFUSED: Duration = Duration::from_secs(5);

/// How long to wait for a node that cannot be watched.
const UNWATCHED_WAIT: Duration = Duration::from_secs(1);

// === impl Lock ===

impl Lock {
    /// Wraps the lock node that the servers have created at `path`. Returns `None` if its name has no
    /// sequence number, although the servers always append one.
    pub(crate) fn new(guard: AttemptGuard, path: String) -> Option<Self> {
        let sequence = Sequence::of(paths::name_of(&path))?;
        guard.set_lock(true);
        Some(Self { guard, path, sequence, queued: false, counted: None })
    }

    /// Adds a node to the end of the queue. If the reply is lost, the node is searched for, so
    /// there is never more than one.
    pub(crate) async fn enqueue(
        session: &Arc<Session>,
        paths: &KeyPaths,
        attempt: AttemptId,
        data: &[u8],
    ) -> Result<Self, NotQueued> {
        let guard = session.register(attempt);
        let prefix = paths.lock_prefix(attempt);
        let path = loop {
            let mode = CreateMode::EphemeralSequential;
            match session.client.create(&prefix, data, mode).await {
                Ok((path, _)) => break path,
                Err(RequestError::Refused { error: ServerError::NoNode, .. }) => {
                    return Err(NotQueued::NoKey);
                }
                Err(error @ (RequestError::Refused { .. } | RequestError::NotSent(_))) => {
                    return Err(NotQueued::Failed(error));
                }
                Err(error @ RequestError::InDoubt(_)) => match find(&guard, paths).await {
                    Search::Found(path) => break path,
                    // The create was not applied: it is repeated under the same name.
                    Search::Absent => {}
                    // The node ends with its session, and nothing depends on it yet.
                    Search::SessionLost => return Err(NotQueued::Failed(error)),
                },
            }
        };
        let unnumbered =
            RequestError::NotSent("the server returned a node without a sequence number");
        let lock = Self::new(guard, path).ok_or(NotQueued::Failed(unnumbered))?;
        Ok(Self { queued: true, ..lock })
    }

    /// Waits until our node is the lowest in the queue. From then on nobody else can change the
    /// key. Returns the key's nodes.
    ///
    /// As long as other nodes are ahead, calls `wait` with the name of the node right before ours. `wait`
    /// returns when that node has changed, or fails when the caller gives up.
    ///
    /// Failed reads are repeated, because if we left the queue, a retry of the request could get the lock
    /// before us. But if the servers refuse the reads for good, the wait fails, because our node would only
    /// keep others out. The caller deletes the node after an error, unless the session is lost.
    pub(crate) async fn wait_until_lowest<E, F>(
        &self,
        paths: &KeyPaths,
        mut wait: impl FnMut(String) -> F,
    ) -> Result<Vec<String>, NotLowest<E>>
    where
        F: Future<Output = Result<(), E>>,
    {
        let lowest = async {
            loop {
                match self.position(paths).await {
                    Ok(Position::Lowest(children)) => return Ok(children),
                    Ok(Position::Behind(name)) => wait(name).await.map_err(NotLowest::GivenUp)?,
                    Ok(Position::Vanished) => return Err(NotLowest::Vanished),
                    Err(error) if error.is_final() => return Err(NotLowest::Refused(error)),
                    Err(_) => sleep(jitter(MAX_PAUSE)).await,
                }
            }
        };
        let lost = &self.session().lost;
        lost.run_until_cancelled(lowest).await.unwrap_or(Err(NotLowest::SessionLost))
    }

    /// Waits until the node `name` changes, however long that takes. If it cannot be watched, waits
    /// for a moment instead.
    pub(crate) async fn wait_for_change(
        &self,
        paths: &KeyPaths,
        name: String,
    ) -> Result<(), Infallible> {
        let path = paths.child(&name);
        let Ok(_watch) = self.session().count_watch(&path) else {
            sleep(UNWATCHED_WAIT).await;
            return Ok(());
        };
        match self.session().client.watch(&path).await {
            Ok(Some(watcher)) => watcher.changed().await,
            // It is gone already.
            Ok(None) => {}
            Err(_) => sleep(jitter(MAX_PAUSE)).await,
        }
        Ok(())
    }

    /// Finds out where our node is in the queue, with one read.
    pub(crate) async fn position(&self, paths: &KeyPaths) -> Result<Position, RequestError> {
        let Some(children) = self.session().client.children(&paths.node).await? else {
            return Ok(Position::Vanished);
        };
        if !children.iter().any(|name| *name == paths::name_of(&self.path)) {
            return Ok(Position::Vanished);
        }
        Ok(match paths::predecessor(&children, self.sequence) {
            Some(name) => Position::Behind(name.to_owned()),
            None => Position::Lowest(children),
        })
    }

    /// Deletes the node. Tries once, then goes on in the background until the node or its session
    /// is gone.
    pub(crate) async fn leave(self, core: &Core) {
        self.guard.set_lock(false);
        if !is_deleted(&self).await {
            let mut pauses = Pauses::new(MAX_PAUSE, MAX_PAUSE_REFUSED).short_after(&core.closing);
            core.spawn_end(async move {
                let lost = &self.session().lost;
                while !lost.is_cancelled() && !is_deleted(&self).await {
                    pauses.wait_unless(lost).await;
                }
            });
        }
    }

    pub(crate) fn count(&mut self, route: &str) {
        self.counted = Some(LiveLock::new(route));
    }

    pub(super) fn for_log(&self) -> LockPlace {
        let path = self.path.as_str().into();
        LockPlace { path, session: self.session().id, queued: self.queued }
    }

    pub(crate) fn session(&self) -> &Arc<Session> {
        self.guard.session()
    }
}

async fn is_deleted(lock: &Lock) -> bool {
    match lock.session().client.delete(&lock.path).await {
        Ok(()) => true,
        Err(error) => error.is_refused_with(&ServerError::NoNode),
    }
}

/// Whether the lock node `name` only has to be waited out, because it is the sweeper's or is gone already. The
/// sweeper begins no attempt, and deletes its node after two round trips.
pub(crate) async fn is_passing(session: &Session, paths: &KeyPaths, name: &str) -> bool {
    let read = session.client.get(&paths.child(name)).await;
    read.is_ok_and(|node| node.is_none_or(|node| node.data == SWEEPER))
}

/// Searches for the lock node of an attempt after the reply to its create was lost.
pub(crate) async fn find(guard: &AttemptGuard, paths: &KeyPaths) -> Search {
    let session = guard.session();
    loop {
        // The barrier waits until a later write of this session is acknowledged. After that, no earlier
        // request is still on its way, and the session's server shows the effects of all of them. ZooKeeper's
        // `sync` would prove less, because a server that is cut off from its leader answers it, too.
        if !session.barrier().await {
            return Search::SessionLost;
        }
        let children = match session.client.children(&paths.node).await {
            Ok(Some(children)) => children,
            Ok(None) => return Search::Absent,
            Err(_) => continue,
        };
        let Some(name) = paths::find_own(&children, guard.attempt()) else { return Search::Absent };
        let path = paths.child(name);
        match session.client.exists(&path).await {
            Ok(Some(stat)) if stat.ephemeral_owner == session.id => return Search::Found(path),
            Ok(_) => return Search::Absent,
            Err(_) => {}
        }
    }
}
