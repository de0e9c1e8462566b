//! Waits in the queue for a key's lock, then begins the attempt if the key's record still allows one.
//!
//! **Invariant:** an attempt gets its hold, and so the right to call the API, only after the servers have
//! stored its intent. It writes that intent only if the record that it read under the lock allows an attempt.
//!
//! Only the owner of the lowest node in the queue decides, from a record that it reads after it has the lock.
//! Its transaction checks that the lock still exists, and that the record is still absent or has the version
//! that was read. If the reply is lost, the request waits until a later heartbeat is acknowledged, and then
//! reads whether the record names its attempt. If the session is lost before that, the request sends nothing,
//! and `undo.rs` cleans up after it. A key without a node needs no queue: `new_key.rs` creates its lock and
//! its intent in one transaction, which fails if the key exists.
//!
//! This is why a lost session doesn't make a key run twice. The lock ends with the session, but the intent
//! stays. The next request gets the lock, finds an intent without a holder, and reports an unknown outcome.
//! It takes such a key over only if the route allows a resend, or if the key has expired. With a lock alone,
//! or with a record that was read before the wait, it would find the key free and run the payment again.

use std::sync::Arc;

use oncegate_core::{
    domain::{AttemptId, Intent, jitter},
    telemetry::ensemble::{self, Operation},
};
use oncegate_ledger::{
    Begin, Begun, LedgerError,
    codec::Stored,
    lifecycle::begin::{KeyStatus, Opening},
    stored_rules::Permit,
};
use tokio::time::{Instant, sleep, timeout_at};
use zookeeper_client::{MultiWriteResult, Stat};

use super::{
    BeginRequest, MAX_PAUSE, Step, again,
    key_status::{is_premature, key_status, may_return},
};
use crate::{
    attempt::{
        lock::{Lock, NotLowest, NotQueued, is_passing},
        stored::Found,
        undo,
    },
    core::Core,
    paths::{self, KeyPaths},
    records,
    session::{
        Session,
        client::Op,
        request_error::{RequestError, ServerError},
    },
};

/// What follows once our node is the lowest.
enum Next {
    /// The intent is written, with this stat.
    Own(Opening, Stat),
    /// Leave the queue.
    Leave(Step),
    /// Leave the queue, and join it again at its end.
    Requeue,
    /// The session was lost before the reply: the intent may be written.
    Undo,
    Retry,
}

// === impl BeginRequest ===

