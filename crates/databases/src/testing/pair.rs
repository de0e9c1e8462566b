//! A primary and a standby that lags.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use oncegate_core::{domain::Clock, simulation::Random};
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use tokio::time::Instant;

use super::{
    commit::{Commit, Sender, own_session},
    history::History,
    server::Server,
    trap::{Call, Mishap, Trap},
};
use crate::store::{
    Applied, Batch, ChangeResult, Row, Status, StoreError,
    rows::{self, HEAD, Head, SESSIONS},
};

/// Two servers, numbered 0 and 1. Clones are the same.
#[derive(Clone, Debug)]
pub struct Pair(Arc<Mutex<State>>);

#[derive(Clone, Copy, Debug)]
pub struct Setup {
    /// Whether a commit waits for the standby, while there is one.
    pub is_synchronous: bool,
    /// How long a commit takes to reach a standby that is not synchronous.
    pub lag: Duration,
    /// The longest time from a gateway to a server.
    pub latency: Duration,
    /// Whether a restart keeps the lineage, as in PostgreSQL. In Redis with a replica, it doesn't.
    pub keeps_lineage: bool,
    /// Whether a batch can commit some time after the check of its guards, as in PostgreSQL.
    pub commits_late: bool,
}

/// What is wrong with the servers. Each number counts the faults of its kind that have not healed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Faults {
    /// The server answers nothing.
    pub hangs: [u8; 2],
    /// The standby receives nothing.
    pub stalls: u8,
    pub is_full: u8,
    /// How much longer each write takes.
    pub disk: Duration,
}

/// The way of one process to the servers. The numbers count faults, too.
#[derive(Debug, Default)]
pub struct Path {
    /// Connections to the server break at once.
    pub refuses: [u8; 2],
    /// Packets to the server vanish.
    pub drops: [u8; 2],
    /// Calls and replies get lost, or are late.
    pub is_flaky: u8,
    /// For each lane, when it has sent its last acknowledged batch.
    pub renewed_at: BTreeMap<u64, Instant>,
    /// The times between two such batches: from the sending of one to the reply to the next.
    pub silences: Vec<(Instant, Instant)>,
    /// When a server has last shown it a stopped ledger.
    pub saw_stop_at: Option<Instant>,
    /// When it has last sent a call that got neither a reply nor an error.
    pub swallowed_at: Option<Instant>,
    /// When a server has last reported that its standby lacks writes.
    pub saw_lag_at: Option<Instant>,
    /// When a server has last reported that it can't see its standby.
    pub missed_standby_at: Option<Instant>,
    /// When it has last used an old primary, after a fault had driven it from a newer one.
    pub fell_back_at: Option<Instant>,
    /// The same for a write, if it had also written on the newer one.
    pub went_back_at: Option<Instant>,
    /// When it has last used an old primary, because a fault had always kept it from the new one.
    pub strayed_at: Option<Instant>,
    /// The highest timeline that it has written on.
    written_timeline: u64,
    /// The highest timeline from whose primary a fault has kept it.
    pub(super) blocked_timeline: u64,
    /// The highest timeline that it has reached.
    pub(super) timeline: u64,
    /// The sessions that its scans have shown.
    pub(super) met: BTreeSet<Bytes>,
    /// Its own.
    pub(super) sessions: BTreeSet<Bytes>,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) setup: Setup,
    pub(super) random: Random,
    clock: Clock,
    pub(super) nodes: [Node; 2],
    /// The one that was promoted last.
    pub(super) primary: usize,
    /// What the primary has, and the standby lacks.
    pub(super) unsent: VecDeque<Commit>,
    pub(super) faults: Faults,
    pub(super) paths: BTreeMap<usize, Path>,
    pub(super) trap: Option<Trap>,
    history: History,
    commits: u64,
    rejoined_at: Option<Instant>,
    /// The sessions that the standby had when it was promoted.
    known: BTreeSet<Bytes>,
    /// The standby only lags from the first key on, so that it has the ledger and its rules.
    has_keys: bool,
}

#[derive(Debug, Default)]
pub(super) struct Node {
    pub(super) server: Server,
    pub(super) is_standby: bool,
    /// It is down while this is above 0.
    pub(super) crashes: u8,
    /// Grows whenever its connections break.
    pub(super) run: u64,
    /// Grows with each promotion.
    pub(super) timeline: u64,
}

// === impl Pair ===

impl Pair {
    pub fn new(setup: Setup, clock: Clock, random: Random) -> Self {
        let mut nodes = [Node::default(), Node { is_standby: true, ..Node::default() }];
        nodes[0].server.restart();
        let (unsent, faults, paths, history, commits, known) = Default::default();
        let primary = 0;
        Self(Arc::new(Mutex::new(State {
            setup,
            random,
            clock,
            nodes,
            primary,
            unsent,
            faults,
            paths,
            trap: None,
            history,
            commits,
            known,
            has_keys: false,
            rejoined_at: None,
        })))
    }

