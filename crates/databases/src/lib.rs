//! The ledger of any number of gateways in PostgreSQL, Redis or etcd: one protocol over three drivers.
//!
//! The durable intent keeps a key from running twice. Sessions only separate *in progress* from
//! *unknown*, and they are ordinary rows. Each batch of a session raises the counter in its row, which
//! renews its lease, blocks its late batches and reveals lost writes. `docs/internals/protocol.md` lists the rows.
//!
//! | folder | job |
//! |---|---|
//! | `keys` | Begins and ends the attempts of a key. |
//! | `session` | Sends the batches, keeps the lease, and checks each new server in a roll call. |
//! | `write_back` | Remembers what a failover can lose, and merges it with what the new server has. |
//! | `primaries` | Chooses between two servers that both take writes. |
//! | `rules` | Keeps the key rules of all gateways in step. |
//! | `operator` | Serves the admin API and the commands. |
//! | `store` | Defines the rows, and what a database must offer. |
//! | `drivers` | Talks to PostgreSQL, Redis and etcd, and recognises their promotions and standbys. |
//!
//! The first three keep the promises, so read them first. Of the other files, `core.rs` has what all parts share, and
//! `trouble.rs` the reasons for a 503. `time.rs` compares all clocks, so that a wrong one expires no key early. Leases
//! need only durations.

// Without a database, nothing of it is of use.
#![cfg(any(feature = "postgres", feature = "redis", feature = "etcd"))]

mod backend;
mod core;
pub mod drivers;
mod keys;
mod operator;
mod primaries;
mod rules;
mod section;
mod session;
mod settings;
mod store;
#[cfg(any(test, feature = "testing"))]
#[allow(clippy::panic, clippy::unwrap_used, reason = "tests may panic")]
pub mod testing;
#[cfg(test)]
pub(crate) mod tests;
mod time;
mod trouble;
mod write_back;

use std::{sync::Arc, time::Duration};

use oncegate_core::{
    BoxError, boxed,
    domain::{KeyId, Record, Timestamp},
    in_process, telemetry,
};
use oncegate_ledger::{
    Begin, Begun, BoxFuture, Candidates, KeyRules, Ledger, LedgerError, Side,
    lifecycle::state::State,
};
use tokio::{
    runtime::{self, Handle, Runtime},
    time::{Instant, timeout, timeout_at},
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use self::{
    core::{Core, closed},
    keys::{begin, look, poll, sweep},
    rules::follow,
    session::{lane::Lane, monitor},
    trouble::Trouble,
};
pub(crate) use self::{
    operator::{
        admin::{accept_loss, amend_rules, identity, init, inventory, rebind},
        examine::{assess, examine},
    },
    settings::Settings,
};
pub use self::{
    section::{Configured, Database, WRITE_BACK, refuse_write_back},
    settings::{AfterRestart, Options},
};
#[cfg(test)]
use self::{
    settings::{MAX_STORED_BODY, ROLL_CALL},
    store::Driver,
};

/// An open ledger. See the [module docs](self).
///
/// Dropping it stops it at once. Only [`close`](Ledger::close) stores its ends and ends its sessions.
#[derive(Debug)]
pub(crate) struct Shared {
    core: Arc<Core>,
    sessions: TaskTracker,
    /// Cancels all tasks that never end by themselves.
    stopped: CancellationToken,
    /// Sessions have a thread of their own, so that a busy gateway does not delay their batches.
    runtime: Option<Runtime>,
}

/// How long the sessions have for their ends, even after a deadline.
const LAST_BATCH: Duration = Duration::from_millis(2500);

// === impl Shared ===

impl Shared {
    /// Waits until the ledger is available, but not for a person, and only for `settings.timeout` and a
    /// roll call. After that, it goes on trying.
    ///
    /// # Errors
    ///
    /// Only if the configuration or the settings of the store must change.
    pub(crate) async fn open(settings: Settings) -> Result<Self, BoxError> {
        #[cfg(feature = "testing")]
        if oncegate_core::simulation::Process::current().is_some() {
            return Ok(Self::start(settings, &Handle::current()).opened().await?);
        }
        oncegate_ledger::names::learn(settings.driver.names()).await;
        let mut builder = runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).thread_name("ledger").enable_all().build()?;
        let mut ledger = Self::start(settings, runtime.handle());
        ledger.runtime = Some(runtime);
        Ok(ledger.opened().await?)
    }

    fn start(settings: Settings, runtime: &Handle) -> Self {
        telemetry::shared::register();
        let core = Core::new(settings, runtime.clone());
        let (sessions, stopped) = (TaskTracker::new(), CancellationToken::new());
        for slot in 0..core.lanes.len() {
            let session = session::run(Arc::clone(&core), slot);
            let session = stopped.clone().run_until_cancelled_owned(session);
            drop(sessions.spawn_on(in_process(session), runtime));
        }
        sessions.close();
        let tasks: [BoxFuture<'static, ()>; 5] = [
            Box::pin(primaries::run(Arc::clone(&core))),
            Box::pin(monitor::run(Arc::clone(&core))),
            Box::pin(follow::run(Arc::clone(&core))),
            Box::pin(sweep::run(Arc::clone(&core))),
            Box::pin(poll::run(Arc::clone(&core))),
        ];
        for task in tasks {
            drop(runtime.spawn(in_process(core.closed.clone().run_until_cancelled_owned(task))));
        }
        Self { core, sessions, stopped, runtime: None }
    }

    async fn opened(self) -> Result<Self, Trouble> {
        let settings = &self.core.settings;
        let first_trouble = async {
            for lane in &self.core.lanes {
                let mut view = lane.view.subscribe();
                let view = view.wait_for(|view| !view.as_ref().is_err_and(Trouble::is_brief)).await;
                if let Ok(Err(trouble)) = view.as_deref() {
                    return Some(trouble.clone());
                }
            }
            None
        };
        match timeout(settings.timeout + settings.roll_call, first_trouble).await {
            Ok(Some(trouble)) if trouble.is_final() => {
                // A session that is left would block the next roll call.
                self.close().await;
                Err(trouble)
            }
            Ok(_) | Err(_) => Ok(self),
        }
    }

    /// Runs a call on the ledger's runtime, which owns the connections. Cancelling it changes nothing.
    fn run<T, E, F>(&self, call: impl FnOnce(Arc<Core>) -> F) -> BoxFuture<'_, Result<T, E>>
    where
        T: Send + 'static,
        E: From<LedgerError> + Send + 'static,
        F: Future<Output = Result<T, E>> + Send + 'static,
    {
        let task = self.core.spawn(call(Arc::clone(&self.core)));
        Box::pin(async { task.await.unwrap_or_else(|_stopped| Err(closed().into())) })
    }

    /// Logs what a close has left undone.
    fn report_end(&self, is_in_time: bool) {
        let mut seen = self.core.seen();
        let undone = match (is_in_time, &seen.behind, &seen.unconfirmed) {
            (true, _, None) => return,
            (true, _, Some(reason)) => {
                tracing::warn!(
                    reason,
                    "could not confirm that a standby has the last writes; a failover now can lose them"
                );
                "no standby has confirmed them"
            }
            (false, Some(reason), _) => {
                tracing::error!(
                    reason,
                    "could not hand the last writes to a standby within drain_timeout; a failover now can \
                     lose them, and their keys can then run again"
                );
                "a standby lacks them"
            }
            (false, None, _) => {
                tracing::error!(
                    "could not end the sessions, because the store is away; after a failover, the other \
                     gateways can need `oncegate doctor`, and then `oncegate ledger accept-loss`"
                );
                "the store was away"
            }
        };
        seen.undone = Some(undone);
    }

    /// Acts like `kill -9`: aborts all calls, and writes nothing more.
    fn stop(&self) {
        self.stopped.cancel();
        self.core.closing.cancel();
        self.core.closed.cancel();
        self.core.lanes.iter().for_each(Lane::close);
    }
}