impl BeginRequest<'_> {
    pub(super) async fn contend(&mut self, session: &Arc<Session>) -> Step {
        let mut lock = match self.enqueue(session).await {
            Ok(lock) => lock,
            Err(step) => return step,
        };
        let mut has_requeued = false;
        loop {
            let next = match self.wait_until_lowest(&lock).await {
                // The session has no lease at the moment, so no attempt may begin in it. The request keeps
                // its place in the queue, and tries again.
                Ok(_) if !lock.guard.renew() => Next::Retry,
                Ok(children) => self.decide(&lock, &children, has_requeued).await,
                Err(NotLowest::GivenUp(step)) => Next::Leave(step),
                Err(NotLowest::Refused(error)) => Next::Leave(again(&error)),
                Err(NotLowest::Vanished) => {
                    return Step::Done(Err(LedgerError::Unavailable {
                        reason: "the node in the queue for the lock vanished".to_owned(),
                        source: None,
                    }));
                }
                Err(NotLowest::SessionLost) => {
                    // The wait can end with the lease, while the session and our node still exist. The node
                    // would then block the queue, so it is deleted.
                    if !lock.guard.is_lost() {
                        let core = Arc::clone(self.core);
                        self.core.spawn_end(async move { lock.leave(&core).await });
                    }
                    return Step::Done(Err(LedgerError::SessionLost));
                }
            };
            match next {
                Next::Own(opening, stat) => {
                    let intent = self.intent(lock.guard.attempt(), &opening);
                    let intent = Intent { token: self.core.token(stat.mzxid), ..intent };
                    return self.own(lock, intent, stat.version, opening.earlier_cause);
                }
                Next::Leave(step) => {
                    lock.leave(self.core).await;
                    return step;
                }
                Next::Requeue => {
                    has_requeued = true;
                    lock.leave(self.core).await;
                    lock = match self.enqueue(session).await {
                        Ok(lock) => lock,
                        Err(step) => return step,
                    };
                }
                Next::Undo => {
                    undo::start(self.core, self.request.key, lock.guard);
                    return Step::Done(Err(LedgerError::SessionLostBeginning));
                }
                Next::Retry => sleep(jitter(MAX_PAUSE)).await,
            }
        }
    }

    async fn enqueue(&self, session: &Arc<Session>) -> Result<Lock, Step> {
        session.check_room().map_err(|overloaded| Step::Done(Err(overloaded)))?;
        let attempt = AttemptId::random();
        let queued = Lock::enqueue(session, self.paths, attempt, &self.lock_data()).await;
        let mut lock = queued.map_err(|error| match error {
            NotQueued::NoKey => Step::Again,
            NotQueued::Failed(_) if session.lost.is_cancelled() => {
                Step::Done(Err(LedgerError::SessionLost))
            }
            NotQueued::Failed(error) => again(&error),
        })?;
        lock.count(&self.request.origin.route);
        if let Some(observer) = &self.request.observer {
            observer.queued(&lock.for_log());
        }
        Ok(lock)
    }

    /// Waits for the lock, within the limits of the request and as long as its caller waits. If the route
    /// aborts a call when the lease ends (`settles_within` is `None`), the wait ends with the lease, too.
    async fn wait_until_lowest(&mut self, lock: &Lock) -> Result<Vec<String>, NotLowest<Step>> {
        let (core, request, paths) = (self.core, self.request, self.paths);
        let mut has_waited = false;
        let lowest = lock.wait_until_lowest(paths, |name| {
            has_waited = true;
            wait_for_change(core, request, paths, lock, name)
        });
        let lowest = tokio::select! {
            biased;
            () = lock.guard.lease_ended(), if request.settles_within.is_none() => {
                Err(NotLowest::SessionLost)
            }
            lowest = lowest => lowest,
            () = self.caller.closed() => Err(NotLowest::GivenUp(in_progress())),
            () = core.closing.cancelled() => Err(NotLowest::GivenUp(in_progress())),
        };
        if has_waited {
            self.reset_patience();
            if lowest.is_ok() {
                ensemble::lock_inherited(&request.origin.route);
            }
        }
        lowest
    }

    /// Reads the record, and decides what the request does. Call it only with the lock, so that nobody else
    /// can change the record. `children` are the key's nodes, which must have been listed before this call.
    async fn decide(&mut self, lock: &Lock, children: &[String], has_requeued: bool) -> Next {
        let found = match lock.session().client.get(&self.paths.record).await {
            Ok(Some(node)) => match Found::read(&self.paths.key, node, self.core) {
                Ok(found) => Some(found),
                Err(unreadable) => return Next::Leave(Step::Done(Err(unreadable))),
            },
            Ok(None) => None,
            Err(_) => return Next::Retry,
        };
        let mut status = key_status(self.request, children, found.as_ref(), self.core.time());
        if found.is_none() {
            match self.find_moved(lock.session()).await {
                Ok(moved) => status = moved.unwrap_or(status),
                Err(error) => return Next::Leave(Step::Done(Err(error))),
            }
        }
        if is_premature(&status, found.as_ref(), self.core) {
            self.reset_patience();
            return Next::Leave(Step::Again);
        }
        // Another node in the queue may belong to the gateway of the earlier attempt, which knows whether
        // that ran, or has its response. So each request lets the others go first, once.
        if status.is_unknown()
            && may_return(found.as_ref())
            && paths::contenders(children) > 1
            && !has_requeued
        {
            return Next::Requeue;
        }
        match status {
            KeyStatus::Open(opening) => {
                match self.visit.permit(&opening, self.core.time().retention_start()) {
                    Permit::Write => self.write(lock, opening, found.as_ref()).await,
                    Permit::Clear => Next::Leave(self.clear(lock, found.as_ref()).await),
                    Permit::Prolong(text) => Next::Leave(self.prolong(lock.session(), &text).await),
                    Permit::Refuse => Next::Leave(Step::LacksActiveId),
                }
            }
            KeyStatus::Closed(begun) => Next::Leave(Step::Done(Ok(begun))),
            // Only the holder of the lock writes an intent, and we have the lock. So somebody changed this
            // record by hand.
            KeyStatus::Held => Next::Leave(in_progress()),
        }
    }

    /// Writes the intent, in a transaction that fails without our lock, or under other key rules.
    async fn write(&self, lock: &Lock, opening: Opening, replaces: Option<&Found>) -> Next {
        let intent = self.intent(lock.guard.attempt(), &opening);
        let data = self.core.codec.encode_intent(&self.paths.key, &intent, None);
        let path = self.paths.record.clone();
        let change = match replaces {
            Some(found) => Op::SetData { path, data, version: found.version },
            None => Op::Create { path, data },
        };
        let mut ops =
            vec![Op::Check { path: lock.path.clone() }, change, self.root.check(&self.core.layout)];
        if let Some(Found { stored: Stored::Completed(_), .. }) = replaces {
            match records::departure(self.core, lock.session()).await {
                Ok(departure) => ops.extend(departure),
                Err(_) => return Next::Retry,
            }
        }
        match lock.session().transact(Operation::MultiTakeover, ops).await {
            Ok(results) => match results.get(1) {
                Some(MultiWriteResult::SetData { stat }) => Next::Own(opening, *stat),
                // Servers before 3.8.2 return no stat for a create in a transaction.
                _ => self.find_written(lock, opening).await,
            },
            Err(RequestError::Refused { index: 2, error: ServerError::BadVersion }) => {
                Next::Leave(Step::RulesChanged)
            }
            // Our lock is gone.
            Err(RequestError::Refused { index: 0, error: ServerError::NoNode }) => {
                Next::Leave(Step::Again)
            }
            Err(error @ RequestError::Refused { error: ServerError::Other(_), .. }) => {
                Next::Leave(again(&error))
            }
            Err(RequestError::Refused { .. } | RequestError::NotSent(_)) => {
                if lock.session().lost.is_cancelled() {
                    Next::Leave(Step::Again)
                } else {
                    Next::Retry
                }
            }
            Err(RequestError::InDoubt(_)) => {
                if lock.session().barrier().await {
                    self.find_written(lock, opening).await
                } else {
                    Next::Undo
                }
            }
        }
    }

    /// Checks whether the record is our intent.
    async fn find_written(&self, lock: &Lock, opening: Opening) -> Next {
        while !lock.session().lost.is_cancelled() {
            match lock.session().client.get(&self.paths.record).await {
                Ok(Some(node)) => {
                    let is_ours = matches!(
                        self.core.codec.decode(&self.paths.key, &node.data.into()),
                        Ok(Stored::Intent { intent, .. })
                            if intent.attempt_id == lock.guard.attempt()
                    );
                    return if is_ours { Next::Own(opening, node.stat) } else { Next::Retry };
                }
                Ok(None) => return Next::Retry,
                Err(error) if error.is_final() => return Next::Retry,
                // The intent may be ours. After `Retry`, the request would take it for that of another
                // attempt, and leave the key unknown. So a read that is only throttled is repeated, too.
                Err(_) => sleep(jitter(MAX_PAUSE)).await,
            }
        }
        Next::Undo
    }
}

