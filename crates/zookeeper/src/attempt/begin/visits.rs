//! Looks up the key ids of a request in one session, and starts again until one of them gives a result. A
//! request has two ids while a scope or `key_secret` changes.

use std::sync::Arc;

use oncegate_core::domain::jitter;
use oncegate_ledger::{
    Begun, Candidates, LedgerError, Side, lifecycle::begin::replay, stored_rules::lacks_active_id,
};
use tokio::time::{Instant, sleep};

use super::{BeginRequest, Caller, MAX_PAUSE, Step, again};
use crate::{
    core::{Core, closed},
    records::body,
    session::{Session, root::Root},
};

/// What lasts from one try of a request to the next.
struct Tries<'a> {
    core: &'a Arc<Core>,
    ids: &'a Candidates,
    caller: &'a mut Caller,
    patience: Instant,
    is_first_try: bool,
    /// Which of the request's two key ids was looked up last.
    side: Side,
}

pub(super) async fn run(
    core: &Arc<Core>,
    ids: &Candidates,
    caller: &mut Caller,
) -> Result<(Side, Begun), LedgerError> {
    let patience = Instant::now() + core.settings.timeout;
    let mut tries = Tries { core, ids, caller, patience, is_first_try: true, side: Side::Current };
    let begun = tries.until_done().await?;
    let Begun::Completed(record) = begun else { return Ok((tries.side, begun)) };
    let previous = ids.previous.as_ref().filter(|_| tries.side == Side::Previous);
    let record = body::fetch(core, &previous.unwrap_or(&ids.current).key, record).await?;
    Ok((tries.side, Begun::Completed(record)))
}

// === impl Tries ===

impl Tries<'_> {
    async fn until_done(&mut self) -> Result<Begun, LedgerError> {
        let (core, key) = (self.core, self.ids.current.key);
        loop {
            if self.caller.is_closed() || core.closing.is_cancelled() {
                return Err(closed());
            }
            if let Some(replay) = self.replay_without_session().await {
                return Ok(replay);
            }
            let Some(session) = core.sessions.usable_until(&key, self.patience).await else {
                return Err(core.unavailable());
            };
            if let Step::Done(begun) = self.once(&session).await {
                return begun;
            }
            if Instant::now() >= self.patience {
                return Err(core.unavailable());
            }
            self.is_first_try = false;
            sleep(jitter(MAX_PAUSE)).await;
        }
    }

    async fn once(&mut self, session: &Arc<Session>) -> Step {
        let root = match self.core.root(session).await {
            Ok(root) => root,
            Err(error) => return again(&error),
        };
        let mut step = self.visit_all(session, &root).await;
        if matches!(step, Step::LacksActiveId) {
            step = self.refuse_if_newest(session, &root).await;
        }
        if matches!(step, Step::RulesChanged) {
            session.root.forget_if(|known| known.version == root.version);
        }
        step
    }

    async fn visit_all(&mut self, session: &Arc<Session>, root: &Root) -> Step {
        for visit in root.rules.visits(self.ids) {
            let paths = self.core.layout.key(&visit.request.key);
            let mut request = BeginRequest {
                core: self.core,
                request: visit.request,
                paths: &paths,
                visit,
                root,
                caller: self.caller,
                patience: self.patience,
                is_first_try: self.is_first_try,
            };
            let step = if visit.is_active {
                request.look_and_begin(session).await
            } else {
                request.look_inactive(session).await
            };
            (self.patience, self.side) = (request.patience, visit.side);
            if !matches!(step, Step::Absent) {
                return step;
            }
        }
        Step::LacksActiveId
    }

    async fn refuse_if_newest(&self, session: &Session, root: &Root) -> Step {
        if !session.barrier().await {
            return Step::Again;
        }
        match session.client.exists(self.core.layout.root()).await {
            Ok(Some(stat)) if stat.version == root.version => Step::Done(Err(lacks_active_id())),
            Ok(_) => Step::RulesChanged,
            Err(error) => again(&error),
        }
    }

    /// Replays a response from the record store if no session is usable. So a retry can get its response even
    /// while ZooKeeper is down.
    async fn replay_without_session(&mut self) -> Option<Begun> {
        let records = self.core.records.as_ref()?;
        if self.core.sessions.usable(&self.ids.current.key).is_some() {
            return None;
        }
        for (side, request) in self.ids.sides() {
            if let Some(record) = records.find(request.key).await {
                self.side = side;
                return Some(replay(request, record));
            }
        }
        None
    }
}
