//! Shows keys to an operator, and makes the operator's decisions.

mod decide;
mod erase;
mod force;
mod list;
mod scan;
mod unknown;

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{FencingToken, KeyId, Probed, Record, StoredResponse};
use oncegate_ledger::{
    Amendment, BoxFuture, Counts, DecideError, Entry, EraseError, KeyState, LedgerError,
    LedgerStatus, ListError, Operator, Page, Query, UnknownIds, lifecycle::state::State,
};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};

use self::decide::{Decision, LockedKey};
use super::{
    ZooKeeper,
    core::{Core, closed},
    election::elected,
    entry::{read, unavailable},
    examine::server_status,
    hints, records,
    session::Session,
    watch,
};

impl Operator for ZooKeeper {
    fn list(&self, query: Query) -> BoxFuture<'_, Result<Page, ListError>> {
        Box::pin(async move {
            if query.state == Some(KeyState::Unknown) {
                unknown::list(&self.core, query).await
            } else {
                list::list(&self.core, query).await
            }
        })
    }

    fn scan(&self, query: Query) -> BoxFuture<'_, Result<Page, ListError>> {
        Box::pin(scan::scan(&self.core, query))
    }

    fn show(&self, key: KeyId) -> BoxFuture<'_, Result<Option<Entry>, LedgerError>> {
        Box::pin(async move {
            let session = fresh_session(&self.core, &key).await?;
            hints::read(&self.core, &session, key).await
        })
    }

    fn between(&self, first: KeyId, last: KeyId) -> BoxFuture<'_, Result<Vec<KeyId>, LedgerError>> {
        Box::pin(list::between(&self.core, first, last))
    }

    fn resolve(
        &self,
        key: KeyId,
        attempt: FencingToken,
        answer: StoredResponse,
    ) -> BoxFuture<'_, Result<Arc<Record>, DecideError>> {
        self.decide(key, Decision::Resolve(attempt), async move |core, locked| {
            decide::resolve(&core, locked, answer).await
        })
    }

    fn release(&self, key: KeyId, attempt: FencingToken) -> BoxFuture<'_, Result<(), DecideError>> {
        self.decide(key, Decision::Release(attempt), async move |core, locked| {
            decide::release(&core, locked).await
        })
    }

    fn force(
        &self,
        key: KeyId,
        attempt: Option<FencingToken>,
        longest_call: Duration,
    ) -> BoxFuture<'_, Result<(), DecideError>> {
        Box::pin(force::force(&self.core, key, attempt, longest_call))
    }

    fn erase(&self, key: KeyId) -> BoxFuture<'_, Result<Entry, EraseError>> {
        self.erasing(async move |core| erase::erase(&core, key).await)
    }

    fn amend(
        &self,
        key: KeyId,
        attempt: FencingToken,
        amendment: Amendment,
    ) -> BoxFuture<'_, Result<(), EraseError>> {
        let amending = match amendment {
            Amendment::Sighted => {
                self.decide(key, Decision::Sighting(attempt), async |core, locked| {
                    decide::store_sighting(&core, locked).await
                })
            }
            Amendment::ReleaseUnseen(after) => {
                self.decide(key, Decision::ReleaseUnseen(attempt, after), async |core, locked| {
                    decide::release(&core, locked).await
                })
            }
            Amendment::ReleaseCompleted { is_event } => {
                return self.erasing(async move |core| {
                    erase::release_completed(&core, key, attempt, is_event).await
                });
            }
        };
        Box::pin(async { Ok(amending.await?) })
    }

    fn note(
        &self,
        key: KeyId,
        attempt: FencingToken,
        probed: Probed,
    ) -> BoxFuture<'_, Result<(), DecideError>> {
        Box::pin(async move {
            let until = Instant::now() + self.core.settings.timeout;
            let session = self.core.sessions.usable_until(&key, until).await;
            let session = session.ok_or_else(|| self.core.unavailable())?;
            let noted = hints::note(&self.core, &session, key, (attempt, probed)).await;
            noted.map_err(|error| unavailable(&error).into())
        })
    }

    fn is_on_duty(&self) -> BoxFuture<'_, Result<bool, LedgerError>> {
        Box::pin(async { Ok(elected(&self.core).await.is_some()) })
    }

    fn is_duty_in_doubt(&self) -> bool {
        self.core.sweeping.is_in_doubt()
    }

    fn unknown_ids(&self) -> BoxFuture<'_, Result<UnknownIds, LedgerError>> {
        Box::pin(async {
            let session = self.core.sessions.any().ok_or_else(|| self.core.unavailable())?;
            Ok(hints::keys(&self.core, &session).await?.into())
        })
    }

    fn znode_path(&self, key: &KeyId) -> Option<String> {
        Some(self.core.layout.key(key).node)
    }

    fn watched(&self, days: u32) -> BoxFuture<'_, Result<Vec<Counts>, LedgerError>> {
        Box::pin(async move {
            let session = fresh_session(&self.core, &KeyId::from_bytes([0; 32])).await?;
            watch::watched(&self.core, &session, days).await
        })
    }

    fn describe(&self) -> BoxFuture<'_, LedgerStatus> {
        Box::pin(async {
            let settings = &self.core.settings;
            LedgerStatus {
                kind: "zookeeper",
                place: format!(
                    "{} below {}",
                    settings.ensemble.servers.join(","),
                    settings.ensemble.root
                ),
                trouble: self.core.health().err().map(|error| error.to_string()),
                servers: server_status::servers(&self.core).await,
                sessions: server_status::sessions(&self.core),
            }
        })
    }
}

