//! Finishes the requests in flight and closes the ledger before the process ends.

use std::{sync::Arc, time::Duration};

use oncegate_ledger::Ledger;
use oncegate_tower::{
    arbiter::{Arbiter, Quota},
    counts::Tally,
};
use tokio::{
    select,
    time::{Instant, sleep, sleep_until},
};
use tokio_util::sync::CancellationToken;

use super::{
    signals::{Signals, stop_requested},
    workers::Workers,
};

/// What must be finished before the process ends.
#[derive(Debug)]
pub(super) struct Unfinished {
    pub(super) workers: Workers,
    pub(super) arbiter: Arbiter,
    pub(super) tally: Tally,
    pub(super) ledger: Arc<dyn Ledger>,
    /// Each request with a key has a share of it, from its body to its answer.
    pub(super) buffered: Quota,
    pub(super) limits: oncegate_tower::common::Deadlines,
}

/// What a stop has lost.
#[derive(Debug)]
pub(super) struct Losses {
    responses: usize,
    /// Whether the ledger has stored every outcome that it got.
    is_closed: bool,
    /// See [`Ledger::unsafe_writes`].
    unsafe_writes: Option<&'static str>,
}

/// Waits for requests until the deadline, or until a signal to stop.
struct Drain<'a> {
    arbiter: &'a Arbiter,
    /// Closes the connections early.
    skip: CancellationToken,
    signals: &'a mut Signals,
    deadline: Instant,
    /// Whether the next signal to stop changes nothing. After a new process has taken over, systemd
    /// sends the first one to both.
    is_replaced: bool,
}

/// After this time without a request with a key, no more will come: idle connections are closed, and
/// the others end with their request.
const QUIET: Duration = Duration::from_secs(2);

// === impl Unfinished ===

impl Unfinished {
    /// Resolves when everything is finished or its time is over.
    ///
    /// If a new process has replaced this one, it waits for the ledger. So the ledger closes as soon as
    /// only requests without keys are left, which can take much longer.
    pub(super) async fn finish(self, signals: &mut Signals, is_replaced: bool) -> Losses {
        let Self { mut workers, arbiter, tally, ledger, buffered, limits } = self;
        let lost_before = arbiter.lost_responses();
        workers.stop();
        let deadline = Instant::now() + limits.drain;
        let skip = workers.skip_drain();
        let mut drain = Drain { arbiter: &arbiter, skip, signals, deadline, is_replaced };
        let finished = async {
            select! {
                () = workers.drained() => {}
                () = keys_finished(&buffered), if is_replaced => {}
            }
            // Also waits for requests whose clients hung up.
            arbiter.finish().await;
            tally.flush().await;
        };
        drain.wait(finished).await;
        // With a time limit, because a file that can't be written may never recover.
        let is_closed = select! {
            is_closed = ledger.close_by(limits.close, drain.deadline) => is_closed,
            () = drain.signalled() => ledger.close_by(limits.close, Instant::now()).await,
        };
        if !is_closed {
            tracing::error!(
                "ledger could not be closed in time, outcomes that it could not store are unknown"
            );
        }
        drain.wait(workers.drained()).await;
        let responses = arbiter.lost_responses() - lost_before;
        Losses { responses, is_closed, unsafe_writes: ledger.unsafe_writes() }
    }
}

async fn keys_finished(buffered: &Quota) {
    const STEP: Duration = Duration::from_millis(50);
    let mut quiet = Duration::ZERO;
    while quiet < QUIET {
        sleep(STEP).await;
        quiet = if buffered.held() == 0 { quiet + STEP } else { Duration::ZERO };
    }
}

// === impl Losses ===

impl Losses {
    /// `None` if nothing was lost.
    pub(super) fn describe(&self) -> Option<String> {
        let mut parts = Vec::new();
        match self.responses {
            0 => {}
            1 => parts.push("1 call lost its response".to_owned()),
            calls => parts.push(format!("{calls} calls lost their responses")),
        }
        if !self.is_closed {
            parts.push("the ledger could not store the last outcomes".to_owned());
        }
        if !parts.is_empty() {
            parts.push("see `oncegate keys list --state unknown`".to_owned());
        }
        if let Some(reason) = self.unsafe_writes {
            parts.push(format!("a failover can lose the last writes, because {reason}"));
        }
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}

// === impl Drain ===

impl Drain<'_> {
    /// Resolves with a signal to stop at once, and moves the deadline to that time.
    async fn signalled(&mut self) {
        if self.is_replaced {
            stop_requested(self.signals).await;
            self.is_replaced = false;
        }
        stop_requested(self.signals).await;
        self.deadline = Instant::now();
    }

    /// Waits until the requests are `finished`. When the time is over or a signal to stop comes, aborts
    /// the remaining ones, whose outcomes are then unknown, and closes their connections.
    async fn wait(&mut self, finished: impl Future<Output = ()>) {
        tokio::pin!(finished);
        select! {
            biased;
            () = &mut finished => return,
            () = sleep_until(self.deadline) => {}
            () = self.signalled() => {}
        }
        let attempts = self.arbiter.abort();
        self.skip.cancel();
        tracing::warn!(attempts, "drain timed out, aborting remaining requests");
        finished.await;
    }
}
