//! Runs a write in its caller's task, and in a task of the ledger once the caller has left.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use oncegate_core::boxed;
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::core::Core;

/// Runs to its end even if it is dropped, and a close waits for it. Unlike a task, it usually costs no
/// hand-over between threads.
pub(super) struct Errand<F: Future<Output: Send> + Send + 'static> {
    core: Arc<Core>,
    /// `None` once it has ended or panicked.
    rest: Option<(Pin<Box<F>>, TaskTrackerToken)>,
    /// What it has returned before the first poll.
    output: Option<Box<F::Output>>,
}

// === impl Errand ===

impl<F: Future<Output: Send> + Send + 'static> Errand<F> {
    pub(super) fn new(core: Arc<Core>, make: impl FnOnce() -> F) -> Self {
        Self { rest: Some((boxed(make), core.tasks.token())), output: None, core }
    }

    /// Runs it up to its first wait.
    pub(super) fn started(mut self) -> Self {
        if let Poll::Ready(output) = self.advance(&mut Context::from_waker(Waker::noop())) {
            self.output = Some(Box::new(output));
        }
        self
    }

    fn advance(&mut self, context: &mut Context<'_>) -> Poll<F::Output> {
        let (mut future, token) = self.rest.take().expect("an errand is not polled after its end");
        // Its timers and connections must outlive the caller's runtime.
        let _entered = self.core.runtime.enter();
        let polled = future.as_mut().poll(context);
        if polled.is_pending() {
            self.rest = Some((future, token));
        }
        polled
    }
}

impl<F: Future<Output: Send> + Send + 'static> Future for Errand<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        match self.output.take() {
            Some(output) => Poll::Ready(*output),
            None => self.advance(context),
        }
    }
}

impl<F: Future<Output: Send> + Send + 'static> Drop for Errand<F> {
    fn drop(&mut self) {
        if let Some((future, _token)) = self.rest.take() {
            // The output can be a hold. It begins its release before a close stops waiting.
            drop(self.core.spawn(async move { drop(future.await) }));
        }
    }
}