    /// Lets the standby catch up first.
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.0.lock();
        state.replicate();
        state
    }

    pub fn primary(&self) -> usize {
        self.state().primary
    }

    /// For how long the last failover has been over. `None` during one, and before the first.
    pub fn settled_for(&self) -> Option<Duration> {
        let state = self.state();
        state
            .rejoined_at
            .filter(|_| state.nodes[1 - state.primary].is_standby)
            .map(|at| at.elapsed())
    }

    /// Whether a server that takes writes has a stopped ledger.
    pub fn is_stopped(&self) -> bool {
        let state = self.state();
        let primaries = state.nodes.iter().filter(|node| !node.is_standby && node.crashes == 0);
        let mut heads = primaries.filter_map(|node| node.server.rows.get(&HEAD));
        heads.any(|row| Head::decode(&row.value).unwrap().stopped.is_some())
    }

    /// Whether gateways have stopped the primary in favour of the other server.
    pub fn is_fenced(&self) -> bool {
        let state = self.state();
        let head = state.nodes[state.primary].server.rows.get(&HEAD);
        head.is_some_and(|row| Head::decode(&row.value).unwrap().replaced_by.is_some())
    }

    pub fn faults(&self) -> MappedMutexGuard<'_, Faults> {
        MutexGuard::map(self.state(), |state| &mut state.faults)
    }

    pub fn path(&self, process: usize) -> MappedMutexGuard<'_, Path> {
        MutexGuard::map(self.state(), |state| state.paths.entry(process).or_default())
    }

    /// Lets `choose`, and not chance, decide what happens to each call. It must not use this pair.
    pub fn intercept(&self, choose: impl FnMut(Call) -> Option<Mishap> + Send + 'static) {
        self.state().trap = Some(Trap(Box::new(choose)));
    }

    pub fn history(&self) -> MappedMutexGuard<'_, History> {
        MutexGuard::map(self.state(), |state| &mut state.history)
    }

    /// Whether the session that holds the key of this write has ended on each server that takes writes.
    pub fn has_ended(&self, write: usize) -> bool {
        let state = self.state();
        let Some(holder) = &state.history.writes[write].holder else { return true };
        let mut primaries = state.nodes.iter().filter(|node| !node.is_standby);
        // Only the row of a live session has this rank.
        primaries.all(|node| node.server.rows.get(holder).is_some_and(|row| row.rank != 0))
    }

    /// Whether any session of the process has ended.
    pub fn has_ended_session(&self, process: usize) -> bool {
        let state = self.state();
        let rows = &state.nodes[state.primary].server.rows;
        state.paths[&process]
            .sessions
            .iter()
            .any(|it| rows.get(it).is_some_and(|row| row.rank != 0))
    }

    pub fn crash(&self, server: usize) {
        let node = &mut self.state().nodes[server];
        (node.crashes, node.run) = (node.crashes + 1, node.run + 1);
        node.server.locked.clear();
    }

    /// Undoes one crash. The server has all its writes, and a new id.
    pub fn start(&self, server: usize) {
        let mut state = self.state();
        state.nodes[server].crashes -= 1;
        state.nodes[server].server.restart();
        state.history.restarts.push(Instant::now());
    }

    /// The old primary still takes writes, unless it is down. Returns how many batches are lost.
    pub fn promote(&self) -> usize {
        let state = &mut *self.state();
        let (old, new) = (state.primary, 1 - state.primary);
        let (id, timeline) =
            (state.nodes[old].server.status.server.clone(), state.nodes[old].timeline);
        let node = &mut state.nodes[new];
        assert!(node.is_standby, "the last failover has not ended");
        node.server.restart();
        (node.is_standby, node.timeline) = (false, timeline + 1);
        node.server.status.promoted_from = Some(id);
        state.known = node.server.rows.keys().filter(|name| name[0] == SESSIONS).cloned().collect();
        state.primary = new;
        state.history.promotions.push(Instant::now());
        state.history.verified_at = None;
        state.history.lost_since.extend(state.unsent.front().map(|commit| commit.at));
        let before = state.history.lost.len();
        for commit in std::mem::take(&mut state.unsent) {
            state.lose(&commit);
        }
        state.history.lost.len() - before
    }

    /// Makes the old primary a standby, with a copy of the new one.
    pub fn rejoin(&self) {
        let state = &mut *self.state();
        let mut server = state.nodes[state.primary].server.clone();
        server.locked.clear();
        let old = &mut state.nodes[1 - state.primary];
        (old.server, old.is_standby, old.run) = (server, true, old.run + 1);
        state.unsent.clear();
        state.rejoined_at = Some(Instant::now());
    }
}

// === impl State ===

impl State {
    /// Whether the primary sends its commits to a standby.
    pub(super) fn is_followed(&self) -> bool {
        self.nodes[1 - self.primary].is_standby && self.nodes.iter().all(|node| node.crashes == 0)
    }

