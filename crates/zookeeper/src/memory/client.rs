//! A client's end of a connection. Like the client library, it pings, and gives up on a silent server.

use std::collections::VecDeque;

use oncegate_core::simulation::Process;
use tokio::sync::{oneshot, watch};
use zookeeper_client::SessionState;

use super::network::{Channel, Event, Millis, Network, Packet, Reply, Request, Socket};

/// Dropping it fails its requests, and ends its watches.
#[derive(Debug)]
pub(super) struct Dialed {
    socket: Socket,
    pub(super) session: Option<i64>,
    /// While it is paused, the client neither pings nor gives up.
    process: Option<Process>,
    silence: Millis,
    sent_at: Millis,
    received_at: Millis,
    /// Each with the time when it was sent.
    waiting: VecDeque<(Millis, Waiting)>,
    watches: Vec<(String, oneshot::Sender<()>)>,
    /// Keeps its last value when the connection ends.
    pub(super) last_state: watch::Sender<SessionState>,
    /// Whether a packet was lost, so that no later one arrives.
    pub(super) is_dead: bool,
}

/// A request without a reply yet.
#[derive(Debug)]
pub(super) enum Waiting {
    Reply(oneshot::Sender<Reply>),
    Watch(oneshot::Sender<Reply>, String, oneshot::Sender<()>),
    Ping,
    Close,
}

// === impl Dialed ===

impl Dialed {
    pub(super) fn new(network: &mut Network, socket: Socket, silence: Millis) -> Self {
        network.after(silence * 3 / 8, Event::Idle(socket));
        Self {
            socket,
            session: None,
            process: Process::current(),
            silence,
            sent_at: network.now,
            received_at: network.now,
            waiting: VecDeque::new(),
            watches: Vec::new(),
            last_state: watch::Sender::new(SessionState::Disconnected),
            is_dead: false,
        }
    }

    /// Takes a millisecond at least, so that a loop of requests lets time pass.
    pub(super) fn send(&mut self, network: &mut Network, request: Request, waiting: Waiting) {
        self.sent_at = network.now;
        self.waiting.push_back((network.now, waiting));
        if !self.is_dead {
            let event = Event::ToServer(self.socket, Some(request));
            network.send(Channel::ToServer(self.socket.number), 1, event);
        }
    }

    /// When the oldest unanswered request was sent. `None` if nobody reads its reply.
    pub(super) fn awaits(&self) -> Option<Millis> {
        let (sent_at, _) = self.waiting.front()?;
        (!self.is_dead && !self.is_paused()).then_some(*sent_at)
    }

    fn is_paused(&self) -> bool {
        self.process.as_ref().is_some_and(Process::is_paused)
    }

    /// Returns false if the connection has ended.
    pub(super) fn receive(&mut self, network: &Network, packet: Packet) -> bool {
        if self.is_dead {
            return true;
        }
        self.received_at = network.now;
        if let Packet::Reply(Reply::Connected { session, .. }) = packet {
            self.session = Some(session);
        }
        match packet {
            Packet::Reset => return false,
            Packet::Changed { path } => self.watches.retain(|(watched, _)| *watched != path),
            Packet::Reply(reply) => match self.waiting.pop_front().map(|(_, waiting)| waiting) {
                Some(Waiting::Reply(caller)) => drop(caller.send(reply)),
                Some(Waiting::Watch(caller, path, watch)) => {
                    self.watches.push((path, watch));
                    drop(caller.send(reply));
                }
                Some(Waiting::Close) => {
                    self.last_state.send_replace(SessionState::Closed);
                    return false;
                }
                Some(Waiting::Ping) | None => {}
            },
        }
        true
    }

    /// Pings if it is time. Returns false if the server has been silent for too long.
    pub(super) fn idle(&mut self, network: &mut Network) -> bool {
        let (now, interval) = (network.now, (self.silence * 3 / 8).max(1));
        if self.is_paused() {
            network.after(interval / 3 + 1, Event::Idle(self.socket));
            return true;
        }
        let Some(left @ 1..) = (self.received_at + self.silence).checked_sub(now) else {
            return false;
        };
        let has_pinged = self.waiting.iter().any(|(_, waiting)| matches!(waiting, Waiting::Ping));
        if !has_pinged && now >= self.sent_at + interval {
            self.send(network, Request::Ping, Waiting::Ping);
        }
        let next_ping = (self.sent_at + interval).checked_sub(now).filter(|it| *it > 0);
        network.after(next_ping.unwrap_or(interval).min(left), Event::Idle(self.socket));
        true
    }
}
