//! What the parts of a ledger in an ensemble share.

use std::{fmt, sync::Arc};

use oncegate_core::{domain::FencingToken, in_process, telemetry::ensemble};
use oncegate_ledger::{CancelSafe, LedgerError, Reporting, codec::Codec};
use tokio::time::{Instant, timeout_at};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{
    attempt::begin::new_keys::NewKeys,
    contention::Contention,
    erasures::known::Erasures,
    heap::Heap,
    hints::{listed::ListedHints, order::UnknownSince, pending::PendingHints},
    paths::Layout,
    records::Records,
    session::{
        Session, kdc::KDC, pool::SessionPool, request_error::RequestError, root::Root,
        time::ServerTime,
    },
    settings::{Auth, Settings},
    tls::Tls,
};

pub(super) struct Core {
    pub(super) settings: Settings,
    pub(super) layout: Layout,
    /// For the values of nodes.
    pub(super) codec: Codec,
    pub(super) sessions: Arc<SessionPool>,
    /// Cancelled once no attempt can begin anymore.
    pub(super) closing: CancellationToken,
    /// Tasks that a close waits for: ends of attempts, and the cleanup of failed ones.
    pub(super) ends: TaskTracker,
    /// Counts the tasks whose keys can become unknown if the sessions end before them.
    pub(super) outcomes: TaskTracker,
    /// The sessions' runtime. It also runs the attempts that no caller waits for.
    runtime: tokio::runtime::Handle,
    pub(super) contention: Contention,
    /// Follows the election of the sweeper.
    pub(super) sweeping: Reporting,
    /// Follows the election among the gateways with a record store.
    pub(super) moving: Reporting,
    pub(super) erasures: Erasures,
    pub(super) heap: Heap,
    pub(super) new_keys: NewKeys,
    pub(super) records: Option<Arc<Records>>,
    pub(super) unknown_since: UnknownSince,
    pub(super) listed_hints: ListedHints,
    pub(super) pending_hints: PendingHints,
}

// === impl Core ===

impl Core {
    pub(super) fn new(
        settings: Settings,
        tls: Option<Arc<Tls>>,
        runtime: tokio::runtime::Handle,
    ) -> Arc<Self> {
        let layout = Layout::new(&settings.ensemble.root);
        ensemble::register(layout.root());
        // The series of the alert exists before any server leaves.
        oncegate_core::telemetry::stray::server_has_left("", false);
        let sessions = SessionPool::new(settings.clone(), layout.clone(), tls);
        let records = settings.records.clone();
        let time = Arc::clone(&sessions.time);
        let codec = settings.key_rules.codec().clone();
        Arc::new(Self {
            records: records.map(|store| Records::new(store, layout.clone(), time, codec.clone())),
            codec: codec.with_summary(),
            sessions,
            sweeping: Reporting::new(settings.ensemble.session_timeout),
            moving: Reporting::new(settings.ensemble.session_timeout),
            settings,
            layout,
            closing: CancellationToken::new(),
            ends: TaskTracker::new(),
            outcomes: TaskTracker::new(),
            runtime,
            contention: Contention::default(),
            erasures: Erasures::default(),
            heap: Heap::default(),
            new_keys: NewKeys::default(),
            unknown_since: UnknownSince::default(),
            listed_hints: ListedHints::default(),
            pending_hints: PendingHints::default(),
        })
    }

    pub(super) fn time(&self) -> &ServerTime {
        &self.sessions.time
    }

    /// Changes whenever a response that was read earlier may be gone.
    pub(super) fn generation(&self) -> u64 {
        self.sessions.history.generation().wrapping_add(self.erasures.count())
    }

    /// The token of a transaction. Transaction numbers grow over all keys and leaders.
    pub(super) fn token(&self, zxid: i64) -> FencingToken {
        let base = self.sessions.history.token_base();
        FencingToken::new(base.saturating_add(u64::try_from(zxid).unwrap_or_default()))
    }

    /// The key rules as this session knows them. Usually asks no server.
    pub(super) async fn root(&self, session: &Session) -> Result<Arc<Root>, RequestError> {
        session.root.get(&session.client, &self.layout, &self.settings.key_rules).await
    }

    /// Fails if the session or the servers' heap has no room for a new key.
    pub(super) fn check_room(&self, session: &Session) -> Result<(), LedgerError> {
        session.check_room()?;
        self.heap.check_room(self.settings.key_rules.heap())
    }

    /// Work that runs to its end, even if its caller leaves.
    pub(super) fn cancel_safe<F>(&self, make: impl FnOnce() -> F) -> CancelSafe<()>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        CancelSafe::new(self.runtime.clone(), None, make)
    }

    /// Runs a task to its end, even if nobody waits for it. A close waits for it.
    pub(super) fn spawn_end(&self, end: impl Future<Output = ()> + Send + 'static) {
        drop(self.ends.spawn_on(in_process(end), &self.runtime));
    }

    pub(super) fn health(&self) -> Result<(), LedgerError> {
        if self.closing.is_cancelled() {
            return Err(closed());
        }
        if self.sessions.any().is_some() { Ok(()) } else { Err(self.unavailable()) }
    }

    /// Why no session answers.
    pub(super) fn unavailable(&self) -> LedgerError {
        // A request to the KDC that hangs now is newer than the last failure to open a session.
        let has_kerberos = self.settings.ensemble.has(Auth::KERBEROS);
        let kdc = KDC.trouble().filter(|_| has_kerberos).map(Arc::new);
        if let Some(trouble) = kdc.or_else(|| self.sessions.trouble()) {
            return LedgerError::Unavailable {
                reason: trouble.to_string(),
                source: Some(trouble as Arc<dyn std::error::Error + Send + Sync>),
            };
        }
        let reason = if self.sessions.any().is_some() {
            format!("the ensemble did not respond within {:?}", self.settings.timeout)
        } else {
            "there is no usable session with the ensemble".to_owned()
        };
        LedgerError::Unavailable { reason, source: None }
    }

    /// Stops without waiting. Attempts in flight lose their locks.
    pub(super) fn stop(&self) {
        self.closing.cancel();
        self.ends.close();
        self.sessions.stop();
    }

    /// Waits for outcomes until `deadline`, and for at least the ledger's timeout. Returns whether
    /// none is left.
    pub(super) async fn close(&self, deadline: Instant) -> bool {
        self.closing.cancel();
        self.ends.close();
        self.outcomes.close();
        let patience = Instant::now() + self.settings.timeout;
        let has_stored = timeout_at(deadline.max(patience), self.outcomes.wait()).await.is_ok();
        drop(timeout_at(patience, self.ends.wait()).await);
        self.sessions.close().await;
        has_stored
    }
}

pub(super) fn closed() -> LedgerError {
    LedgerError::Unavailable { reason: "the ledger is closed".to_owned(), source: None }
}

impl fmt::Debug for Core {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Core").field("sessions", &self.sessions).finish_non_exhaustive()
    }
}
