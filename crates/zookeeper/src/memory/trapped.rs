//! Causes the mishaps that traps choose, on the way between a client and its server.

use zookeeper_client::MultiWriteError;

use super::{
    cluster::Cluster,
    network::{Event, Packet, Reply, Request, Socket, Turn},
    traps::Mishap,
};

// === impl Cluster ===

impl Cluster {
    /// Returns what arrives of the event. `None` if a trap holds or loses it.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "traps only lie between clients and servers"
    )]
    pub(super) fn pass_traps(&mut self, turn: Turn, event: Event) -> Option<Event> {
        let holder = match event {
            Event::ToServer(socket, _) => self.traps.line(socket).requests_held_by,
            Event::ToClient(socket, _) => self.traps.line(socket).replies_held_by,
            _ => None,
        };
        if self.traps.is_set(holder) {
            self.network.hold(turn, event);
            return None;
        }
        match event {
            Event::ToServer(socket, Some(request)) => self.pass_request(turn, socket, request),
            Event::ToClient(socket, Packet::Reply(reply)) => self.pass_reply(turn, socket, reply),
            other => Some(other),
        }
    }

    fn pass_request(&mut self, turn: Turn, socket: Socket, mut request: Request) -> Option<Event> {
        if self.traps.line(socket).is_reset {
            return None;
        }
        let caught = self.traps.catch(socket.host, &request);
        let line = self.traps.line(socket);
        match caught {
            None => {}
            Some((number, Mishap::LoseRequest)) => {
                line.is_reset = true;
                self.traps.count_mishap(number);
                self.hang_up(socket);
                return None;
            }
            Some((number, Mishap::HoldRequest)) => {
                line.requests_held_by = Some(number);
                self.traps.count_mishap(number);
                self.network.hold(turn, Event::ToServer(socket, Some(request)));
                return None;
            }
            Some((number, mishap)) => {
                // A ping changes nothing, and its reply keeps the place in the order.
                if matches!(mishap, Mishap::Refuse(_)) {
                    request = Request::Ping;
                }
                line.awaited.insert(line.requests, (number, mishap));
            }
        }
        line.requests += 1;
        Some(Event::ToServer(socket, Some(request)))
    }

    fn pass_reply(&mut self, turn: Turn, socket: Socket, mut reply: Reply) -> Option<Event> {
        let line = self.traps.line(socket);
        if let Some((number, mishap)) = line.awaited.remove(&line.replies) {
            self.traps.count_mishap(number);
            match mishap {
                Mishap::Refuse(source) => {
                    let error = MultiWriteError::OperationFailed { index: 0, source };
                    reply = Reply::Written(Err(error));
                }
                Mishap::HoldReply => {
                    self.traps.line(socket).replies_held_by = Some(number);
                    self.network.hold(turn, Event::ToClient(socket, Packet::Reply(reply)));
                    // The trap may be gone already, and then nobody else would let the reply pass.
                    self.network.release();
                    return None;
                }
                Mishap::LoseReply | Mishap::LoseRequest | Mishap::HoldRequest => {
                    self.hang_up(socket);
                    return None;
                }
            }
        }
        self.traps.line(socket).replies += 1;
        Some(Event::ToClient(socket, Packet::Reply(reply)))
    }
}
