//! The store restarts, fails over or loses writes, while two gateways get the same request.
//!
//! A batch of a session is one event here, and a key is only present or absent. Batches without a
//! session can arrive late.

mod gateway;
mod setup;

pub use setup::{Incident, Mistake, Setup};

use self::gateway::Gateway;
use super::{Harm, Model};
use crate::search::{Next, State};

/// The most sessions of one gateway and its successors.
const SESSIONS: usize = 5;

#[derive(Clone, Hash)]
struct World {
    /// Its counts go down as they are used.
    setup: Setup,
    mistake: Option<Mistake>,
    /// The second one exists only beside an old primary.
    servers: [Option<Server>; 2],
    /// What the server will have after the next incident.
    copy: Option<Data>,
    gateways: [Gateway; 2],
    late: Option<Batch>,
    /// The server on which the export saw that all sessions have ended.
    drained: Option<u8>,
    /// Whether writes were lost since the last `accept-loss`.
    has_lost: bool,
    has_run: bool,
    harm: Option<Harm>,
}

#[derive(Clone, Copy, Hash)]
struct Server {
    id: u8,
    lineage: u8,
    data: Data,
}

#[derive(Clone, Copy, Default, PartialEq, Hash)]
struct Data {
    head: Option<Head>,
    sessions: [[Option<Session>; SESSIONS]; 2],
    /// The gateway and the session that inserted the key.
    key: Option<(u8, u8)>,
}

#[derive(Clone, Copy, Default, PartialEq, Hash)]
struct Head {
    ledger: u8,
    server: Option<u8>,
    lineage: Option<u8>,
    base: u8,
    is_stopped: bool,
    is_sealed: bool,
}

#[derive(Clone, Copy, PartialEq, Hash)]
struct Session {
    counter: u8,
    server: u8,
    is_ended: bool,
}

/// A batch without a session. It guards only the server and the head.
#[derive(Clone, Copy, Hash)]
struct Batch {
    server: u8,
    head: Option<Head>,
    change: Change,
}

#[derive(Clone, Copy, Hash)]
enum Change {
    /// The counter stands for the version.
    End {
        gateway: u8,
        session: u8,
        counter: u8,
    },
    Verify,
    Stop(Head),
}

impl Model for Setup {
    type Mistake = Mistake;

    fn start(self, mistake: Option<Mistake>) -> impl State<Promise = Harm> {
        let mut data = Data::default();
        let mut gateways = [Gateway::default(); 2];
        if self.newcomers < 2 {
            data.head = Some(Head { server: Some(0), lineage: Some(0), ..Head::default() });
        }
        for (index, gateway) in gateways.iter_mut().enumerate().skip(self.newcomers) {
            data.sessions[index][0] = Some(Session { counter: 1, server: 0, is_ended: false });
            *gateway = Gateway::with_session();
        }
        World {
            setup: self,
            mistake,
            servers: [Some(Server { id: 0, lineage: 0, data }), None],
            copy: None,
            gateways,
            late: None,
            drained: None,
            has_lost: false,
            has_run: false,
            harm: None,
        }
    }
}

impl State for World {
    type Promise = Harm;

    fn events(&self, next: &mut Next<'_, Self>) {
        self.events_of_incident(next);
        for (at, server) in self.servers.iter().enumerate() {
            let Some(server) = server else { continue };
            for gateway in 0..self.gateways.len() {
                self.events_of_gateway(gateway, at, next);
            }
            self.events_of_operator(at, server, next);
            if let Some(batch) = self.late {
                next.add(None, "the late batch arrives", |world| {
                    world.late = None;
                    world.apply(at, batch);
                });
            }
        }
    }

    fn broken_promise(&self, is_end: bool) -> Option<Harm> {
        let mut heads = self.servers.iter().flatten().filter_map(|server| server.data.head);
        if heads.any(|head| head.is_stopped) {
            return self.harm.or((!self.has_lost).then_some(Harm::NeedlessStop));
        }
        let waits = self.gateways.iter().any(|gateway| !gateway.is_served);
        self.harm.or((is_end && waits && self.setup.must_serve).then_some(Harm::Stuck))
    }
}

impl World {
    fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn server(&mut self, at: usize) -> &mut Server {
        self.servers[at].as_mut().expect("events name only servers that exist")
    }

    /// Whether silent sessions may be ended.
    fn ends_sessions(&self, server: &Server, head: Head) -> bool {
        let has_lineage = self.setup.trusts || head.lineage == Some(server.lineage);
        head.server == Some(server.id) || has_lineage && !self.makes(Mistake::IgnoresLineage)
    }

