//! A primary and a standby that lags. It knows which acknowledged writes each failover has lost.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use oncegate_core::{
    domain::{Clock, KeyId},
    simulation::Random,
};
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use tokio::time::Instant;

use super::server::Server;
use crate::{
    rows::{self, HEAD, Head, SESSIONS},
    store::{Applied, Batch, Outcome, Row, Status, StoreError},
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
}

/// What is wrong with the servers. Each number counts the faults of its kind that have not healed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Faults {
    /// The server answers nothing.
    pub hangs: [u8; 2],
    /// The standby receives nothing.
    pub stalls: u8,
    pub is_full: u8,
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
    /// Whether it has turned to an old primary after it had reached a newer one.
    pub has_fallen_back: bool,
    /// Whether it has written on an old primary after it had written on a newer one.
    pub has_gone_back: bool,
    /// The highest timeline that it has written on.
    written_timeline: u64,
    /// The highest timeline that it has reached.
    pub(super) timeline: u64,
    /// The sessions that its scans have shown.
    pub(super) met: BTreeSet<Bytes>,
    /// Its own.
    pub(super) sessions: BTreeSet<Bytes>,
}

/// An acknowledged batch that the primary lacks.
#[derive(Clone, Debug)]
pub struct Lost {
    pub writer: usize,
    pub keys: Vec<KeyId>,
    /// The time of the promotion.
    pub at: Instant,
    /// `None` if the new primary has a session of its writer. Otherwise the processes which have seen
    /// one, and have a session there themselves.
    pub witnesses: Option<Vec<usize>>,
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
    lost: Vec<Lost>,
    promoted_at: Option<Instant>,
    rejoined_at: Option<Instant>,
    has_lost_roll_call: bool,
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

#[derive(Debug)]
pub(super) struct Commit {
    at: Instant,
    writer: usize,
    pub(super) version: u64,
    rows: Vec<(Bytes, Option<Row>)>,
}

// === impl Pair ===

impl Pair {
    pub fn new(setup: Setup, clock: Clock, random: Random) -> Self {
        let mut nodes = [Node::default(), Node { is_standby: true, ..Node::default() }];
        nodes[0].server.restart();
        let (unsent, faults, paths, lost, promoted_at, known) = Default::default();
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
            lost,
            promoted_at,
            known,
            has_keys: false,
            rejoined_at: None,
            has_lost_roll_call: false,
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

    pub fn promoted_at(&self) -> Option<Instant> {
        self.state().promoted_at
    }

    /// For how long the last failover has been over. `None` during one, and before the first.
    pub fn settled_for(&self) -> Option<Duration> {
        let state = self.state();
        state
            .rejoined_at
            .filter(|_| state.nodes[1 - state.primary].is_standby)
            .map(|at| at.elapsed())
    }

    /// Whether a roll call has ended on an old primary, and the primary doesn't know that.
    pub fn has_lost_roll_call(&self) -> bool {
        self.state().has_lost_roll_call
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

    pub fn lost(&self) -> Vec<Lost> {
        self.state().lost.clone()
    }

    pub fn crash(&self, server: usize) {
        let node = &mut self.state().nodes[server];
        (node.crashes, node.run) = (node.crashes + 1, node.run + 1);
    }

    /// Undoes one crash. The server has all its writes, and a new id.
    pub fn start(&self, server: usize) {
        let node = &mut self.state().nodes[server];
        node.crashes -= 1;
        node.server.restart();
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
        (state.primary, state.promoted_at) = (new, Some(Instant::now()));
        let before = state.lost.len();
        for commit in std::mem::take(&mut state.unsent) {
            state.lose(&commit);
        }
        state.lost.len() - before
    }

    /// Makes the old primary a standby, with a copy of the new one.
    pub fn rejoin(&self) {
        let state = &mut *self.state();
        let server = state.nodes[state.primary].server.clone();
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
        (server, writer): (usize, usize),
        batch: &Batch,
        is_busy: bool,
    ) -> Result<Applied, StoreError> {
        let own = &mut self.nodes[server].server;
        own.is_full = self.faults.is_full > 0;
        let applied = own.apply(batch, is_busy)?;
        if let Applied::Yes(outcomes) = &applied {
            let done =
                batch.changes.iter().zip(outcomes).filter(|it| matches!(it.1, Outcome::Done(_)));
            let rows =
                done.map(|(it, _)| (it.name.clone(), own.rows.get(&it.name).cloned())).collect();
            self.commit((server, writer), rows);
        }
        Ok(applied)
    }

    pub(super) fn commit(
        &mut self,
        (server, writer): (usize, usize),
        rows: Vec<(Bytes, Option<Row>)>,
    ) {
        self.has_keys |= rows.iter().any(|(name, _)| rows::key_of(name).is_some());
        let (version, timeline) = (self.nodes[server].server.version, self.nodes[server].timeline);
        if let Some(path) = self.paths.get_mut(&writer) {
            path.has_gone_back |= timeline < path.written_timeline;
            path.written_timeline = timeline.max(path.written_timeline);
        }
        let commit = Commit { at: Instant::now(), writer, version, rows };
        if server != self.primary {
            self.lose(&commit);
        } else if self.nodes[1 - server].is_standby {
            self.unsent.push_back(commit);
        }
    }

    fn lose(&mut self, commit: &Commit) {
        let head = commit.rows.iter().find(|(name, _)| *name == HEAD).and_then(|it| it.1.as_ref());
        self.has_lost_roll_call |=
            head.is_some_and(|row| Head::decode(&row.value).unwrap().stopped.is_none());
        // It was never acknowledged.
        if self.setup.is_synchronous {
            return;
        }
        let (writer, at) = (commit.writer, self.promoted_at.unwrap_or(commit.at));
        let keys = commit.rows.iter().filter_map(|(name, _)| rows::key_of(name)).collect();
        let is_known = |path: &Path| !path.sessions.is_disjoint(&self.known);
        let own = self.paths.get(&writer).filter(|path| !is_known(path));
        let witnesses = own.map(|own| {
            let has_met = |path: &Path| is_known(path) && !path.met.is_disjoint(&own.sessions);
            self.paths.iter().filter(|(_, path)| has_met(path)).map(|(id, _)| *id).collect()
        });
        self.lost.push(Lost { writer, keys, at, witnesses });
    }
}
