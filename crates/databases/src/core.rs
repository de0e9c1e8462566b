//! What the parts of an open shared ledger have in common.

use std::{
    collections::HashSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use oncegate_core::{domain::KeyId, in_process, telemetry};
use oncegate_ledger::{CancelSafe, LedgerError, Reporting, UnknownIds, caller_limit};
use parking_lot::{Mutex, MutexGuard};
use tokio::{
    runtime::Handle,
    sync::{self, Notify, oneshot},
    time::{Instant, timeout_at},
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{
    keys::waiters::Waiters,
    primaries::survey::Survey,
    session::{
        lane::{Lane, View},
        pace::Load,
    },
    settings::Settings,
    store::{MAX_CHANGES, Status, connection::Connection, rows::SessionId},
    time::Time,
    trouble::Trouble,
    write_back::{history::History, known_sessions::KnownSessions},
};

#[derive(Debug)]
pub(super) struct Core {
    pub(super) settings: Settings,
    pub(super) lanes: Vec<Lane>,
    pub(super) history: History,
    pub(super) known_sessions: KnownSessions,
    /// The last look at all hosts.
    pub(super) survey: sync::Mutex<Option<Survey>>,
    /// Grows whenever a response that was read earlier may have been erased.
    erasures: AtomicU64,
    pub(super) time: Time,
    pub(super) load: Load,
    pub(super) waiters: Waiters,
    seen: Mutex<Seen>,
    /// Follows the election of the sweeper.
    pub(super) sweeping: Reporting,
    /// Wakes the monitor.
    pub(super) has_news: Notify,
    /// For all that is neither a session nor the monitor, one page at a time.
    side: sync::Mutex<Connection>,
    /// The last count of the unknown keys, and its time.
    pub(super) unknown: sync::Mutex<Option<(Instant, UnknownIds, i64)>>,
    /// Cancelled once no attempt can begin anymore.
    pub(super) closing: CancellationToken,
    /// Cancelled once no end is stored anymore. The sessions then end.
    pub(super) closed: CancellationToken,
    /// Attempts and decisions, which a close waits for.
    pub(super) tasks: TaskTracker,
    runtime: Handle,
}

/// What the monitor has seen last.
#[derive(Debug, Default)]
pub(super) struct Seen {
    /// With the time that it took.
    pub(super) status: Option<(Status, Duration)>,
    /// A session can have ended a second ago, or be missing because it is new.
    pub(super) live: HashSet<SessionId>,
    /// How many sessions share the store. Unlike `live`, it outlasts a failed round.
    pub(super) sessions: usize,
    /// Whether this gateway has the live session with the lowest name.
    pub(super) is_sweeper: bool,
    /// The gateways that a roll call has waited for too long.
    pub(super) silent: Option<String>,
    /// The servers that take writes, if the gateway can't choose one, or if the chosen one still lacks keys.
    pub(super) undecided: Option<String>,
    /// The servers of which one lacks keys of the other, and how long the gateway waits for their write-back.
    pub(super) awaited: Option<(String, Instant)>,
    /// The gateway's server, if the last survey has found only others.
    pub(super) missed: Option<String>,
    /// The last old primary on which gateways could serve until a survey found it.
    pub(super) rival: Option<String>,
    /// The last old primary that was fenced without a key of its own, and the server that has replaced it.
    pub(super) idle_fork: Option<(String, String)>,
    /// The servers that took writes when one last answered, if there were several.
    pub(super) several: Option<String>,
    /// The gateway's server, as it was when the gateway arrived.
    pub(super) arrived: Option<Status>,
    /// The gateway's server, if it was promoted or has only restarted since.
    pub(super) promoted: Option<Status>,
    /// Why the stopping gateway has last waited for a standby.
    pub(super) behind: Option<String>,
    /// Why it could not find out whether a standby has its writes.
    pub(super) unconfirmed: Option<String>,
    /// What the close has left undone.
    pub(super) undone: Option<&'static str>,
    /// The last trouble in the log.
    logged: Option<String>,
}

/// The shortest time that a server has for a batch.
const MIN_PATIENCE: Duration = Duration::from_secs(2);

pub(super) fn closed() -> LedgerError {
    LedgerError::Unavailable { reason: "the ledger is closed".to_owned(), source: None }
}

// === impl Seen ===

impl Seen {
    /// See [`Status::batch_limit`].
    pub(super) fn batch_limit(&self, batches: usize) -> usize {
        self.status.as_ref().map_or(MAX_CHANGES, |(status, _)| status.batch_limit(batches))
    }

    /// See [`Status::sweep_limit`].
    pub(super) fn sweep_limit(&self) -> usize {
        self.status.as_ref().map_or(MAX_CHANGES, |(status, _)| status.sweep_limit())
    }
}

// === impl Core ===

impl Core {
    pub(super) fn new(settings: Settings, runtime: Handle) -> Arc<Self> {
        let side = Connection::new(&*settings.driver, settings.timeout.max(MIN_PATIENCE));
        Arc::new(Self {
            lanes: (0..settings.options.sessions).map(|_| Lane::new()).collect(),
            history: History::default(),
            known_sessions: KnownSessions::default(),
            survey: sync::Mutex::default(),
            erasures: AtomicU64::new(0),
            time: Time::new(settings.clock.clone()),
            load: Load::default(),
            waiters: Waiters::default(),
            seen: Mutex::default(),
            sweeping: Reporting::new(settings.options.session_timeout),
            has_news: Notify::new(),
            side: sync::Mutex::new(side),
            unknown: sync::Mutex::default(),
            closing: CancellationToken::new(),
            closed: CancellationToken::new(),
            tasks: TaskTracker::new(),
            runtime,
            settings,
        })
    }

    /// A connection that leaves a hanging server while a lease still has time for another.
    pub(super) fn connect(&self) -> Connection {
        let patience = MIN_PATIENCE.max(self.settings.options.session_timeout / 3);
        Connection::new(&*self.settings.driver, patience)
    }

    pub(super) fn slot(&self, key: &KeyId) -> usize {
        usize::from(key.as_bytes()[31]) % self.lanes.len()
    }

    pub(super) fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock()
    }

    pub(super) fn is_live(&self, session: SessionId) -> bool {
        self.seen().live.contains(&session)
    }

    /// Whether the store was nearly full when the monitor last saw it.
    pub(super) fn is_nearly_full(&self) -> bool {
        self.seen().status.as_ref().is_some_and(|(status, _)| {
            status.capacity.is_some_and(|it| caller_limit::is_nearly_full(status.size, it))
        })
    }

    /// The view of any lane.
    pub(super) fn usable(&self) -> Result<Arc<View>, Trouble> {
        self.lanes
            .iter()
            .find_map(|lane| lane.usable().ok())
            .map_or_else(|| self.lanes[0].usable(), Ok)
    }

    /// Sets the gauge of the usable sessions.
    pub(super) fn count_sessions(&self) {
        telemetry::shared::sessions(self.lanes.iter().filter(|lane| lane.usable().is_ok()).count());
    }

    /// Waits until the lane has a view whose lease runs.
    pub(super) async fn view(&self, slot: usize, until: Instant) -> Result<Arc<View>, LedgerError> {
        let lane = &self.lanes[slot];
        let mut changes = None;
        loop {
            if self.closing.is_cancelled() {
                return Err(closed());
            }
            let trouble = match lane.usable() {
                Ok(view) if Instant::now() < until => return Ok(view),
                Ok(_) => return Err(self.unavailable(slot)),
                Err(trouble) => trouble,
            };
            let Some(changes) = &mut changes else {
                changes = Some(lane.view.subscribe());
                continue;
            };
            if timeout_at(until, changes.changed()).await.is_err() {
                return Err(trouble.into());
            }
        }
    }

    /// Why a lane has not answered in time.
    pub(super) fn unavailable(&self, slot: usize) -> LedgerError {
        self.lanes[slot].usable().map_or_else(LedgerError::from, |_| LedgerError::Unavailable {
            reason: format!("the store did not respond within {:?}", self.settings.timeout),
            source: None,
        })
    }

    /// The side connection, at the server of `view`.
    pub(super) async fn side(
        &self,
        view: &View,
    ) -> Result<sync::MutexGuard<'_, Connection>, Trouble> {
        let mut side = self.side.lock().await;
        side.ensure_at(&view.contact.server).await?;
        Ok(side)
    }

    /// Runs a task to its end on the ledger's runtime, even if its caller is dropped.
    pub(super) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (caller, output) = oneshot::channel();
        // If the caller has left, the task drops the output itself. Dropping a hold starts its release, so a
        // stopping gateway waits for that too.
        let task = async move { drop(caller.send(task.await)) };
        drop(self.tasks.spawn_on(in_process(task), &self.runtime));
        output
    }

    /// Work that runs to its end, even if its caller leaves. A close waits for it.
    pub(super) fn cancel_safe<F>(&self, make: impl FnOnce() -> F) -> CancelSafe<F::Output>
    where
        F: Future + Send + 'static,
    {
        CancelSafe::new(self.runtime.clone(), Some(self.tasks.token()), make)
    }

    /// Makes every session send a batch now, so that it notices a new head.
    pub(super) fn wake_sessions(&self) {
        self.lanes.iter().for_each(Lane::wake);
    }

    pub(super) fn count_erasure(&self) {
        self.erasures.fetch_add(1, Ordering::SeqCst);
    }

    pub(super) fn erasures(&self) -> u64 {
        self.erasures.load(Ordering::SeqCst)
    }

    /// Logs each trouble once, and its end.
    pub(super) fn report(&self, trouble: Option<&Trouble>) {
        let text = trouble.map(ToString::to_string);
        let mut seen = self.seen();
        if seen.logged == text || matches!(trouble, Some(Trouble::NoSession)) {
            return;
        }
        seen.logged.clone_from(&text);
        match (trouble, text) {
            (Some(Trouble::RollCall), Some(reason)) => tracing::info!(reason, "roll call"),
            (Some(trouble), Some(reason)) if trouble.is_brief() => {
                tracing::warn!(reason, "ledger is unavailable");
            }
            (_, Some(reason)) => tracing::error!(reason, "ledger is unavailable"),
            (_, None) => tracing::info!("ledger is available"),
        }
    }
}
