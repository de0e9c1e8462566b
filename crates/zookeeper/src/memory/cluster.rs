//! Delivers each event to its client or server, unless a fault holds it up or loses it.

use std::{collections::BTreeMap, time::Duration};

use oncegate_core::domain::Clock;

use super::{
    client::{Dialed, Waiting},
    log::Written,
    network::{Channel, Event, Fault, Millis, Network, Outcome, Packet, Reply, Request, Socket},
    quorum::Quorum,
    server::{self, Accepted, View},
    story::Story,
    traps::Traps,
};

#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) network: Network,
    pub(super) quorum: Quorum,
    pub(super) dialed: BTreeMap<Socket, Dialed>,
    accepted: BTreeMap<Socket, Accepted>,
    pub(super) sessions: BTreeMap<i64, Story>,
    pub(super) writes: Vec<Written>,
    sockets: u64,
    pub(super) traps: Traps,
}

// === impl Cluster ===

impl Cluster {
    pub(super) fn new(mut network: Network, tick: Millis, clock: Clock) -> Self {
        Self {
            quorum: Quorum::new(&mut network, tick, clock),
            network,
            dialed: BTreeMap::new(),
            accepted: BTreeMap::new(),
            sessions: BTreeMap::new(),
            writes: Vec::new(),
            sockets: 0,
            traps: Traps::default(),
        }
    }

    pub(super) fn dial(&mut self, host: usize, server: usize, silence: Millis) -> Socket {
        self.sockets += 1;
        let socket = Socket { number: self.sockets, host, server };
        self.dialed.insert(socket, Dialed::new(&mut self.network, socket, silence));
        socket
    }

    pub(super) fn send(&mut self, socket: Socket, request: Request, waiting: Waiting) {
        if matches!(request, Request::Write(_)) {
            self.maybe_lose(socket);
        }
        if let Some(dialed) = self.dialed.get_mut(&socket) {
            if matches!(request, Request::CloseSession)
                && let Some(story) = dialed.session.and_then(|it| self.sessions.get_mut(&it))
                && story.ended_at.is_none()
            {
                story.closed_at.get_or_insert(Duration::from_millis(self.network.now));
            }
            dialed.send(&mut self.network, request, waiting);
        }
    }

    /// The client closes its end. What it has sent still arrives.
    pub(super) fn hang_up(&mut self, socket: Socket) {
        if let Some(dialed) = self.dialed.remove(&socket) {
            if let Some(story) = dialed.session.and_then(|it| self.sessions.get_mut(&it)) {
                story.disconnected(self.network.now);
            }
            self.network.send(Channel::ToServer(socket.number), 1, Event::ToServer(socket, None));
        }
    }

    /// Applies a change of the faults to the servers.
    pub(super) fn supervise(&mut self) {
        self.quorum.supervise(&mut self.network);
        let servers = &self.quorum.servers;
        let stopped =
            self.accepted.extract_if(.., |socket, _| servers[socket.server].term.is_none());
        for (socket, _) in stopped {
            server::send(&mut self.network, socket, Packet::Reset);
        }
    }

    /// Handles all events that are due.
    pub(super) fn run(&mut self) {
        while let Some((turn, event)) = self.network.pop_due() {
            match self.can_pass(&event) {
                Some(true) => {
                    let Some(event) = self.pass_traps(turn, event) else { continue };
                    self.handle(event);
                }
                Some(false) => self.network.hold(turn, event),
                None => {}
            }
        }
    }

    /// `None` if the event's connection between two servers has ended.
    fn can_pass(&self, event: &Event) -> Option<bool> {
        let Self { network, quorum, .. } = self;
        match *event {
            Event::ToServer(Socket { host, server, .. }, _) => {
                Some(!network.has(Fault::CutOff { host }) && !network.has(Fault::Hung { server }))
            }
            Event::ToClient(Socket { host, .. }, _) => Some(!network.has(Fault::CutOff { host })),
            Event::ToLeader { term, socket: Socket { server, .. }, .. }
            | Event::Resumed { term, socket: Socket { server, .. }, .. }
            | Event::Commit { term, server, .. } => {
                let follows = quorum.is_current(term) && quorum.servers[server].term == Some(term);
                follows.then(|| quorum.is_linked(network, server))
            }
            Event::Acknowledged { term, .. } => {
                quorum.is_current(term).then(|| quorum.has_majority(network))
            }
            Event::Idle(_) | Event::HalfTick | Event::Elect => Some(true),
        }
    }

    fn handle(&mut self, event: Event) {
        let Self { network, quorum, dialed, .. } = self;
        match event {
            Event::ToServer(socket, Some(request)) => self.receive(socket, request),
            Event::ToServer(socket, None) => drop(self.accepted.remove(&socket)),
            Event::ToClient(socket, packet) => self.deliver(socket, packet),
            Event::Idle(socket) => {
                if dialed.get_mut(&socket).is_some_and(|dialed| !dialed.idle(network)) {
                    self.hang_up(socket);
                }
            }
            Event::ToLeader { socket, session, request, .. } => {
                if matches!(request, Request::Connect { resume: Some(_), .. })
                    && quorum.has_expired(session)
                    && let Some(story) = self.sessions.get_mut(&session)
                {
                    story.refused_at.get_or_insert(Duration::from_millis(network.now));
                }
                quorum.lead(network, socket, session, request);
            }
            Event::Acknowledged { length, outcome, .. } => {
                quorum.commit(network, length, outcome);
                self.note_commits(length - 1);
            }
            Event::Commit { server, length, outcome, .. } => self.apply(server, length, outcome),
            Event::Resumed { socket, reply, .. } => self.reply((socket, Some(reply))),
            Event::HalfTick => {
                quorum.half_tick(network);
                self.supervise();
            }
            Event::Elect => {
                let before = quorum.committed;
                quorum.elect(network);
                self.note_commits(before);
            }
        }
    }

