//! The three servers among themselves: elections, commits, and the expiry of sessions.

use std::collections::{BTreeMap, BTreeSet};

use oncegate_core::domain::Clock;

use super::{
    log::Log,
    network::{Channel, Event, Fault, Millis, Network, Outcome, Reply, Request, Socket, millis},
};

pub(super) const SERVERS: usize = 3;

#[derive(Debug)]
pub(super) struct Quorum {
    pub(super) log: Log,
    pub(super) servers: [Server; SERVERS],
    pub(super) leader: Option<Leader>,
    /// How many transactions of the log no election can lose.
    pub(super) committed: usize,
    /// How many a follower may have. Only the last leader has the rest.
    sent: usize,
    last_leader: usize,
    /// Counts the elections.
    term: u64,
    is_electing: bool,
    pub(super) tick: Millis,
    clock: Clock,
}

#[derive(Debug, Default)]
pub(super) struct Server {
    /// The term of its leader. `None` while it looks for one, and serves no client.
    pub(super) term: Option<u64>,
    /// How many transactions of the log it shows.
    pub(super) applied: usize,
    /// The sessions that it has heard from since the leader last asked.
    touched: BTreeSet<i64>,
    /// When it last heard from its leader, or as the leader from a follower.
    heard_at: Millis,
}

#[derive(Debug)]
pub(super) struct Leader {
    pub(super) server: usize,
    sessions: BTreeMap<i64, Tracked>,
}

#[derive(Debug)]
struct Tracked {
    timeout: Millis,
    expires_at: Millis,
    /// The only server that may write for it. After an election, the first that does.
    owner: Option<usize>,
}

/// ZooKeeper's `syncLimit`: after this many ticks of silence, a server stops serving.
const SYNC_LIMIT: u64 = 5;

/// ZooKeeper waits 200 ms for a better vote. Elections were measured at up to 1.6 s.
const MIN_ELECTION: Millis = 200;
const MAX_ELECTION: Millis = 1_600;

/// ZooKeeper's `znode.container.checkIntervalMs`.
const REAP_INTERVAL: Millis = 60_000;

fn is_reachable(network: &Network, server: usize) -> bool {
    let faults = [Fault::Killed { server }, Fault::Hung { server }, Fault::Isolated { server }];
    !faults.into_iter().any(|fault| network.has(fault))
}

// === impl Quorum ===

impl Quorum {
    /// All servers serve from the start.
    pub(super) fn new(network: &mut Network, tick: Millis, clock: Clock) -> Self {
        let mut quorum = Self {
            log: Log::new(),
            servers: Default::default(),
            leader: None,
            committed: 0,
            sent: 0,
            last_leader: 0,
            term: 0,
            is_electing: false,
            tick,
            clock,
        };
        quorum.elect(network);
        network.after(tick / 2, Event::HalfTick);
        quorum
    }

    /// Whether messages of this term still count.
    pub(super) fn is_current(&self, term: u64) -> bool {
        self.leader.is_some() && term == self.term
    }

    /// Whether messages pass between this server and the leader.
    pub(super) fn is_linked(&self, network: &Network, server: usize) -> bool {
        let Some(leader) = &self.leader else { return false };
        if server == leader.server {
            return !network.has(Fault::Hung { server });
        }
        self.servers[server].term == Some(self.term)
            && is_reachable(network, server)
            && is_reachable(network, leader.server)
    }

    pub(super) fn has_majority(&self, network: &Network) -> bool {
        (0..SERVERS).filter(|server| self.is_linked(network, *server)).count() > SERVERS / 2
    }

    /// A server has read a packet of a session. A follower only passes that on at the next ping.
    pub(super) fn touch(&mut self, network: &Network, server: usize, session: i64) {
        if self.leader.as_ref().is_some_and(|leader| leader.server == server) {
            self.renew(network, session);
        } else {
            self.servers[server].touched.insert(session);
        }
    }

