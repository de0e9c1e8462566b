//! Deletes expired keys: one gateway at a time, by the servers' time, at a limited rate.

mod key;

use std::{sync::Arc, time::Duration};

use oncegate_core::{in_process, telemetry};
use tokio::{
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval, sleep},
};

use super::{
    core::Core,
    election::elected,
    paths::Layout,
    session::{Session, request_error::RequestError, time::MAX_DRIFT},
};

const TARGET: &str = "oncegate::ledger::zookeeper::sweep";

/// How often to check whether this gateway is elected. The first pass comes after the first check.
const ELECTION_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// How many keys are swept at once. An expired key costs five round trips, two of them writes.
const MAX_CONCURRENT: usize = 16;

/// What a pass has found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Pass {
    pub(super) in_progress: u64,
    pub(super) completed: u64,
    pub(super) unknown: u64,
    pub(super) bytes: u64,
    pub(super) deleted: u64,
}

/// The keys that are being swept, and what was found under the others.
#[derive(Debug, Default)]
struct Progress {
    tasks: JoinSet<Result<Pass, RequestError>>,
    seen: Pass,
}

// === impl Progress ===

impl Progress {
    async fn finish_one(&mut self) -> Result<(), RequestError> {
        if let Some(Ok(pass)) = self.tasks.join_next().await {
            self.seen.add(pass?);
        }
        Ok(())
    }
}

// === impl Pass ===

impl Pass {
    fn add(&mut self, other: Self) {
        self.in_progress += other.in_progress;
        self.completed += other.completed;
        self.unknown += other.unknown;
        self.bytes += other.bytes;
        self.deleted += other.deleted;
    }
}

pub(super) fn start(core: &Arc<Core>, runtime: &tokio::runtime::Handle) {
    let core = Arc::clone(core);
    drop(runtime.spawn(in_process(async move {
        tokio::select! {
            () = run(&core) => {}
            () = core.closing.cancelled() => {}
        }
    })));
}

async fn run(core: &Arc<Core>) {
    let (mut was_elected, mut next) = (false, Instant::now());
    loop {
        sleep(ELECTION_CHECK_INTERVAL).await;
        let elected = elected(core).await;
        if let Some(session) = &elected {
            if Instant::now() >= next {
                if let Err(error) = pass(core, session).await {
                    tracing::warn!(target: TARGET, fault = %error, "sweep interrupted");
                }
                next = Instant::now() + core.settings.sweep.interval;
            }
        } else if was_elected {
            // Another gateway reports the totals now, and their sum over all gateways must be right.
            telemetry::record_stored(&telemetry::Stored::default());
        }
        if core.sweeping.is_off() {
            telemetry::sweep_stopped(false);
        }
        was_elected = elected.is_some();
    }
}

/// Sweeps every key once.
pub(super) async fn pass(core: &Arc<Core>, session: &Arc<Session>) -> Result<Pass, RequestError> {
    let mut progress = Progress::default();
    let walked = walk(core, session, &mut progress).await;
    // Finishes keys that were begun, because their locks would stay for a while.
    let mut ended = Ok(());
    while !progress.tasks.is_empty() {
        ended = ended.and(progress.finish_one().await);
    }
    let is_whole = walked?;
    ended?;
    let seen = progress.seen;
    if is_whole {
        telemetry::record_stored(&telemetry::Stored {
            in_progress: seen.in_progress,
            completed: seen.completed,
            unknown: seen.unknown,
            bytes: seen.bytes,
        });
        tracing::info!(target: TARGET, ?seen, "swept");
    }
    Ok(seen)
}

/// Goes through all shards. Returns false if it stopped before the last.
async fn walk(
    core: &Arc<Core>,
    session: &Arc<Session>,
    progress: &mut Progress,
) -> Result<bool, RequestError> {
    let mut ticks = interval(Duration::from_secs(1) / core.settings.sweep.rate.max(1));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for number in 0..Layout::SHARDS {
        let drift = core.time().drift();
        if drift > MAX_DRIFT {
            telemetry::sweep_stopped(true);
            tracing::error!(
                target: TARGET,
                ?drift,
                "clock differs too much from the ZooKeeper servers', sweep paused"
            );
            return Ok(false);
        }
        telemetry::sweep_stopped(false);
        let shard = core.layout.shard(number);
        let keys = session.client.children(&shard).await?.unwrap_or_default();
        for key in keys.iter().filter_map(|name| name.parse().ok()) {
            ticks.tick().await;
            if progress.tasks.len() == MAX_CONCURRENT {
                progress.finish_one().await?;
            }
            let paths = core.layout.key(&key);
            let (core, session) = (Arc::clone(core), Arc::clone(session));
            progress
                .tasks
                .spawn(in_process(async move { key::sweep(&core, &session, &paths).await }));
        }
    }
    Ok(true)
}