    /// Notes the ended sessions and the changed records of the commits after the first `before`.
    fn note_commits(&mut self, before: usize) {
        let now = Duration::from_millis(self.network.now);
        for length in before + 1..=self.quorum.committed {
            self.writes.extend(self.quorum.log.records(length, now));
            let closed = self.quorum.log.closed_session(length);
            if let Some(story) = closed.and_then(|it| self.sessions.get_mut(&it)) {
                story.ended_at.get_or_insert(now);
            }
        }
    }

    /// A client reads a packet.
    fn deliver(&mut self, socket: Socket, packet: Packet) {
        if matches!(packet, Packet::Reply(Reply::Written(_))) {
            self.maybe_lose(socket);
        }
        let Some(dialed) = self.dialed.get_mut(&socket) else { return };
        if let Packet::Reply(Reply::Written(results)) = &packet
            && let Some(sent_at) = dialed.awaits()
            && let Some(story) = dialed.session.and_then(|it| self.sessions.get_mut(&it))
        {
            story.acknowledged((sent_at, self.network.now), results.as_deref().unwrap_or_default());
        }
        // The witness is an empty node. On a new connection, writes wait until it has been read.
        if matches!(&packet, Packet::Reply(Reply::Node(data, _)) if data.is_empty())
            && let Some(story) = dialed.session.and_then(|it| self.sessions.get_mut(&it))
        {
            story.replies.push(Duration::from_millis(self.network.now));
        }
        if !dialed.receive(&self.network, packet) {
            self.hang_up(socket);
        }
    }

    /// A lost packet resets its connection, or leaves it silent.
    fn maybe_lose(&mut self, socket: Socket) {
        let percent = self.network.sum(|fault| {
            let Fault::Lossy { host, percent } = fault else { return None };
            (host == socket.host).then_some(percent)
        });
        // Half of the losses hit the request, and half the reply.
        if percent == 0 || self.network.up_to(199) >= percent {
            return;
        }
        if self.network.up_to(1) == 0 {
            self.hang_up(socket);
        } else if let Some(dialed) = self.dialed.get_mut(&socket) {
            dialed.is_dead = true;
        }
    }

    /// A server reads a request.
    fn receive(&mut self, socket: Socket, mut request: Request) {
        let term = self.quorum.servers[socket.server].term;
        if let Request::Connect { timeout, resume } = &mut request {
            if term.is_none() {
                return server::send(&mut self.network, socket, Packet::Reset);
            }
            *timeout = (*timeout).clamp(2 * self.quorum.tick, 20 * self.quorum.tick);
            self.accept(socket, *resume);
        }
        let Self { network, quorum, accepted, .. } = self;
        let (Some(term), Some(accepted)) = (term, accepted.get_mut(&socket)) else { return };
        let session = accepted.session;
        quorum.touch(network, socket.server, session);
        if let Some(request) = accepted.receive(request) {
            let event = Event::ToLeader { term, socket, session, request };
            network.send(Channel::ToLeader(socket.server), 0, event);
        }
        accepted.answer_reads(network, view(quorum, socket.server));
    }

    fn accept(&mut self, socket: Socket, resume: Option<i64>) {
        let next = self.sessions.last_key_value().map_or(1, |(last, _)| last + 1);
        let session = resume.unwrap_or(next);
        self.sessions.entry(session).or_insert_with(|| Story::new(socket.host, self.network.now));
        self.disconnect(socket.server, session);
        self.accepted.insert(socket, Accepted::new(socket, session));
    }

    /// A server applies a transaction. Watches fire before any reply shows the change.
    fn apply(&mut self, server: usize, length: usize, outcome: Option<Outcome>) {
        let Self { network, quorum, accepted, .. } = self;
        if length <= quorum.servers[server].applied {
            return;
        }
        quorum.servers[server].applied = length;
        for (_, accepted) in accepted.iter_mut().filter(|(socket, _)| socket.server == server) {
            accepted.notify(network, view(quorum, server));
        }
        if let Some(outcome) = outcome {
            self.reply(outcome);
        }
        if let Some(session) = self.quorum.log.closed_session(length) {
            self.disconnect(server, session);
        }
    }

    fn reply(&mut self, (socket, reply): Outcome) {
        let Self { network, quorum, accepted, .. } = self;
        let Some(connection) = accepted.get_mut(&socket) else { return };
        if let Some(reply) = reply {
            connection.reply(network, reply);
            connection.answer_reads(network, view(quorum, socket.server));
        } else {
            accepted.remove(&socket);
            server::send(network, socket, Packet::Reset);
        }
    }

    /// A server closes its connection of a session.
    fn disconnect(&mut self, server: usize, session: i64) {
        let closed = self
            .accepted
            .extract_if(.., |socket, it| socket.server == server && it.session == session);
        for (socket, _) in closed {
            server::send(&mut self.network, socket, Packet::Reset);
        }
    }
}

fn view(quorum: &Quorum, server: usize) -> View<'_> {
    View { log: &quorum.log, applied: quorum.servers[server].applied }
}