    /// The leader handles a request that a server has passed on.
    pub(super) fn lead(
        &mut self,
        network: &mut Network,
        socket: Socket,
        session: i64,
        request: Request,
    ) {
        let (term, owner) = (self.term, Some(socket.server));
        let Some(leader) = &mut self.leader else { return };
        if let Request::Connect { timeout, resume: Some(_) } = request {
            let reply = leader.sessions.get_mut(&session).map_or(Reply::Expired, |tracked| {
                (tracked.timeout, tracked.owner) = (timeout, owner);
                Reply::Connected { session, timeout }
            });
            self.renew(network, session);
            // The server may not have applied all earlier commits by then.
            let delay = network.up_to(1);
            return network.after(delay, Event::Resumed { term, socket, reply });
        }
        self.begin(network);
        let Some(leader) = &mut self.leader else { return };
        let tracked = leader.sessions.get_mut(&session);
        let is_owner =
            tracked.is_some_and(|it| *it.owner.get_or_insert(socket.server) == socket.server);
        let reply = match request {
            Request::Connect { timeout, .. } => {
                leader.sessions.insert(session, Tracked { timeout, expires_at: 0, owner });
                self.renew(network, session);
                self.log.open_session(session, timeout);
                Some(Reply::Connected { session, timeout })
            }
            Request::CloseSession => {
                leader.sessions.remove(&session);
                self.log.close_session(session);
                Some(Reply::Done)
            }
            Request::Write(writes) if is_owner => {
                Some(Reply::Written(self.log.write(session, writes)))
            }
            // The session has expired, or has moved to another server.
            Request::Write(_)
            | Request::Ping
            | Request::Get { .. }
            | Request::Children { .. }
            | Request::Reads(_)
            | Request::Ephemerals { .. } => None,
        };
        self.propose(network, Some((socket, reply)));
    }

    /// A majority has the transaction, so all servers may apply it.
    pub(super) fn commit(
        &mut self,
        network: &mut Network,
        length: usize,
        mut outcome: Option<Outcome>,
    ) {
        (self.committed, self.sent) = (length, self.sent.max(length));
        let term = self.term;
        for server in (0..SERVERS).filter(|server| self.servers[*server].term == Some(term)) {
            let outcome = outcome.take_if(|(socket, _)| socket.server == server);
            let lag = network.sum(|fault| {
                let Fault::Lagging { server: lagging, by } = fault else { return None };
                (lagging == server).then(|| millis(by))
            });
            let commit = Event::Commit { term, server, length, outcome };
            network.send(Channel::FromLeader(server), lag, commit);
        }
    }

    pub(super) fn has_expired(&self, session: i64) -> bool {
        self.leader.as_ref().is_some_and(|leader| !leader.sessions.contains_key(&session))
    }

    /// Does nothing without a leader that knows the session.
    pub(super) fn expire(&mut self, network: &mut Network, session: i64) {
        if self.leader.as_mut().and_then(|it| it.sessions.remove(&session)).is_none() {
            return;
        }
        self.begin(network);
        self.log.close_session(session);
        self.propose(network, None);
    }

    /// The leader pings its followers, and expires sessions.
    pub(super) fn half_tick(&mut self, network: &mut Network) {
        network.after(self.tick / 2, Event::HalfTick);
        let Some(leader) = self.leader.as_ref().filter(|it| self.is_linked(network, it.server))
        else {
            return;
        };
        let (now, leading) = (network.now, leader.server);
        let overdue = leader.sessions.iter().filter(|(_, tracked)| tracked.expires_at <= now);
        for session in overdue.map(|(session, _)| *session).collect::<Vec<_>>() {
            self.expire(network, session);
        }
        for server in (0..SERVERS).filter(|server| *server != leading) {
            if self.is_linked(network, server) {
                (self.servers[server].heard_at, self.servers[leading].heard_at) = (now, now);
                for session in std::mem::take(&mut self.servers[server].touched) {
                    self.renew(network, session);
                }
            }
        }
        if now % REAP_INTERVAL < self.tick / 2 {
            self.begin(network);
            self.log.reap_containers();
            self.propose(network, None);
        }
    }

    /// Stops the servers that have lost their quorum, and lets others join or elect a leader.
    pub(super) fn supervise(&mut self, network: &mut Network) {
        while let Some(server) = (0..SERVERS).find(|server| self.must_stop(network, *server)) {
            self.stop(network, server);
        }
        if !self.is_electing && !self.looking(network).is_empty() {
            self.is_electing = true;
            let delay = MIN_ELECTION + network.up_to(MAX_ELECTION - MIN_ELECTION);
            network.after(delay, Event::Elect);
        }
    }

