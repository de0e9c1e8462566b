//! Reads and changes keys in the batches of one view, and finds out whether their holders live.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use oncegate_core::domain::KeyId;
use oncegate_ledger::{Entry, LedgerError, lifecycle::state::State};
use tokio::time::{Instant, timeout_at};

use super::waiters::Awaited;
use crate::{
    core::Core,
    session::lane::{Lane, Reply, Terms, View},
    store::{
        Change, Expect, Row,
        rows::{self, SessionRow},
        value::{self, Value},
    },
};

/// One try of a request, within one view.
#[derive(Clone, Debug)]
pub(crate) struct Look<'a> {
    pub(crate) core: &'a Arc<Core>,
    pub(crate) slot: usize,
    pub(crate) view: Arc<View>,
    /// Shows whether the caller still waits. Nothing more is sent once it is gone.
    pub(crate) caller: Weak<()>,
}

/// A key at one moment.
#[derive(Debug)]
pub(crate) struct Found {
    /// For a change that needs the key to be as it was found.
    pub(crate) expect: Expect,
    value: Option<Value>,
    /// The version and the holder to wait for, while the key is in progress.
    pub(crate) held: Option<Awaited>,
}

/// Why a try has no result.
#[derive(Debug)]
pub(crate) enum Interrupted<E = LedgerError> {
    /// The view or the key has changed.
    Again,
    Failed(E),
}

/// Tries with one view after another, for `ledger.timeout`. If a reply takes longer, a change that
/// `once` has sent may still be applied.
pub(crate) async fn retrying<'a, T, E: From<LedgerError>, F>(
    core: &'a Arc<Core>,
    key: &KeyId,
    mut once: impl FnMut(Look<'a>) -> F,
) -> Result<T, E>
where
    F: Future<Output = Result<T, Interrupted<E>>>,
{
    let (slot, caller) = (core.slot(key), Arc::new(()));
    let until = Instant::now() + core.settings.timeout;
    loop {
        let view = core.view(slot, until).await?;
        let look = Look { core, slot, view, caller: Arc::downgrade(&caller) };
        match timeout_at(until, once(look)).await.map_err(|_elapsed| core.unavailable(slot))? {
            Ok(done) => return Ok(done),
            Err(Interrupted::Failed(error)) => return Err(error),
            Err(Interrupted::Again) => {}
        }
    }
}

pub(crate) async fn find(core: &Arc<Core>, key: KeyId) -> Result<Found, LedgerError> {
    retrying(core, &key, async |look| look.find(&key).await).await
}

// === impl Look ===

impl Look<'_> {
    pub(crate) fn lane(&self) -> &Lane {
        &self.core.lanes[self.slot]
    }

    pub(crate) async fn send(&self, change: Change) -> Reply {
        self.lane().send(change, self.terms()).await
    }

    /// See [`Lane::send_marked`].
    pub(crate) async fn send_marked(&self, change: Change, marker: Option<(i64, Bytes)>) -> Reply {
        self.lane().send_marked(change, marker, self.terms()).await
    }

    pub(crate) async fn read(&self, name: Bytes) -> Result<Option<Row>, Interrupted> {
        self.lane().read(Change::read(name), &self.terms()).await.ok_or(Interrupted::Again)
    }

    pub(crate) async fn find(&self, key: &KeyId) -> Result<Found, Interrupted> {
        self.interpret(key, self.read(rows::key_name(key)).await?).await
    }

    /// Decodes the key's `row`, and finds out whether its holder lives. The row must come from a batch of
    /// this view.
    pub(crate) async fn interpret(
        &self,
        key: &KeyId,
        mut row: Option<Row>,
    ) -> Result<Found, Interrupted> {
        loop {
            let expect = Expect::of(row.as_ref());
            let Some(stored) = &row else { return Ok(Found { expect, value: None, held: None }) };
            let value = Value::decode(&self.core.settings, key, stored)?;
            let value = value.arrived(&self.core.settings, key, stored, &self.core.time);
            let Some(holder) = value.holder else {
                return Ok(Found { expect, value: Some(value), held: None });
            };
            if self.is_live(holder).await? {
                let held = Some(Awaited { version: stored.version, holder });
                return Ok(Found { expect, value: Some(value), held });
            }
            // The holder may have stored its end before its session ended.
            row = self.read(rows::key_name(key)).await?;
            if Expect::of(row.as_ref()) == expect {
                return Ok(Found { expect, value: Some(value), held: None });
            }
        }
    }

    async fn is_live(&self, session: rows::SessionId) -> Result<bool, Interrupted> {
        if session == self.view.session || self.core.is_live(session) {
            return Ok(true);
        }
        let Some(row) = self.read(session.name()).await? else { return Ok(false) };
        let is_live = !SessionRow::decode(&row.value).map_err(LedgerError::from)?.is_ended;
        if is_live {
            self.core.seen().live.insert(session);
        }
        Ok(is_live)
    }

    fn terms(&self) -> Terms {
        Terms::View(Arc::clone(&self.view), self.caller.clone())
    }
}

// === impl Found ===

impl Found {
    /// The marker that the journal records for a release of this key, so that a write-back can repeat the
    /// release.
    pub(crate) fn marker(&self, core: &Core, key: &KeyId) -> Option<(i64, Bytes)> {
        Some(value::of_release(&core.settings, key, &self.value.as_ref()?.stored))
    }

    pub(crate) fn into_state(self, core: &Core) -> State {
        self.value.map_or(State::Absent, |value| value.into_state(self.held.is_some(), &core.time))
    }

    /// The same for a request, which is [judged by its arrival](oncegate_ledger::Begin::waited).
    pub(crate) fn into_state_for(
        mut self,
        waited: impl FnOnce() -> Duration,
        core: &Core,
    ) -> State {
        if let Some(value) = self.value.as_mut().filter(|it| it.is_expired(&core.time))
            && !value.is_marker()
        {
            value.expires_at = value.expires_at.after(waited());
        }
        self.into_state(core)
    }

    pub(crate) fn into_entry(self, key: KeyId, core: &Core) -> Option<Entry> {
        self.value?.into_entry(key, self.held.is_some(), &core.time)
    }
}

// === impl Interrupted ===

impl From<LedgerError> for Interrupted {
    fn from(error: LedgerError) -> Self {
        Self::Failed(error)
    }
}