    fn apply(&mut self, at: usize, batch: Batch) {
        let (any_server, any_head) = match batch.change {
            Change::End { .. } => (self.makes(Mistake::EndsOnAnyServer), false),
            Change::Stop(_) => (false, self.makes(Mistake::StopsAnyHead)),
            Change::Verify => (false, false),
        };
        let deletes = self.makes(Mistake::DeletesEndedSession);
        let Server { id, lineage, data } = self.server(at);
        if *id != batch.server && !any_server || data.head != batch.head && !any_head {
            return;
        }
        match batch.change {
            Change::End { gateway, session, counter } => {
                let row = &mut data.sessions[usize::from(gateway)][usize::from(session)];
                if let Some(found) = row.filter(|row| row.counter == counter) {
                    *row = (!deletes).then_some(Session { is_ended: true, ..found });
                }
            }
            Change::Verify => {
                let (server, lineage) = (Some(*id), Some(*lineage));
                data.head = data.head.map(|head| Head { server, lineage, ..head });
            }
            Change::Stop(head) => data.head = Some(Head { is_stopped: true, ..head }),
        }
    }

    fn events_of_incident(&self, next: &mut Next<'_, Self>) {
        use Incident::*;
        let (Some((&incident, rest)), Some(old)) =
            (self.setup.incidents.split_first(), self.servers[0])
        else {
            return;
        };
        let data = match (incident, self.copy) {
            (Restart | Switchover, _) => old.data,
            (Wipe, _) => Data::default(),
            (_, Some(copy)) => copy,
            (_, None) => {
                return next.add(None, "the copy stops following the server", |world| {
                    world.copy = Some(old.data);
                });
            }
        };
        let fresh = self.servers.iter().flatten().map(|server| server.id + 1).max().unwrap_or(0);
        let promoted = if self.makes(Mistake::LineageSurvivesPromotion) { 0 } else { fresh };
        let (event, id, lineage) = match incident {
            Restart => ("the first server restarts", fresh, old.lineage),
            Switchover | Failover => ("the standby replaces the server", fresh, promoted),
            Split => ("the standby is promoted beside the old primary", fresh, promoted),
            Restore => ("the server restarts with the copy", fresh, old.lineage),
            Rewind => ("the data goes back to the copy", old.id, old.lineage),
            Wipe => ("the store is wiped", old.id, old.lineage),
        };
        next.add(None, event, |world| {
            world.setup.incidents = rest;
            world.copy = None;
            world.has_lost |= data != old.data || incident == Split;
            world.servers[usize::from(incident == Split)] = Some(Server { id, lineage, data });
        });
    }

    fn events_of_operator(&self, at: usize, server: &Server, next: &mut Next<'_, Self>) {
        let Some(head) = server.data.head else {
            return next.add(None, "init writes a head", |world| {
                world.server(at).data.head = Some(Head {
                    ledger: 1,
                    server: self.makes(Mistake::InitVerifiesServer).then_some(server.id),
                    lineage: (!self.makes(Mistake::InitOmitsLineage)).then_some(server.lineage),
                    base: self.makes(Mistake::InitRaisesBase).into(),
                    ..Head::default()
                });
            });
        };
        if self.setup.accepts_loss && self.setup.incidents.is_empty() {
            next.add(None, "accept-loss ends all sessions and raises the base", |world| {
                world.setup.accepts_loss = false;
                world.has_lost = false;
                world.has_run &= server.data.key.is_some();
                let data = &mut world.server(at).data;
                data.head = Some(Head { base: head.base + 1, is_stopped: false, ..head });
                data.end_sessions();
            });
        }
        if self.setup.exports && !head.is_stopped {
            self.events_of_export(at, server, head, next);
        }
    }

    fn events_of_export(&self, at: usize, server: &Server, head: Head, next: &mut Next<'_, Self>) {
        if let Some(drained) = self.drained {
            if drained == server.id || self.makes(Mistake::ExportChangesServer) {
                next.add(None, "the export reads the keys, and the target opens", |world| {
                    world.setup.exports = false;
                    if world.has_run && server.data.key.is_none() {
                        world.harm = Some(Harm::RunsTwice);
                    }
                });
            } else {
                next.add(None, "the export fails and is repeated", |world| world.drained = None);
            }
        } else if !head.is_sealed {
            next.add(None, "the export seals the ledger", |world| {
                world.server(at).data.head = Some(Head { is_sealed: true, ..head });
            });
        } else if server.data.live_sessions().next().is_none()
            || self.ends_sessions(server, head)
            || self.makes(Mistake::ExportEndsSessionsInRollCall)
        {
            next.add(None, "the export ends the silent sessions", |world| {
                world.server(at).data.end_sessions();
                world.drained = Some(server.id);
            });
        }
    }
}

impl Data {
    /// Returns each with its gateway and its number.
    fn live_sessions(&self) -> impl Iterator<Item = (usize, usize, Session)> {
        let rows = self.sessions.as_flattened().iter().enumerate();
        rows.filter_map(|(index, row)| Some((index / SESSIONS, index % SESSIONS, (*row)?)))
            .filter(|(_, _, row)| !row.is_ended)
    }

    fn end_sessions(&mut self) {
        self.sessions.iter_mut().flatten().flatten().for_each(|row| row.is_ended = true);
    }
}
