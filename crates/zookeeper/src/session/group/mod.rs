//! Changes many keys in one transaction: all steps that arrive while the last transaction is
//! unanswered go into the next one (group commit).
//!
//! The servers apply a transaction as a whole or not at all. If they refuse one of its steps, the
//! others are sent again without it.

mod merged;
mod size;
#[cfg(test)]
mod tests;
mod transactor;

use std::{
    collections::{HashMap, VecDeque},
    pin::pin,
    sync::Arc,
};

use futures_util::future::join_all;
use oncegate_core::{boxed, in_process, telemetry::ensemble::Operation};
use parking_lot::{Mutex, MutexGuard};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, oneshot},
    task::yield_now,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use zookeeper_client::MultiWriteResult;

use self::size::{FIRST_BYTES, GroupSize};
pub(super) use self::transactor::{Servers, Transactor};
use super::{
    limits::{MIN_BYTES, Proven, REQUEST_TIMEOUT},
    op::{self, Op},
    request_error::{Closed, Overdue, RequestError},
};

/// The queues for the transactions of a session. Ends of attempts have their own queue, because a payment
/// that has its response must not wait behind new ones. Deletions also have their own, because they come in
/// large batches.
#[derive(Debug)]
pub(super) struct Transactions {
    ends: Queue,
    deletions: Queue,
    others: Queue,
}

/// The steps that wait for the next transaction. Clones share them.
#[derive(Clone, Debug)]
struct Queue {
    waiting: Arc<Mutex<VecDeque<Step>>>,
    /// Held by the task that sends. So only one transaction is unanswered at a time.
    turn: Arc<Semaphore>,
    size: Arc<GroupSize>,
}

/// The operations of one attempt that belong together.
#[derive(Debug)]
struct Step {
    ops: Ops,
    reply: oneshot::Sender<Reply>,
}

type Ops = Arc<[Op]>;

type Reply = Result<Vec<MultiWriteResult>, RequestError>;

/// The most steps in one transaction.
const MAX_STEPS: usize = 512;

/// With this many steps, a transaction costs the servers little more than its steps do.
pub(crate) const MANY_STEPS: usize = 64;

/// The most transactions that refused steps are split into.
const MAX_PARTS: usize = 64;

/// How often steps are refused together before they are split up.
const MAX_REFUSALS: usize = 2;

// === impl Transactions ===

impl Transactions {
    /// As many requests may be in flight when refused steps are split up.
    pub(super) const MAX_IN_FLIGHT: usize = 2 * MAX_PARTS;

    pub(super) fn new(proven: &Arc<Proven>) -> Self {
        let queue = |first| Queue::new(GroupSize::new(first, Arc::clone(proven)));
        Self { ends: queue(FIRST_BYTES), deletions: queue(MIN_BYTES), others: queue(FIRST_BYTES) }
    }

    /// How many bytes a batch of deletions should have.
    pub(super) fn max_deletion(&self) -> usize {
        self.deletions.size.next()
    }

    /// Applies all of `ops` or none. If they still wait when the session is `lost`, they are not sent.
    pub(super) async fn apply(
        &self,
        operation: Operation,
        ops: Vec<Op>,
        servers: impl Transactor,
        lost: &CancellationToken,
    ) -> Reply {
        let is_end = matches!(operation, Operation::MultiCommit | Operation::MultiRelease);
        let queue = if is_end {
            &self.ends
        } else if matches!(operation, Operation::MultiExpire) {
            &self.deletions
        } else {
            &self.others
        };
        let gives_up = async {
            tokio::select! {
                () = lost.cancelled() => "the session is lost",
                // The end of an attempt waits as long as the session lasts, because giving it up would lose a
                // response.
                () = sleep(REQUEST_TIMEOUT), if !is_end => "an earlier transaction has no reply",
            }
        };
        queue.apply(ops, servers, gives_up).await
    }
}

// === impl Queue ===

impl Queue {
    fn new(size: GroupSize) -> Self {
        Self { waiting: Arc::default(), turn: Arc::new(Semaphore::new(1)), size: Arc::new(size) }
    }

    /// Applies all of `ops` or none. If no transaction is unanswered, sends them at once.
    ///
    /// Takes the step back if it still waits when `gives_up` resolves or the caller is dropped.
    /// After that, its outcome is in doubt until the reply.
    async fn apply(
        &self,
        ops: Vec<Op>,
        servers: impl Transactor,
        gives_up: impl Future<Output = &'static str>,
    ) -> Reply {
        let ops = Ops::from(ops);
        let (reply, mut replied) = oneshot::channel();
        match self.push(Step { ops: Arc::clone(&ops), reply }) {
            Some(turn) => {
                tokio::spawn(in_process(boxed(|| self.clone().send_all(turn, servers))));
            }
            // Another task sends the step. Keeping `servers` during the wait would keep the session open.
            None => drop(servers),
        }
        let reply = tokio::select! {
            biased;
            reply = &mut replied => reply,
            reason = gives_up => {
                if self.take_back(&ops) {
                    return Err(RequestError::NotSent(reason));
                }
                replied.await
            }
        };
        reply.unwrap_or_else(|_dropped| Err(RequestError::InDoubt(Arc::new(Closed))))
    }

    /// Returns the turn to send if nobody has it.
    fn push(&self, step: Step) -> Option<OwnedSemaphorePermit> {
        let mut waiting = self.lock();
        waiting.push_back(step);
        Arc::clone(&self.turn).try_acquire_owned().ok()
    }

    /// Removes a step. False if it was sent.
    fn take_back(&self, ops: &Ops) -> bool {
        let mut waiting = self.lock();
        let place = waiting.iter().position(|step| Arc::ptr_eq(&step.ops, ops));
        place.and_then(|place| waiting.remove(place)).is_some()
    }

