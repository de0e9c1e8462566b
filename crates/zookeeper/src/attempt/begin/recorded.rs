//! Asks the record store about a key that ZooKeeper doesn't know.

use std::{sync::Arc, time::Duration};

use oncegate_core::{domain::KeyId, in_process};
use oncegate_ledger::{
    LedgerError,
    lifecycle::begin::{KeyStatus, replay},
};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use zookeeper_client::CreateMode;

use super::{BeginRequest, Step, again, new_key::NotBegun};
use crate::{
    core::closed,
    records::Found,
    session::{Session, request_error::ServerError},
};

/// What the record store says about a key.
type Looked = Result<Found, LedgerError>;

/// A look at the record store that runs while ZooKeeper is asked, too.
pub(super) struct Look {
    /// The running lookup. It is `None` without a record store, and once its result is in `looked`.
    task: Option<AbortOnDropHandle<Looked>>,
    looked: Option<Looked>,
}

/// How long a request waits for the record store before it reads ZooKeeper. If the store is down, responses
/// that ZooKeeper has must not wait.
const SOON: Duration = Duration::from_millis(50);

/// The error for a new key while too many completed records wait for the record store to take them. New keys
/// are refused then, because ZooKeeper must not run out of memory.
const FULL: LedgerError =
    LedgerError::Overloaded { what: "completed records that the record store has not taken" };

// === impl Look ===

impl Look {
    /// Whether the record store lacks the key and has room for it. True without a store, and false if the
    /// store is slow to reply.
    pub(super) async fn finds_nothing(&mut self) -> bool {
        let Some(task) = &mut self.task else { return true };
        let Ok(looked) = timeout(SOON, task).await else { return false };
        self.task = None;
        let looked = self.looked.insert(looked.unwrap_or_else(|_ended| Err(closed())));
        matches!(looked, Ok(Found::Absent { is_full: false, .. }))
    }

    /// Waits for the reply of the record store. Returns `None` if there is no record store.
    async fn finish(self) -> Option<Looked> {
        match self.task {
            Some(task) => Some(task.await.unwrap_or_else(|_ended| Err(closed()))),
            None => self.looked,
        }
    }
}

// === impl BeginRequest ===

impl BeginRequest<'_> {
    /// The key, and how long its request has waited.
    pub(super) fn wanted(&self) -> (KeyId, Duration) {
        (self.request.key, self.request.waited())
    }

    /// Asks the record store, if there is one. The answer matters only if ZooKeeper has no record.
    pub(super) fn look_up(&self, session: &Arc<Session>) -> Look {
        let task = self.core.records.clone().map(|records| {
            let (session, key, until) = (Arc::clone(session), self.wanted(), self.patience);
            let look =
                tokio::spawn(in_process(async move { records.look(&session, key, until).await }));
            AbortOnDropHandle::new(look)
        });
        Look { task, looked: None }
    }

    /// Begins a key that ZooKeeper doesn't know, unless the record store has its answer. `None` if
    /// the key's node exists by now, so that the request must queue for its lock.
    pub(super) async fn begin_absent(&self, session: &Arc<Session>, look: Look) -> Option<Step> {
        let (Some(mut looked), Some(records)) = (look.finish().await, &self.core.records) else {
            return self.begin_new(session, None).await.ok();
        };
        let mut has_looked_again = false;
        loop {
            let moved = match looked {
                Ok(Found::Absent { is_full: true, .. }) => return Some(Step::Done(Err(FULL))),
                Ok(Found::Absent { moved, .. }) => moved,
                Ok(Found::Completed(record)) => {
                    return Some(Step::Done(Ok(replay(self.request, *record))));
                }
                Err(error) => return Some(Step::Done(Err(error))),
            };
            match self.begin_new(session, Some(moved)).await {
                Ok(step) => return Some(step),
                Err(NotBegun::KeyExists) => return None,
                // While a backlog leaves, `moved` can change during every try. With the lock, a look counts
                // whatever leaves meanwhile.
                Err(NotBegun::RecordsMoved) if has_looked_again => {
                    return self.create_empty_node(session).await.err();
                }
                Err(NotBegun::RecordsMoved) => {
                    has_looked_again = true;
                    looked = records.look_again(session, self.wanted(), self.patience).await;
                }
            }
        }
    }

    /// Creates the parent of the key's locks. If the request ends before it queues there, the sweeper deletes
    /// that node.
    async fn create_empty_node(&self, session: &Session) -> Result<(), Step> {
        match session.client.create(&self.paths.node, b"", CreateMode::Container).await {
            Err(error) if !error.is_refused_with(&ServerError::NodeExists) => Err(again(&error)),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Asks the record store for a record that may have left ZooKeeper while the request waited. Call it only
    /// with the lock, after ZooKeeper has shown no record.
    pub(super) async fn find_moved(
        &self,
        session: &Session,
    ) -> Result<Option<KeyStatus>, LedgerError> {
        let Some(records) = &self.core.records else { return Ok(None) };
        match records.look_again(session, self.wanted(), self.patience).await? {
            Found::Absent { is_full: true, .. } => Err(FULL),
            Found::Absent { .. } => Ok(None),
            Found::Completed(record) => Ok(Some(KeyStatus::Closed(replay(self.request, *record)))),
        }
    }
}
