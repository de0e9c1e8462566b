//! A ledger in memory whose every step takes time, so that a test can interrupt it anywhere.

use std::{sync::Arc, time::Duration};

use oncegate_ledger::BoxFuture;
use tokio::{runtime::Handle, time::sleep};
use tokio_util::task::TaskTracker;

use crate::{
    core::{Core, Driver},
    driver::apply,
    operation::Operation,
};

/// Applies each operation after `latency` of tokio's clock, and answers it after `latency` again.
/// So a sweep over all moments finds every order.
#[derive(Debug)]
pub(crate) struct Delayed {
    latency: Duration,
    runtime: Handle,
    tasks: TaskTracker,
}

// === impl Delayed ===

impl Delayed {
    pub(crate) fn new(latency: Duration) -> Self {
        Self { latency, runtime: Handle::current(), tasks: TaskTracker::new() }
    }
}

impl Driver for Delayed {
    fn submit(&self, core: &Arc<Core>, operation: Operation) {
        let (core, latency) = (Arc::clone(core), self.latency);
        let work = async move {
            sleep(latency).await;
            let applied = apply(&core, operation);
            sleep(latency).await;
            if let Some(operation) = applied {
                core.complete(operation);
            }
        };
        drop(self.tasks.spawn_on(work, &self.runtime));
    }

    fn close(&self) {
        self.tasks.close();
    }

    fn closed<'a>(&'a self, core: &'a Core) -> BoxFuture<'a, ()> {
        Box::pin(async {
            self.tasks.wait().await;
            core.shut_down();
        })
    }

    fn delay_read(&self) -> BoxFuture<'_, ()> {
        Box::pin(sleep(self.latency))
    }
}
