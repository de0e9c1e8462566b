//! A connection to a [`Pair`]. It causes the faults of a process's [`Path`](super::pair::Path).

use std::{future::pending, sync::Arc, time::Duration};

use bytes::Bytes;
use oncegate_core::simulation::{Random, outside};
use oncegate_ledger::BoxFuture;
use tokio::time::{Instant, sleep};

use super::{
    commit::{Sender, own_session},
    late_commit,
    pair::{Pair, State},
    trap::{Mishap, Sent},
};
use crate::store::{
    Applied, Batch, MAX_LOGIN, Mark, Row, Scan, Standby, Status, Store, StoreError,
    rows::{HEAD, Head, SESSIONS},
};

#[derive(Clone, Debug)]
pub(super) struct Link {
    pub(super) pair: Pair,
    pub(super) process: usize,
    pub(super) hosts: Arc<[String]>,
}

#[derive(Debug)]
struct Connection {
    link: Link,
    id: u64,
    random: Random,
    server: usize,
    /// Whether it tries no other server.
    is_pinned: bool,
    /// The run of the server that it is connected to.
    run: Option<u64>,
}

/// Between two looks at a fault that blocks a call.
const STEP: Duration = Duration::from_millis(100);

/// The longest delay on a flaky path.
const MAX_DELAY: Duration = Duration::from_secs(3);

fn broken() -> StoreError {
    StoreError::Unavailable("the connection broke".to_owned())
}

// === impl Link ===

impl Link {
    pub(super) fn connection(&self, server: usize, is_pinned: bool) -> Box<dyn Store> {
        let mut random = self.pair.state().random.fork();
        let (link, id) = (self.clone(), random.number());
        Box::new(Connection { link, id, random, server, is_pinned, run: None })
    }

    fn is_silent(&self, state: &State, server: usize) -> bool {
        state.paths[&self.process].drops[server] > 0
            || (state.faults.hangs[server] > 0 && state.nodes[server].crashes == 0)
    }

    /// The run of the server, if it takes writes from this process.
    fn run(&self, state: &State, server: usize) -> Option<u64> {
        let node = &state.nodes[server];
        let is_reached = node.crashes == 0 && state.paths[&self.process].refuses[server] == 0;
        (is_reached && !node.is_standby).then_some(node.run)
    }

    /// Judges as the drivers do: by what the server knows, and by asking the other one.
    fn standby(&self, state: &State, server: usize, mark: &mut Mark) -> Option<Standby> {
        let (own, other) = (&state.nodes[server].server, &state.nodes[1 - server]);
        if own.status.server != mark.server {
            return None;
        }
        let position = *mark.position.get_or_insert(own.version);
        let answers = other.crashes == 0
            && !self.is_silent(state, 1 - server)
            && state.paths[&self.process].refuses[1 - server] == 0;
        let is_followed = server == state.primary && state.is_followed();
        Some(if answers && !other.is_standby {
            Standby::Behind("the other server also takes writes".to_owned())
        } else if (state.setup.is_synchronous && server == state.primary)
            || (is_followed && other.server.version >= position)
        {
            Standby::Received
        } else if answers || is_followed {
            Standby::Behind("no standby has received the last writes".to_owned())
        } else {
            Standby::Unknown("the other server doesn't answer".to_owned())
        })
    }
}

// === impl Connection ===

impl Connection {
    /// Tries the servers in turn, until one takes writes.
    async fn open(&mut self) -> Result<(), StoreError> {
        for _ in 0..if self.is_pinned { 1 } else { 2 } {
            let started = Instant::now();
            self.travel().await;
            while self.is_silent() && started.elapsed() < MAX_LOGIN {
                // The caller can give up first.
                self.note_if_blocked();
                sleep(STEP).await;
            }
            let run = self.link.run(&self.link.pair.state(), self.server);
            self.run = run.filter(|_| !self.is_silent());
            if self.run.is_some() {
                return Ok(());
            }
            self.leave();
        }
        Err(StoreError::Unavailable("no server takes writes".to_owned()))
    }

    /// Notes whether a fault keeps the process from the primary.
    fn note_if_blocked(&self) {
        let mut state = self.link.pair.state();
        let (run, timeline) =
            (self.link.run(&state, self.server), state.nodes[self.server].timeline);
        let is_cut = run.is_none() || self.run.is_some_and(|own| Some(own) != run);
        let is_blocked = is_cut || self.link.is_silent(&state, self.server);
        let is_primary = self.server == state.primary;
        if let Some(path) = state.paths.get_mut(&self.link.process).filter(|_| is_primary)
            && (is_blocked || path.is_flaky > 0 || path.swallowed_at.is_some())
        {
            path.blocked_timeline = timeline;
        }
    }

    fn sender(&self) -> Sender {
        Sender { process: self.link.process, connection: self.id }
    }

    fn is_silent(&self) -> bool {
        self.link.is_silent(&self.link.pair.state(), self.server)
    }