    async fn send_all(self, turn: OwnedSemaphorePermit, servers: impl Transactor) {
        let mut turn = Some(turn);
        while turn.is_some() {
            // One packet of replies wakes many tasks. Their next steps can travel together.
            yield_now().await;
            let steps = self.next(&mut turn);
            if steps.is_empty() {
                return;
            }
            settle(steps, &servers, &self.size).await;
            // A yield costs a system call, so it isn't worth making without a step.
            end_turn_if_empty(&self.lock(), &mut turn);
        }
    }

    /// Takes the steps of the next transaction. If there are none, gives up the `turn`.
    fn next(&self, turn: &mut Option<OwnedSemaphorePermit>) -> Vec<Step> {
        let mut waiting = self.lock();
        let mut steps = Vec::new();
        while steps.is_empty() && !waiting.is_empty() {
            let count = fitting(&waiting, self.size.next());
            steps.extend(waiting.drain(..count).filter(|step| !step.reply.is_closed()));
        }
        if steps.is_empty() {
            end_turn_if_empty(&waiting, turn);
        }
        steps
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Step>> {
        self.waiting.lock()
    }
}

/// The turn is given up while the queue is locked, so that the next step finds it free.
fn end_turn_if_empty(
    waiting: &MutexGuard<'_, VecDeque<Step>>,
    turn: &mut Option<OwnedSemaphorePermit>,
) {
    if waiting.is_empty() {
        *turn = None;
    }
}

/// How many of the first steps can share a transaction. At least one.
fn fitting(waiting: &VecDeque<Step>, max_bytes: usize) -> usize {
    let count = waiting.len().min(MAX_STEPS);
    if count == 1 {
        return 1;
    }
    // Whether the node at each path is changed, or only checked.
    let (mut changes, mut bytes) = (HashMap::<&str, bool>::with_capacity(3 * count), 0);
    for (place, step) in waiting.iter().take(count).enumerate() {
        bytes += op::size(&step.ops);
        // Two steps of one key stay apart: the token of an attempt is the number of its
        // transaction. And a refusal must not come from the effects of another step.
        let conflicts = |op: &Op| changes.get(op.path()).is_some_and(|it| *it || op.changes());
        if place > 0 && (bytes > max_bytes || step.ops.iter().any(conflicts)) {
            return place;
        }
        for op in step.ops.iter() {
            *changes.entry(op.path()).or_default() |= op.changes();
        }
    }
    count
}

/// Sends the steps together. If they are refused, finds out which of them is to blame.
async fn settle(mut steps: Vec<Step>, servers: &impl Transactor, size: &GroupSize) {
    for _ in 0..MAX_REFUSALS {
        steps = apply_once(steps, servers, size).await;
        if steps.is_empty() {
            return;
        }
    }
    let (length, mut parts) = (steps.len().div_ceil(MAX_PARTS), Vec::new());
    while !steps.is_empty() {
        let mut part: Vec<Step> = steps.drain(..length.min(steps.len())).collect();
        parts.push(async move {
            while !part.is_empty() {
                part = apply_once(part, servers, size).await;
            }
        });
    }
    join_all(parts).await;
}

/// Sends the steps in one transaction. Returns those that must be sent again, because the servers
/// refused another one.
async fn apply_once(
    mut steps: Vec<Step>,
    servers: &impl Transactor,
    size: &GroupSize,
) -> Vec<Step> {
    let bytes = steps.iter().map(|step| op::size(&step.ops)).sum();
    let mut reply = pin!(servers.apply(steps.iter().map(|step| Arc::clone(&step.ops)).collect()));
    let Ok(reply) = timeout(REQUEST_TIMEOUT, &mut reply).await else {
        answer_all(steps, &RequestError::InDoubt(Arc::new(Overdue)));
        // Later steps would only wait behind this transaction. Even if it is refused, its steps are
        // not sent again: their attempts already find out what happened.
        drop(reply.await);
        return Vec::new();
    };
    match &reply {
        Err(RequestError::InDoubt(_)) => size.lost(bytes),
        Ok(_) | Err(RequestError::Refused { .. }) => size.accepted(bytes),
        Err(RequestError::NotSent(_)) => {}
    }
    match reply {
        Ok(results) => {
            let mut results = results.into_iter();
            for step in steps {
                let own = results.by_ref().take(step.ops.len()).collect();
                step.answer(Ok(own));
            }
        }
        Err(RequestError::Refused { index, error })
            if let Some((place, index)) = find(&steps, index) =>
        {
            let blamed = steps[place].ops[index].clone();
            // Others that check the same version would be refused in the same way.
            let refused = steps.extract_if(.., |step| step.ops.contains(&blamed));
            for step in refused {
                let own = step.ops.iter().position(|op| *op == blamed).unwrap_or(index);
                step.answer(Err(RequestError::Refused { index: own, error: error.clone() }));
            }
            return steps;
        }
        Err(error) => answer_all(steps, &error),
    }
    Vec::new()
}

/// The place of the step that has the operation `index` of the transaction, and the operation's
/// index in this step.
fn find(steps: &[Step], mut index: usize) -> Option<(usize, usize)> {
    for (place, step) in steps.iter().enumerate() {
        match index.checked_sub(step.ops.len()) {
            Some(rest) => index = rest,
            None => return Some((place, index)),
        }
    }
    None
}

fn answer_all(steps: Vec<Step>, error: &RequestError) {
    for step in steps {
        step.answer(Err(error.clone()));
    }
}

// === impl Step ===

impl Step {
    fn answer(self, reply: Reply) {
        // The attempt may have been aborted.
        drop(self.reply.send(reply));
    }
}