    fn replicate(&mut self) {
        if !self.is_followed() || self.faults.stalls > 0 || self.faults.hangs != [0, 0] {
            return;
        }
        let lags = self.has_keys && !self.setup.is_synchronous;
        let lag = if lags { self.setup.lag } else { Duration::ZERO };
        let standby = &mut self.nodes[1 - self.primary].server;
        while let Some(commit) = self.unsent.pop_front_if(|commit| commit.at.elapsed() >= lag) {
            if self.setup.is_synchronous {
                self.history.note_durable(&commit);
            }
            standby.version = standby.version.max(commit.version);
            for (name, row) in commit.rows {
                match row {
                    Some(row) => standby.rows.insert(name, row),
                    None => standby.rows.remove(&name),
                };
            }
        }
    }

    /// Whether the server may acknowledge the commits up to this version.
    pub(super) fn is_durable(&self, server: usize, version: u64) -> bool {
        let is_sent = self.unsent.front().is_none_or(|commit| commit.version > version);
        let is_alone = !self.nodes[1 - server].is_standby;
        !self.setup.is_synchronous || (server == self.primary && (is_sent || is_alone))
    }

    pub(super) fn status(&self, server: usize) -> Status {
        let Node { server: Server { status, .. }, timeline, .. } = &self.nodes[server];
        let mut status = status.clone();
        if self.setup.keeps_lineage {
            (status.lineage, status.promoted_from) = (Some(timeline.to_string()), None);
        } else {
            status.lineage = Some(status.server.clone());
        }
        let (address, is_synchronous) = (format!("memory:{server}"), self.setup.is_synchronous);
        Status { address, is_synchronous, clock: Some(self.clock.wall()), ..status }
    }

    pub(super) fn apply(
        &mut self,
        (server, sender): (usize, Sender),
        batch: &Batch,
        is_busy: bool,
    ) -> Result<Applied, StoreError> {
        let own = &mut self.nodes[server].server;
        own.is_full = self.faults.is_full > 0;
        let applied = own.apply(batch, is_busy)?;
        if let Applied::Yes(outcomes) = &applied {
            let done = batch
                .changes
                .iter()
                .zip(outcomes)
                .filter(|it| matches!(it.1, ChangeResult::Done(_)));
            let rows =
                done.map(|(it, _)| (it.name.clone(), own.rows.get(&it.name).cloned())).collect();
            self.commit((server, sender), rows);
            if server == self.primary && own_session(batch).is_some() {
                self.history.note_return(sender.connection);
            }
        }
        Ok(applied)
    }

    pub(super) fn commit(
        &mut self,
        (server, sender): (usize, Sender),
        rows: Vec<(Bytes, Option<Row>)>,
    ) {
        self.has_keys |= rows.iter().any(|(name, _)| rows::key_of(name).is_some());
        let (version, timeline) = (self.nodes[server].server.version, self.nodes[server].timeline);
        if let Some(path) = self.paths.get_mut(&sender.process) {
            if timeline < path.written_timeline && path.blocked_timeline > timeline {
                path.went_back_at = Some(Instant::now());
            }
            path.written_timeline = timeline.max(path.written_timeline);
        }
        let own_id = &self.nodes[server].server.status.server;
        let mut heads = rows.iter().filter(|(name, _)| *name == HEAD).flat_map(|(_, row)| row);
        if server == self.primary
            && heads.any(|row| Head::decode(&row.value).is_ok_and(|head| head.server == *own_id))
        {
            self.history.verified_at.get_or_insert_with(Instant::now);
        }
        self.commits += 1;
        let commit = Commit { number: self.commits, at: Instant::now(), sender, version, rows };
        let has_standby = self.nodes[1 - server].is_standby;
        if !self.setup.is_synchronous || (server == self.primary && !has_standby) {
            self.history.note_durable(&commit);
        }
        if server != self.primary {
            self.lose(&commit);
        } else if has_standby {
            self.unsent.push_back(commit);
        }
    }

    fn lose(&mut self, commit: &Commit) {
        self.history.note_lost_head(commit);
        // It was never acknowledged.
        if self.setup.is_synchronous {
            return;
        }
        let is_known = |path: &Path| !path.sessions.is_disjoint(&self.known);
        let own = self.paths.get(&commit.sender.process).filter(|path| !is_known(path));
        let witnesses = own.map(|own| {
            let has_met = |path: &Path| is_known(path) && !path.met.is_disjoint(&own.sessions);
            self.paths.iter().filter(|(_, path)| has_met(path)).map(|(id, _)| *id).collect()
        });
        let newest = self.nodes[self.primary].timeline;
        let is_kept_away = |path: &Path| path.timeline < newest && path.blocked_timeline == newest;
        let is_stray = self.history.promotions.last() < Some(&commit.at)
            && self.paths.get(&commit.sender.process).is_some_and(is_kept_away);
        self.history.note_lost(commit, witnesses, is_stray);
    }
}