/// Waits until the node before ours changes, but not longer than the request allows. A request that waits for
/// no other one still waits for the sweeper, because the key isn't in progress then.
async fn wait_for_change(
    core: &Core,
    request: &Begin,
    paths: &KeyPaths,
    lock: &Lock,
    name: String,
) -> Result<(), Step> {
    let until = match request.wait_until {
        Some(until) => until,
        // The other half is left for the begin itself.
        None if is_passing(lock.session(), paths, &name).await => {
            Instant::now() + core.settings.timeout / 2
        }
        None => return Err(in_progress()),
    };
    let path = paths.child(&name);
    let counted = lock.session().count_watch(&path);
    let _watch = counted.map_err(|overloaded| Step::Done(Err(overloaded)))?;
    let change = async {
        match lock.session().client.watch(&path).await {
            Ok(Some(watcher)) => {
                watcher.changed().await;
                ensemble::watch_notified(core.layout.root());
                if let Some(observer) = &request.observer {
                    observer.woken(&lock.for_log());
                }
            }
            // It is gone already.
            Ok(None) => {}
            Err(_) => sleep(jitter(MAX_PAUSE)).await,
        }
    };
    timeout_at(until, change).await.map_err(|_elapsed| in_progress())
}

fn in_progress() -> Step {
    Step::Done(Ok(Begun::InProgress))
}
