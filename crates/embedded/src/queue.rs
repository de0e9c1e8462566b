//! Operations that wait for the writer. The table of locks allows at most one per key.

use std::{mem, time::Duration};

use parking_lot::{Condvar, Mutex, MutexGuard};

use super::operation::Operation;

#[derive(Debug, Default)]
pub(super) struct Queue {
    state: Mutex<State>,
    arrived: Condvar,
}

#[derive(Debug, Default)]
struct State {
    operations: Vec<Operation>,
    /// The file has to be reopened, because a read failed.
    reopen: bool,
    stage: Stage,
    /// The writer sleeps until this many operations wait. Only the last of them wakes it.
    awaited: Option<usize>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Open,
    /// New operations are still applied.
    Closing,
    /// New operations are dropped.
    Sealed,
}

/// How long the first operation waits for others.
///
/// Callers that were just answered tend to come back at once. Without a delay, the first of them
/// would have a transaction, and an fsync, almost for itself.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct BatchDelay {
    /// Ends the delay early.
    pub(super) operations: usize,
    pub(super) max: Duration,
}

/// Work for the writer.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) operations: Vec<Operation>,
    pub(super) reopen: bool,
    pub(super) closing: bool,
}

// === impl Queue ===

impl Queue {
    /// Drops the operation if the queue is sealed.
    pub(super) fn push(&self, operation: Operation) {
        let mut state = self.state.lock();
        if state.stage == Stage::Sealed {
            // Dropping it frees a claim, or even ends a hold. That must not happen under this lock.
            drop(state);
            drop(operation);
            return;
        }
        state.operations.push(operation);
        self.wake(state);
    }

    pub(super) fn reopen(&self) {
        let mut state = self.state.lock();
        state.reopen = true;
        self.wake(state);
    }

    /// Ends the writer once the queue is empty.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        if state.stage == Stage::Open {
            state.stage = Stage::Closing;
        }
        self.wake(state);
    }

    /// Takes all waiting operations as one batch. Returns without any after `patience`, or when
    /// the queue is closed.
    pub(super) fn take(&self, patience: Duration, delay: BatchDelay) -> Batch {
        let mut state = self.wait(self.state.lock(), patience, 1);
        if !state.operations.is_empty() {
            state = self.wait(state, delay.max, delay.operations);
        }
        Batch {
            operations: mem::take(&mut state.operations),
            reopen: mem::take(&mut state.reopen),
            closing: state.stage != Stage::Open,
        }
    }

    pub(super) fn is_closing(&self) -> bool {
        self.state.lock().stage != Stage::Open
    }

    pub(super) fn waiting(&self) -> usize {
        self.state.lock().operations.len()
    }

    /// Takes all waiting operations at once. For the writer that is about to reopen the file, so a
    /// request for that is done, too.
    pub(super) fn drain(&self) -> Vec<Operation> {
        let mut state = self.state.lock();
        state.reopen = false;
        mem::take(&mut state.operations)
    }

    /// Seals the queue if it is empty. Returns whether it is sealed.
    pub(super) fn seal(&self) -> bool {
        let mut state = self.state.lock();
        if state.operations.is_empty() {
            state.stage = Stage::Sealed;
        }
        state.stage == Stage::Sealed
    }

    /// Sleeps until there are this many `operations` or something else to do, but not longer than
    /// `patience`.
    fn wait<'a>(
        &'a self,
        mut state: MutexGuard<'a, State>,
        patience: Duration,
        operations: usize,
    ) -> MutexGuard<'a, State> {
        if state.is_ready(operations) {
            return state;
        }
        state.awaited = Some(operations);
        self.arrived.wait_while_for(&mut state, |s| !s.is_ready(operations), patience);
        state.awaited = None;
        state
    }

    fn wake(&self, mut state: MutexGuard<'_, State>) {
        let awaited = state.awaited.is_some_and(|operations| state.is_ready(operations));
        if awaited {
            state.awaited = None;
        }
        drop(state);
        if awaited {
            self.arrived.notify_one();
        }
    }
}

// === impl State ===

impl State {
    fn is_ready(&self, operations: usize) -> bool {
        self.operations.len() >= operations || self.reopen || self.stage != Stage::Open
    }
}
