//! A server's end of a connection. It answers reads and pings itself, and all requests in order.

use std::collections::VecDeque;

use zookeeper_client::{Error, MultiReadResult};

use super::{
    log::Log,
    network::{Channel, Event, Fault, Network, Packet, Reply, Request, Socket, millis},
};
use crate::session::reads::Read;

#[derive(Debug)]
pub(super) struct Accepted {
    socket: Socket,
    pub(super) session: i64,
    /// The unanswered requests. `None` marks one that was forwarded to the leader.
    waiting: VecDeque<Option<Request>>,
    /// Each watched node, with the transaction that wrote it last.
    watches: Vec<(String, i64)>,
}

/// What one server shows of the log.
#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    pub(super) log: &'a Log,
    pub(super) applied: usize,
}

pub(super) fn send(network: &mut Network, socket: Socket, packet: Packet) {
    let delay = network.sum(|fault| {
        let Fault::Slow { host, by } = fault else { return None };
        (host == socket.host).then(|| millis(by))
    });
    network.send(Channel::ToClient(socket.number), delay, Event::ToClient(socket, packet));
}

// === impl Accepted ===

impl Accepted {
    pub(super) fn new(socket: Socket, session: i64) -> Self {
        Self { socket, session, waiting: VecDeque::new(), watches: Vec::new() }
    }

    /// Returns the request if only the leader can handle it.
    pub(super) fn receive(&mut self, request: Request) -> Option<Request> {
        if matches!(request, Request::Connect { .. } | Request::Write(_) | Request::CloseSession) {
            self.waiting.push_back(None);
            return Some(request);
        }
        self.waiting.push_back(Some(request));
        None
    }

    /// Sends the leader's reply to the oldest request.
    pub(super) fn reply(&mut self, network: &mut Network, reply: Reply) {
        self.waiting.pop_front();
        send(network, self.socket, Packet::Reply(reply));
    }

    /// Answers the reads that wait for no write.
    pub(super) fn answer_reads(&mut self, network: &mut Network, view: View<'_>) {
        while let Some(Some(request)) = self.waiting.pop_front_if(|request| request.is_some()) {
            let reply = self.read(request, view).unwrap_or(Reply::NoNode);
            send(network, self.socket, Packet::Reply(reply));
        }
    }

    /// Reports the watched nodes that have changed.
    pub(super) fn notify(&mut self, network: &mut Network, View { log, applied }: View<'_>) {
        let changed = self.watches.extract_if(.., |(path, zxid)| {
            log.node(path, applied).is_none_or(|node| node.stat.mzxid != *zxid)
        });
        for (path, _) in changed {
            send(network, self.socket, Packet::Changed { path });
        }
    }

    fn read(&mut self, request: Request, View { log, applied }: View<'_>) -> Option<Reply> {
        Some(match request {
            Request::Get { path, watch } => {
                let node = log.node(&path, applied)?;
                if watch {
                    self.watches.push((path, node.stat.mzxid));
                }
                Reply::Node(node.data.to_vec(), node.stat)
            }
            Request::Children { path } => {
                if log.node(&path, applied)?.stat.num_children == 0 {
                    return Some(Reply::Names(Vec::new()));
                }
                let prefix = format!("{}/", path.trim_end_matches('/'));
                let below = log.below(&prefix, applied).into_iter();
                let names = below.map(|(path, _)| &path[prefix.len()..]);
                let names = names.filter(|name| !name.is_empty() && !name.contains('/'));
                Reply::Names(names.map(str::to_owned).collect())
            }
            Request::Reads(reads) => {
                let results = reads.into_iter().map(|read| {
                    let request = match read {
                        Read::Data(path) => Request::Get { path, watch: false },
                        Read::Children(path) => Request::Children { path },
                    };
                    match self.read(request, View { log, applied }) {
                        Some(Reply::Node(data, stat)) => MultiReadResult::Data { data, stat },
                        Some(Reply::Names(children)) => MultiReadResult::Children { children },
                        _ => MultiReadResult::Error { err: Error::NoNode },
                    }
                });
                Reply::Read(results.collect())
            }
            Request::Ephemerals { prefix } => {
                let below = log.below(&prefix, applied).into_iter();
                let own = below.filter(|(_, node)| node.stat.ephemeral_owner == self.session);
                Reply::Names(own.map(|(path, _)| path.to_owned()).collect())
            }
            Request::Ping | Request::Connect { .. } | Request::Write(_) | Request::CloseSession => {
                Reply::Done
            }
        })
    }
}