impl Ledger for Shared {
    fn begin(&self, begin: Begin) -> BoxFuture<'_, Result<Begun, LedgerError>> {
        Box::pin(async { Ok(begin::begin(&self.core, Candidates::only(begin)).await?.1) })
    }

    fn begin_either(&self, ids: Candidates) -> BoxFuture<'_, Result<(Side, Begun), LedgerError>> {
        boxed(|| begin::begin(&self.core, ids))
    }

    fn completed(&self, key: KeyId) -> BoxFuture<'_, Result<Option<Arc<Record>>, LedgerError>> {
        Box::pin(async move {
            let state = look::find(&self.core, key).await?.into_state(&self.core);
            Ok(if let State::Completed(record) = state { Some(Arc::new(record)) } else { None })
        })
    }

    fn may_have(&self, key: KeyId) -> BoxFuture<'_, Result<bool, LedgerError>> {
        Box::pin(async move {
            let state = look::find(&self.core, key).await?.into_state(&self.core);
            Ok(!matches!(state, State::Absent))
        })
    }

    fn may_have_since(
        &self,
        key: KeyId,
        arrival: Instant,
    ) -> BoxFuture<'_, Result<bool, LedgerError>> {
        Box::pin(async move {
            let found = look::find(&self.core, key).await?;
            Ok(!matches!(found.into_state_for(|| arrival.elapsed(), &self.core), State::Absent))
        })
    }

    fn remaining(&self, record: &Record) -> Duration {
        record.expires_at.since(self.core.time.latest())
    }

    fn latest_time(&self) -> Option<Timestamp> {
        Some(self.core.time.latest())
    }

    fn generation(&self) -> u64 {
        self.core.history.token_base().wrapping_add(self.core.erasures())
    }

    fn change_rules(&self, rules: Arc<dyn KeyRules>) -> BoxFuture<'_, Result<(), BoxError>> {
        self.run(async |core| Ok(follow::change(&core, rules).await?))
    }

    fn identity(&self) -> BoxFuture<'_, Option<String>> {
        Box::pin(async { self.core.settings.key_rules.id.opened().map(|id| id.to_string()) })
    }

    fn health(&self) -> Result<(), LedgerError> {
        if self.core.closing.is_cancelled() {
            return Err(closed());
        }
        Ok(self.core.usable().map(drop)?)
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            self.close_by(Duration::ZERO, Instant::now()).await;
        })
    }

    /// Its own limits end it in time.
    fn close_by(&self, _limit: Duration, deadline: Instant) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let core = &self.core;
            core.closing.cancel();
            for lane in &core.lanes {
                lane.revoke();
                lane.withdraw(Trouble::NoSession);
            }
            core.tasks.close();
            let until = deadline.max(Instant::now() + core.settings.timeout);
            let has_stored = timeout_at(until, core.tasks.wait()).await.is_ok();
            core.closed.cancel();
            core.wake_sessions();
            let until = until.max(Instant::now() + LAST_BATCH);
            self.report_end(timeout_at(until, self.sessions.wait()).await.is_ok());
            self.stop();
            has_stored
        })
    }

    fn unsafe_writes(&self) -> Option<&'static str> {
        self.core.seen().undone
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.stop();
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
