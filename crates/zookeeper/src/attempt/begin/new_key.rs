//! Begins an attempt under a key that has no node yet, in one transaction.

use std::sync::Arc;

use oncegate_core::{
    domain::{AttemptId, Intent, jitter},
    telemetry::ensemble::Operation,
};
use oncegate_ledger::{LedgerError, caller_limit, lifecycle::begin::Opening};
use tokio::time::sleep;
use zookeeper_client::MultiWriteResult;

use super::{BeginRequest, MAX_PAUSE, Step, again};
use crate::{
    attempt::{
        lock::{self, Lock, Search},
        undo,
    },
    heap, records,
    session::{
        AttemptGuard, Session,
        client::Op,
        prepare,
        request_error::{RequestError, ServerError},
    },
};

/// Why a new key was not begun.
pub(super) enum NotBegun {
    /// The key's node exists, because another request uses the key or has used it.
    KeyExists,
    /// Completed records have left ZooKeeper since the record store was asked.
    RecordsMoved,
}

// === impl BeginRequest ===

impl BeginRequest<'_> {
    /// Fails if there is no room for a new key, or none for one of this caller.
    pub(super) fn check_room(&self, session: &Session) -> Result<(), LedgerError> {
        self.core.check_room(session)?;
        if self.request.is_caller_over_limit
            && let Some(size) = self.core.heap.bytes()
            && let Some(setting) = self.core.settings.key_rules.heap()
            && caller_limit::is_nearly_full(size, heap::capacity(setting))
        {
            return Err(caller_limit::REFUSAL);
        }
        Ok(())
    }

    /// Creates the key's container, the lock and the intent in one transaction. It succeeds only if
    /// no other request uses the key.
    ///
    /// With a record store, `moved` is the version that the node `moved` had when the store was found to lack
    /// the key. That node changes whenever a completed record leaves ZooKeeper. The transaction checks the
    /// version, because the key's record could otherwise have moved to the store since then.
    pub(super) async fn begin_new(
        &self,
        session: &Arc<Session>,
        moved: Option<i32>,
    ) -> Result<Step, NotBegun> {
        if let Err(overloaded) = self.check_room(session) {
            return Ok(Step::Done(Err(overloaded)));
        }
        let guard = session.register(AttemptId::random());
        let intent = self.intent(guard.attempt(), &Opening::first(self.request));
        let mut ops = Vec::with_capacity(5);
        ops.extend([
            Op::CreateContainer { path: self.paths.node.clone() },
            Op::CreateLock {
                prefix: self.paths.lock_prefix(guard.attempt()),
                data: self.lock_data(),
            },
            Op::Create {
                path: self.paths.record.clone(),
                data: self.core.codec.encode_intent(&self.paths.key, &intent, None),
            },
        ]);
        let root_check = ops.len();
        ops.push(self.root.check(&self.core.layout));
        ops.extend(moved.map(|version| records::check(&self.core.layout, version)));
        match session.transact(Operation::MultiBegin, ops).await {
            Ok(results) => {
                self.core.new_keys.began_one();
                Ok(self.own_created(guard, intent, &results))
            }
            Err(RequestError::Refused { index: 0, error: ServerError::NodeExists }) => {
                Err(NotBegun::KeyExists)
            }
            Err(RequestError::Refused { index, error: ServerError::BadVersion })
                if index == root_check =>
            {
                Ok(Step::RulesChanged)
            }
            // Apart from the check of the key rules, only the check of `moved` names a version.
            Err(error) if error.is_refused_with(&ServerError::BadVersion) => {
                Err(NotBegun::RecordsMoved)
            }
            Err(RequestError::Refused { index: 0, error: ServerError::NoNode }) => {
                // The shard, which is the parent of the key's node, is missing. So somebody deleted it by
                // hand.
                let shard = prepare::create(&session.client, &self.paths.shard).await;
                Ok(shard.map_or_else(|error| again(&error), |()| Step::Again))
            }
            Err(RequestError::InDoubt(_)) => Ok(self.find_created(guard, intent).await),
            Err(error) => Ok(again(&error)),
        }
    }

    fn own_created(
        &self,
        guard: AttemptGuard,
        intent: Intent,
        results: &[MultiWriteResult],
    ) -> Step {
        // The fencing token is made from the transaction's id (zxid). Servers before 3.8.2 return that id
        // only in the result for the container, so the first valid stat is used.
        let mut zxid = None;
        let mut lock = None;
        let lock_prefix = self.paths.lock_prefix(guard.attempt());
        for result in results {
            if let MultiWriteResult::Create { path, stat } = result {
                if !stat.is_invalid() {
                    zxid = zxid.or(Some(stat.czxid));
                }
                if path.starts_with(&lock_prefix) {
                    lock = Some(path.clone());
                }
            }
        }
        let (Some(zxid), Some(path)) = (zxid, lock) else {
            undo::start(self.core, self.request.key, guard);
            return Step::Done(Err(self.core.unavailable()));
        };
        let Some(lock) = Lock::new(guard, path) else {
            return Step::Done(Err(self.core.unavailable()));
        };
        self.own_new(lock, Intent { token: self.core.token(zxid), ..intent }, 0)
    }

    fn own_new(&self, mut lock: Lock, intent: Intent, version: i32) -> Step {
        lock.count(&self.request.origin.route);
        self.own(lock, intent, version, None)
    }

    /// Finds out whether the transaction was applied, because its reply was lost.
    async fn find_created(&self, guard: AttemptGuard, intent: Intent) -> Step {
        let path = match lock::find(&guard, self.paths).await {
            Search::Found(path) => path,
            Search::Absent => return Step::Again,
            Search::SessionLost => {
                undo::start(self.core, self.request.key, guard);
                return Step::Done(Err(LedgerError::SessionLostBeginning));
            }
        };
        loop {
            match guard.session().client.get(&self.paths.record).await {
                Ok(Some(node)) => {
                    let intent = Intent { token: self.core.token(node.stat.mzxid), ..intent };
                    let Some(lock) = Lock::new(guard, path) else { return Step::Again };
                    return self.own_new(lock, intent, node.stat.version);
                }
                // Somebody deleted the record by hand.
                Ok(None) => {
                    if let Some(lock) = Lock::new(guard, path) {
                        lock.leave(self.core).await;
                    }
                    return Step::Again;
                }
                Err(_) if guard.session().lost.is_cancelled() => {
                    undo::start(self.core, self.request.key, guard);
                    return Step::Done(Err(LedgerError::SessionLostBeginning));
                }
                Err(_) => sleep(jitter(MAX_PAUSE)).await,
            }
        }
    }
}
