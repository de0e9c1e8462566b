//! Reads a key's nodes, and answers the request from them if that is possible.

use std::{sync::Arc, time::Duration};

use oncegate_ledger::{Begun, lifecycle::begin::KeyStatus};
use tokio::time::{Instant, sleep_until};

use super::{
    BeginRequest, Step, again,
    key_status::{is_premature, key_status, may_return},
};
use crate::{
    attempt::{lock::is_passing, stored::Found},
    paths,
    session::{Session, client::Snapshot},
};

/// How often a request reads a key again whose gateway has lost its session, but may still return with a new
/// one.
const RETURN_CHECK_INTERVAL: Duration = Duration::from_millis(250);

// === impl BeginRequest ===

impl BeginRequest<'_> {
    /// Costs one read if the key is completed, and one transaction if it is new. A new key also costs
    /// a read, unless that is [unlikely to find anything](Self::is_probably_new).
    pub(super) async fn look_and_begin(&mut self, session: &Arc<Session>) -> Step {
        let mut look = self.look_up(session);
        // The read is skipped only if the record store is known to lack the key and to have room. If the
        // store is slow, down or full, ZooKeeper may still have a response to replay.
        let may_exist = !self.is_probably_new(session) || !look.finds_nothing().await;
        if may_exist && let Some(step) = self.read_record(session).await {
            return step;
        }
        if let Some(step) = self.begin_absent(session, look).await {
            return step;
        }
        self.core.new_keys.found_existing();
        self.read_snapshot(session).await
    }

    /// Whether to begin the key without reading it first. Only the first try may do so: if writes keep
    /// failing, a retry must still get a response that can be read.
    fn is_probably_new(&mut self, session: &Session) -> bool {
        std::mem::take(&mut self.is_first_try)
            && self.core.new_keys.are_likely()
            && self.check_room(session).is_ok()
    }

    /// Reads the key's record, and continues the request according to it. Returns `None` if there is no
    /// record.
    pub(super) async fn read_record(&mut self, session: &Arc<Session>) -> Option<Step> {
        let found = match session.client.get(&self.paths.record).await {
            Ok(node) => Found::read(&self.paths.key, node?, self.core),
            Err(error) => return Some(again(&error)),
        };
        self.core.new_keys.found_existing();
        let found = match found {
            Ok(found) => found,
            Err(unreadable) => return Some(Step::Done(Err(unreadable))),
        };
        // Only the key's lock nodes show whether an intent has a holder. A stored response can be replayed
        // without them.
        let status = key_status(self.request, &[], Some(&found), self.core.time());
        if !status.is_final()
            && let KeyStatus::Closed(replay @ Begun::Completed(_)) = status
        {
            return Some(Step::Done(Ok(replay)));
        }
        Some(self.read_snapshot(session).await)
    }

    /// Reads the record and the lock nodes of a key whose node exists. Writes no intent unless the record
    /// allows this request to run.
    async fn read_snapshot(&mut self, session: &Arc<Session>) -> Step {
        let mut is_confirmed = false;
        loop {
            let (children, found) = match self.snapshot(session).await {
                Ok(Some(snapshot)) => snapshot,
                Ok(None) => return Step::Again,
                Err(step) => return step,
            };
            let contenders = paths::contenders(&children);
            self.core.contention.record(&self.request.origin.route, contenders);
            let status = key_status(self.request, &children, found.as_ref(), self.core.time());
            if is_premature(&status, found.as_ref(), self.core) {
                return self.await_return().await;
            }
            if status.is_final() && !is_confirmed {
                if !session.barrier().await {
                    return Step::Again;
                }
                is_confirmed = true;
                continue;
            }
            let is_taken = match status {
                // A node in the queue may belong to the gateway of the earlier attempt, which may still store
                // a response or free the key. So the outcome is not reported as unknown yet.
                KeyStatus::Closed(Begun::Unknown(_))
                    if may_return(found.as_ref()) && contenders > 0 =>
                {
                    true
                }
                KeyStatus::Closed(begun) => return Step::Done(Ok(begun)),
                KeyStatus::Held => true,
                // Somebody is about to begin, or has the lock for another reason.
                KeyStatus::Open(_) => match paths::first(&children) {
                    Some(first) if found.is_none() && self.request.wait_until.is_none() => {
                        !is_passing(session, self.paths, first).await
                    }
                    Some(_) | None => false,
                },
            };
            if is_taken && self.request.wait_until.is_none() {
                return Step::Done(Ok(Begun::InProgress));
            }
            return self.contend(session).await;
        }
    }

    /// Treats the key as in progress while the gateway of its attempt may still come back with a new session.
    /// The request waits outside the queue, so that it doesn't get the lock before that gateway.
    async fn await_return(&mut self) -> Step {
        let now = Instant::now();
        let Some(until) = self.request.wait_until.filter(|until| now < *until) else {
            return Step::Done(Ok(Begun::InProgress));
        };
        sleep_until(until.min(now + RETURN_CHECK_INTERVAL)).await;
        self.reset_patience();
        Step::Again
    }

    /// Reads the children of the key's node and its record. Returns `None` if the record has changed during
    /// the read, or if the key's node is gone.
    async fn snapshot(
        &self,
        session: &Session,
    ) -> Result<Option<(Vec<String>, Option<Found>)>, Step> {
        let read = session.client.read_snapshot(&self.paths.record, &self.paths.node).await;
        let Some(Snapshot { children: Some(children), record }) =
            read.map_err(|error| again(&error))?
        else {
            return Ok(None);
        };
        let found = record.map(|node| Found::read(&self.paths.key, node, self.core)).transpose();
        found.map(|found| Some((children, found))).map_err(|error| Step::Done(Err(error)))
    }
}