    async fn travel(&mut self) {
        let latency = self.link.pair.state().setup.latency;
        sleep(self.random.up_to(latency).max(Duration::from_millis(1))).await;
    }

    /// Waits until the server answers and `is_ready`. Fails once the connection is broken.
    async fn reach(&mut self, is_ready: impl Fn(&State) -> bool) -> Result<(), StoreError> {
        loop {
            let (run, is_ready) = {
                let state = self.link.pair.state();
                let is_heard = !self.link.is_silent(&state, self.server);
                (is_heard.then(|| self.link.run(&state, self.server)), is_ready(&state))
            };
            match run {
                Some(run) if run != self.run => return Err(self.break_off().await),
                Some(_) if is_ready => return Ok(()),
                Some(_) | None => sleep(STEP).await,
            }
        }
    }

    /// A sender can learn of a loss at once, or only by its timeout.
    async fn break_off(&mut self) -> StoreError {
        if self.link.pair.path(self.link.process).is_flaky > 0 && self.random.percent(20) {
            self.link.pair.path(self.link.process).swallowed_at = Some(Instant::now());
            pending::<()>().await;
        }
        self.leave();
        broken()
    }

    fn mishap(&mut self, sent: Sent<'_>) -> Option<Mishap> {
        use Mishap::{Busy, Late, LostReply, LostRequest, SlowReply, SlowRequest};
        if let Some(trap) = &mut self.link.pair.state().trap {
            return trap.choose(self.link.process, sent);
        }
        let is_hit = self.link.pair.path(self.link.process).is_flaky > 0 && self.random.percent(25);
        is_hit.then(|| {
            self.random.pick(&[LostRequest, LostReply, Late, SlowRequest, SlowReply, Busy])
        })
    }

    /// `work` gets the number of the server. If it writes, the reply waits until that is durable.
    async fn call<T>(
        &mut self,
        mishap: Option<Mishap>,
        work: impl FnOnce(&mut State, usize) -> T,
    ) -> Result<T, StoreError> {
        if self.run.is_none() {
            self.open().await?;
        }
        self.travel().await;
        match mishap {
            Some(Mishap::LostRequest | Mishap::Late) => return Err(self.break_off().await),
            Some(Mishap::SlowRequest) => sleep(self.random.up_to(MAX_DELAY)).await,
            Some(Mishap::LostReply | Mishap::SlowReply | Mishap::Busy | Mishap::NoReply) | None => {
            }
        }
        self.reach(|_| true).await?;
        let server = self.server;
        let (result, written) = {
            let mut state = self.link.pair.state();
            let (before, timeline) =
                (state.nodes[server].server.version, state.nodes[server].timeline);
            let is_old = server != state.primary;
            if let Some(path) = state.paths.get_mut(&self.link.process).filter(|_| !self.is_pinned)
            {
                if timeline < path.timeline && path.blocked_timeline > timeline {
                    path.fell_back_at = Some(Instant::now());
                }
                if is_old && timeline >= path.timeline && path.blocked_timeline > timeline {
                    path.strayed_at = Some(Instant::now());
                }
                path.timeline = timeline.max(path.timeline);
            }
            let (result, after) = (work(&mut state, server), state.nodes[server].server.version);
            (result, (after != before).then_some(after))
        };
        let disk = self.link.pair.faults().disk;
        if written.is_some() && !disk.is_zero() {
            sleep(disk).await;
        }
        self.travel().await;
        self.reach(|state| written.is_none_or(|version| state.is_durable(server, version))).await?;
        match mishap {
            Some(Mishap::LostReply) => return Err(self.break_off().await),
            Some(Mishap::SlowReply) => sleep(self.random.up_to(MAX_DELAY)).await,
            Some(Mishap::NoReply) => pending().await,
            Some(_) | None => {}
        }
        Ok(result)
    }

    /// The batch arrives even if its sender has died.
    fn send_late(&mut self, batch: Batch) {
        let (link, server, run) = (self.link.clone(), self.server, self.run);
        let (delay, sender) = (self.random.up_to(MAX_DELAY), self.sender());
        tokio::spawn(outside(async move {
            sleep(delay).await;
            let mut state = link.pair.state();
            if run.is_some() && link.run(&state, server) == run {
                drop(state.apply((server, sender), &batch, false));
            }
        }));
    }

    /// Like [`Store::apply`] with a slow commit. `None` if the server would not let the whole batch through.
    async fn apply_slowly(&mut self, batch: &Batch) -> Result<Option<Applied>, StoreError> {
        let (pair, sender) = (self.link.pair.clone(), self.sender());
        let delay = self.random.up_to(MAX_DELAY);
        let begin = |state: &mut State, server: usize| {
            let open = late_commit::begin(state, server, batch)?;
            Some(late_commit::commit(pair, open, sender, delay))
        };
        let Some(commit) = self.call(None, begin).await? else { return Ok(None) };
        let Some((applied, version)) = commit.await.unwrap() else {
            return Err(self.break_off().await);
        };
        let server = self.server;
        self.reach(|state| state.is_durable(server, version)).await?;
        applied.map(Some)
    }

