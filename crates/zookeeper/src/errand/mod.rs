//! Runs the work for a request in the caller's task, and in a task of the ledger once the caller
//! has left. So a write usually needs neither a task nor a hand-over to the ledger's thread.

mod relay;

use std::{
    pin::Pin,
    task::{Context, Waker},
};

use oncegate_core::{boxed, in_process};
use oncegate_ledger::BoxFuture;
use tokio::runtime::Handle;

/// Runs to its end even if it is dropped.
pub(crate) struct Errand {
    /// The ledger's.
    runtime: Handle,
    /// `None` once it has ended or panicked.
    rest: Option<BoxFuture<'static, ()>>,
}

impl Errand {
    pub(crate) fn new<F>(runtime: Handle, make: impl FnOnce() -> F) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        Self { runtime, rest: Some(boxed(|| in_process(make()))) }
    }

    /// Runs it up to its first wait.
    pub(crate) fn start(&mut self) {
        self.advance(Waker::noop());
    }

    /// Awaits `wait`, and meanwhile does the work that it waits for.
    pub(crate) async fn during<T>(&mut self, mut wait: Pin<&mut impl Future<Output = T>>) -> T {
        std::future::poll_fn(|cx| {
            let relayed = relay::waker(cx.waker(), &self.runtime);
            self.advance(relayed.as_ref().unwrap_or(cx.waker()));
            wait.as_mut().poll(cx)
        })
        .await
    }

    fn advance(&mut self, waker: &Waker) {
        let Some(mut rest) = self.rest.take() else { return };
        // Its timers, tasks and connections must outlive the caller's runtime.
        let _entered = self.runtime.enter();
        let polled = rest.as_mut().poll(&mut Context::from_waker(waker));
        self.rest = polled.is_pending().then_some(rest);
    }
}

impl Drop for Errand {
    fn drop(&mut self) {
        if let Some(rest) = self.rest.take() {
            drop(self.runtime.spawn(in_process(rest)));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{pin::pin, sync::mpsc, time::Duration};

    use tokio::{
        runtime::{Builder, Runtime},
        sync::oneshot,
        task::{JoinSet, yield_now},
        time::sleep,
    };

    use super::*;

    fn runtimes() -> (Runtime, Runtime) {
        let ledger = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        (ledger, Builder::new_current_thread().enable_all().build().unwrap())
    }

    #[test]
    fn work_goes_on_after_its_caller_and_the_callers_runtime_have_ended() {
        let (ledger, caller) = runtimes();
        let ((go, gone), (end, ended)) = (oneshot::channel(), mpsc::channel());
        let mut errand = Errand::new(ledger.handle().clone(), || async move {
            let timer = sleep(Duration::from_millis(1));
            gone.await.unwrap();
            timer.await;
            end.send(()).unwrap();
        });
        caller.block_on(async move { errand.during(pin!(yield_now())).await });
        drop(caller);
        go.send(()).unwrap();
        ended.recv().unwrap();
    }

    #[test]
    fn replies_from_another_thread_reach_all_callers_of_one_runtime_after_another() {
        for _ in 0..2 {
            let (ledger, caller) = runtimes();
            let mut callers = JoinSet::new();
            for _ in 0..500 {
                let (end, ended) = oneshot::channel();
                let mut errand = Errand::new(ledger.handle().clone(), || async move {
                    for _ in 0..3 {
                        tokio::spawn(async {}).await.unwrap();
                    }
                    end.send(()).unwrap();
                });
                let wait = async move { errand.during(pin!(ended)).await.unwrap() };
                callers.spawn_on(wait, caller.handle());
            }
            assert_eq!(caller.block_on(callers.join_all()).len(), 500);
        }
    }
}