    fn stop(&mut self, network: &mut Network, server: usize) {
        self.servers[server].term = None;
        self.servers[server].touched.clear();
        self.leader.take_if(|leader| leader.server == server);
        network.release();
    }

    /// Restarts all servers with only the first transactions.
    pub(super) fn restore(&mut self, network: &mut Network, length: usize) {
        self.log.truncate(length);
        (self.committed, self.sent) = (self.log.len(), self.log.len());
        for server in 0..SERVERS {
            self.stop(network, server);
        }
    }

    pub(super) fn elect(&mut self, network: &mut Network) {
        self.is_electing = false;
        let looking = self.looking(network);
        if !self.leader.as_ref().is_some_and(|leader| is_reachable(network, leader.server)) {
            if looking.len() <= SERVERS / 2 {
                return;
            }
            if looking.contains(&self.last_leader) {
                self.sent = self.log.len();
            }
            let winner = network.random.pick(&looking);
            self.crown(network, winner);
        }
        for server in looking {
            let (term, applied) = (Some(self.term), self.committed);
            self.servers[server] =
                Server { term, applied, heard_at: network.now, ..Server::default() };
        }
        network.release();
    }

    /// Makes a server the leader. It gives each session its whole timeout again.
    fn crown(&mut self, network: &mut Network, server: usize) {
        // The winner has some of the transactions that were not committed, and commits those.
        self.committed = network.random.within(self.committed..self.sent + 1);
        self.log.truncate(self.committed);
        self.log.next_epoch();
        (self.term, self.sent, self.last_leader) = (self.term + 1, self.committed, server);
        self.leader = Some(Leader { server, sessions: BTreeMap::new() });
        for (session, timeout) in self.log.sessions() {
            let tracked = Tracked { timeout, expires_at: 0, owner: None };
            self.leader.as_mut().map(|leader| leader.sessions.insert(session, tracked));
            self.renew(network, session);
        }
    }

    /// A server learns at once that a peer has closed their connection, but of silence only later.
    fn must_stop(&self, network: &Network, server: usize) -> bool {
        let Server { term: Some(term), heard_at, .. } = self.servers[server] else { return false };
        if network.has(Fault::Killed { server }) {
            return true;
        }
        if network.has(Fault::Hung { server }) {
            return false;
        }
        let is_left = match &self.leader {
            Some(leader) if leader.server == server => {
                self.servers.iter().filter(|other| other.term == Some(term)).count() <= SERVERS / 2
            }
            Some(_) | None => !self.is_current(term),
        };
        (is_left && is_reachable(network, server))
            || network.now >= heard_at + SYNC_LIMIT * self.tick
    }

    fn looking(&self, network: &Network) -> Vec<usize> {
        let looking = (0..SERVERS).filter(|server| self.servers[*server].term.is_none());
        looking.filter(|server| is_reachable(network, *server)).collect()
    }

    /// A session expires at the first tick after its timeout.
    fn renew(&mut self, network: &Network, session: i64) {
        if let Some(tracked) = self.leader.as_mut().and_then(|it| it.sessions.get_mut(&session)) {
            tracked.expires_at = ((network.now + tracked.timeout) / self.tick + 1) * self.tick;
        }
    }

    /// Begins a transaction, which the leader stamps by its own clock.
    fn begin(&mut self, network: &Network) {
        let leader = self.leader.as_ref().map(|leader| leader.server);
        let skew = network.faults.iter().rev().find_map(|fault| {
            let Fault::Skewed { server, millis } = *fault else { return None };
            (Some(server) == leader).then_some(millis)
        });
        let now = i64::try_from(self.clock.wall().as_millis()).unwrap_or(i64::MAX);
        self.log.begin(now.saturating_add(skew.unwrap_or_default()));
    }

    fn propose(&mut self, network: &mut Network, outcome: Option<Outcome>) {
        let (term, length) = (self.term, self.log.len());
        if self.has_majority(network) {
            self.sent = length;
        }
        network.send(Channel::Quorum, 0, Event::Acknowledged { term, length, outcome });
    }
}