    /// Notes what the simulation needs to know why a gateway may have lost its lease. The server has
    /// applied the batch when the highest timeline that the gateway knew was `reached`.
    fn observe(&self, batch: &Batch, applied: &Applied, sent_at: Instant, reached: u64) {
        let mut path = self.link.pair.path(self.link.process);
        match applied {
            // A reply renews nothing if the gateway has met a newer primary in the meantime.
            Applied::Yes(_) if own_session(batch).is_some() && path.timeline == reached => {
                let before = path.renewed_at.insert(self.id, sent_at);
                let silence = before.map(|at| (at, Instant::now()));
                path.silences
                    .extend(silence.filter(|(from, to)| *to - *from > Duration::from_millis(1500)));
            }
            Applied::Refused { guards, .. } if batch.guards[0].0 == HEAD => {
                let head = guards[0].as_ref().and_then(|head| Head::decode(head).ok());
                if head.is_some_and(|head| head.stopped.is_some()) {
                    path.saw_stop_at = Some(Instant::now());
                }
            }
            Applied::Yes(_) | Applied::Refused { .. } => {}
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.link.pair.history().note_closed(self.id);
    }
}

impl Store for Connection {
    fn apply<'a>(&'a mut self, batch: &'a Batch) -> BoxFuture<'a, Result<Applied, StoreError>> {
        Box::pin(async move {
            let mishap = self.mishap(Sent::Batch(batch));
            let (sender, sent_at) = (self.sender(), Instant::now());
            if mishap == Some(Mishap::Late) {
                self.send_late(batch.clone());
            }
            self.link.pair.path(sender.process).sessions.extend(own_session(batch).cloned());
            let is_slow = matches!(mishap, Some(Mishap::SlowRequest | Mishap::SlowReply));
            if is_slow && self.link.pair.state().setup.commits_late && self.random.percent(60) {
                let reached = self.link.pair.path(sender.process).timeline;
                if let Some(applied) = self.apply_slowly(batch).await? {
                    self.observe(batch, &applied, sent_at, reached);
                    return Ok(applied);
                }
            }
            let is_busy = mishap == Some(Mishap::Busy);
            let apply = |state: &mut State, server| {
                let reached = state.paths[&sender.process].timeline;
                (state.apply((server, sender), batch, is_busy), reached)
            };
            let (applied, reached) = self.call(mishap, apply).await?;
            let applied = applied?;
            self.observe(batch, &applied, sent_at, reached);
            Ok(applied)
        })
    }

    fn read<'a>(
        &'a mut self,
        names: &'a [Bytes],
    ) -> BoxFuture<'a, Result<Vec<Option<Row>>, StoreError>> {
        let mishap = self.mishap(Sent::Read(names));
        Box::pin(self.call(mishap, |state, server| {
            names.iter().map(|name| state.nodes[server].server.rows.get(name).cloned()).collect()
        }))
    }

    fn scan<'a>(
        &'a mut self,
        scan: &'a Scan,
    ) -> BoxFuture<'a, Result<Vec<(Bytes, Row)>, StoreError>> {
        Box::pin(async {
            let mishap = self.mishap(Sent::Scan(scan));
            let rows = self.call(mishap, |state, at| state.nodes[at].server.scan(scan)).await?;
            let sessions = rows.iter().map(|(name, _)| name).filter(|name| name[0] == SESSIONS);
            self.link.pair.path(self.link.process).met.extend(sessions.cloned());
            Ok(rows)
        })
    }

    fn status(&mut self) -> BoxFuture<'_, Result<Status, StoreError>> {
        let mishap = self.mishap(Sent::Other("status"));
        Box::pin(self.call(mishap, |state, server| state.status(server)))
    }

    fn raise(&mut self, version: u64) -> BoxFuture<'_, Result<bool, StoreError>> {
        let (mishap, sender) = (self.mishap(Sent::Other("raise")), self.sender());
        Box::pin(self.call(mishap, move |state, server| {
            let own = &mut state.nodes[server].server.version;
            *own = version.max(*own);
            state.commit((server, sender), Vec::new());
            true
        }))
    }

    fn standby<'a>(&'a mut self, mark: &'a mut Mark) -> BoxFuture<'a, Result<Standby, StoreError>> {
        Box::pin(async move {
            let (mishap, link) = (self.mishap(Sent::Other("standby")), self.link.clone());
            let standby = self.call(mishap, |state, at| link.standby(state, at, mark)).await?;
            let now = Some(Instant::now());
            match standby {
                Some(Standby::Behind(_)) => link.pair.path(link.process).saw_lag_at = now,
                Some(Standby::Unknown(_)) => link.pair.path(link.process).missed_standby_at = now,
                Some(Standby::Absent | Standby::Received) | None => {}
            }
            standby.ok_or_else(|| {
                self.leave();
                broken()
            })
        })
    }

    fn leave(&mut self) {
        self.note_if_blocked();
        (self.server, self.run) = ((self.server + usize::from(!self.is_pinned)) % 2, None);
    }
}