impl ZooKeeper {
    /// Changes a completed key in a task of its own, so that all replay caches learn of it.
    fn erasing<T: Send + 'static, F>(
        &self,
        change: impl FnOnce(Arc<Core>) -> F,
    ) -> BoxFuture<'_, Result<T, EraseError>>
    where
        F: Future<Output = Result<T, EraseError>> + Send + 'static,
    {
        let (reply, response) = oneshot::channel();
        let changing = change(Arc::clone(&self.core));
        self.core.spawn_end(async move { drop(reply.send(changing.await)) });
        Box::pin(async move { response.await.unwrap_or_else(|_dropped| Err(closed().into())) })
    }

    /// Makes a decision in a task of its own, so that it is never left half done.
    fn decide<T: Send + 'static, F>(
        &self,
        key: KeyId,
        decision: Decision,
        decide: impl FnOnce(Arc<Core>, LockedKey) -> F + Send + 'static,
    ) -> BoxFuture<'_, Result<T, DecideError>>
    where
        F: Future<Output = Result<T, DecideError>> + Send + 'static,
    {
        let (reply, response) = oneshot::channel();
        let core = Arc::clone(&self.core);
        self.core.spawn_end(async move {
            let decided = match decide::lock(&core, key, decision).await {
                Ok(locked) => decide(Arc::clone(&core), locked).await,
                Err(error) => Err(error),
            };
            if decided.is_ok() {
                core.tidy_hint(key);
            }
            drop(reply.send(decided));
        });
        Box::pin(async move { response.await.unwrap_or_else(|_dropped| Err(closed().into())) })
    }
}

/// Returns a session whose reads show nothing older than this call.
async fn fresh_session(core: &Core, key: &KeyId) -> Result<Arc<Session>, LedgerError> {
    if core.closing.is_cancelled() {
        return Err(closed());
    }
    let until = Instant::now() + core.settings.timeout;
    let session = core.sessions.usable_until(key, until).await;
    let session = session.ok_or_else(|| core.unavailable())?;
    match timeout_at(until, session.barrier()).await {
        Ok(true) => Ok(session),
        Ok(false) | Err(_) => Err(core.unavailable()),
    }
}

/// Reads the record of a key, if it is completed.
pub(super) async fn completed(core: &Core, key: KeyId) -> Result<Option<Arc<Record>>, LedgerError> {
    let State::Completed(record) = fresh_state(core, key, None).await? else { return Ok(None) };
    Ok(Some(Arc::new(record)))
}

pub(super) async fn may_have(
    core: &Core,
    key: KeyId,
    arrival: Option<Instant>,
) -> Result<bool, LedgerError> {
    Ok(!matches!(fresh_state(core, key, arrival).await?, State::Absent))
}

/// With an `arrival`, a value also counts if it has expired since then.
async fn fresh_state(
    core: &Core,
    key: KeyId,
    arrival: Option<Instant>,
) -> Result<State, LedgerError> {
    let waited = || arrival.map_or(Duration::ZERO, |at| at.elapsed());
    let session = fresh_session(core, &key).await?;
    if let Some((children, mut found)) = read(core, &session, key).await? {
        found.is_expired = found.is_expired && found.is_expired_for(waited(), core.time());
        return Ok(found.into_state(&children));
    }
    let Some(store) = &core.records else { return Ok(State::Absent) };
    Ok(
        match store
            .look_again(&session, (key, waited()), Instant::now() + core.settings.timeout)
            .await?
        {
            records::Found::Completed(record) => State::Completed(*record),
            records::Found::Absent { .. } => State::Absent,
        },
    )
}
