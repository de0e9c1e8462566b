//! What a gateway does on the server that it has reached.

use super::{Batch, Change, Harm, Head, Mistake, Server, Session, World};
use crate::search::Next;

#[derive(Clone, Copy, Default, Hash)]
pub(super) struct Gateway {
    /// The id and the lineage of its server.
    server: Option<(u8, u8)>,
    /// The same for the last one that it has written to.
    written_to: Option<(u8, u8)>,
    /// One bit for each.
    left_servers: u8,
    left_lineages: u8,
    /// The ledger id and the token base.
    known: Option<(u8, u8)>,
    session: u8,
    /// The highest number that a session had.
    newest: u8,
    /// The counter goes on from one session to the next.
    sent: u8,
    acknowledged: u8,
    /// The previous session and its counter, until a batch of this one is acknowledged.
    previous: Option<(u8, u8)>,
    pub(super) is_served: bool,
}

impl Gateway {
    pub(super) fn with_session() -> Self {
        let (server, known) = (Some((0, 0)), Some((0, 0)));
        Self { server, written_to: server, known, sent: 1, acknowledged: 1, ..Self::default() }
    }

    fn leave_other_server(&mut self) {
        if let (Some(old), Some(new)) = (self.written_to, self.server) {
            self.left_servers |= u8::from(old.0 != new.0) << old.0;
            self.left_lineages |= u8::from(old.1 != new.1) << old.1;
        }
        self.written_to = self.server;
    }

    fn open_next_session(&mut self, previous: Option<(u8, u8)>) {
        let newest = self.newest + 1;
        *self = Self { session: newest, newest, acknowledged: 0, previous, ..*self };
    }
}

impl World {
    pub(super) fn events_of_gateway(&self, who: usize, at: usize, next: &mut Next<'_, Self>) {
        let (gateway, Some(server)) = (self.gateways[who], &self.servers[at]) else { return };
        if gateway.server != Some((server.id, server.lineage)) {
            return self.arrive(who, server, next);
        }
        self.events_of_absence(who, at, server, next);
        let Some((ledger, base)) = gateway.known else {
            if let Some(head) = server.data.head {
                next.add(Some(who), "reads the head", |world| {
                    world.gateways[who].known = Some((head.ledger, head.base));
                });
            }
            return;
        };
        let Some(head) = server.data.head else {
            let change = Change::Stop(Head { ledger, base, ..Head::default() });
            return self.send(who, at, ("finds no head and writes a stopped one", change), next);
        };
        let has_lost = head.ledger != ledger || head.base < base || self.misses_writes(who, server);
        if head.base > base && !(has_lost && self.makes(Mistake::ChecksLossBeforeBase)) {
            next.add(Some(who), "sees a higher base and drops its session", |world| {
                world.gateways[who].known = Some((head.ledger, head.base));
                world.gateways[who].open_next_session(None);
            });
        } else if has_lost && !head.is_stopped {
            self.send(who, at, ("misses writes and stops the ledger", Change::Stop(head)), next);
        } else if !head.is_stopped && !head.is_sealed {
            self.events_of_session(who, at, head, next);
        }
    }

    fn arrive(&self, who: usize, server: &Server, next: &mut Next<'_, Self>) {
        let gateway = self.gateways[who];
        let has_left_server = gateway.left_servers & 1 << server.id != 0;
        let has_left_lineage = gateway.left_lineages & 1 << server.lineage != 0;
        let refuses = has_left_server || has_left_lineage && !self.makes(Mistake::ReturnsToLineage);
        if refuses && !self.makes(Mistake::ReturnsToServer) {
            return;
        }
        let event = ["reaches server 0", "reaches server 1", "reaches server 2"];
        next.add(Some(who), event[usize::from(server.id)], |world| {
            world.gateways[who].server = Some((server.id, server.lineage));
        });
    }

    fn misses_writes(&self, who: usize, server: &Server) -> bool {
        let gateway = self.gateways[who];
        let witnesses = [Some((gateway.session, gateway.acknowledged)), gateway.previous];
        witnesses.into_iter().flatten().any(|(session, acknowledged)| {
            match server.data.sessions[who][usize::from(session)] {
                Some(row) => row.counter < acknowledged && !self.makes(Mistake::IgnoresCounter),
                None => acknowledged > 0 && !self.makes(Mistake::IgnoresMissingRow),
            }
        })
    }

    /// The gateway is replaced, or is away until the sweeper has deleted its ended session.
    fn events_of_absence(&self, who: usize, at: usize, server: &Server, next: &mut Next<'_, Self>) {
        let gateway = self.gateways[who];
        let session = usize::from(gateway.session);
        let Some(row) = server.data.sessions[who][session] else { return };
        let replace = |world: &mut Self| {
            world.setup.restarts -= 1;
            let newest = gateway.newest + 1;
            world.gateways[who] = Gateway { session: newest, newest, ..Gateway::default() };
        };
        if self.setup.restarts > 0 {
            next.add(Some(who), "is killed and replaced", replace);
            let is_open = server.data.head.is_some_and(|head| !head.is_stopped && !head.is_sealed);
            if is_open && !self.misses_writes(who, server) {
                next.add(Some(who), "ends its session and is replaced", |world| {
                    world.server(at).data.sessions[who][session] =
                        Some(Session { is_ended: true, ..row });
                    replace(world);
                });
            }
        }
        // No standby lags by a week.
        let may_be_away = !self.setup.is_punctual && self.copy.is_none();
        if row.is_ended && self.setup.faults > 0 && may_be_away {
            next.add(Some(who), "is away for a week, and its row is swept", |world| {
                world.setup.faults -= 1;
                world.server(at).data.sessions[who][session] = None;
                if !self.makes(Mistake::NeverForgetsSession) {
                    world.gateways[who].open_next_session(None);
                }
            });
        }
    }

    fn events_of_session(&self, who: usize, at: usize, head: Head, next: &mut Next<'_, Self>) {
        let (gateway, Some(server)) = (self.gateways[who], &self.servers[at]) else { return };
        if let Some((session, acknowledged)) = gateway.previous
            && server.data.sessions[who][usize::from(session)].is_none_or(|row| !row.is_ended)
            && !self.makes(Mistake::LeavesPreviousSessionLive)
        {
            // A number without a row is used again, or going back and forth would have no end.
            let mut rows = self.servers.iter().flatten().map(|server| server.data.sessions[who]);
            let is_unused = rows.all(|rows| rows[usize::from(gateway.newest)].is_none());
            let newest = gateway.newest - u8::from(is_unused);
            return next.add(Some(who), "goes on in its previous session", |world| {
                world.gateways[who] =
                    Gateway { session, newest, acknowledged, previous: None, ..gateway };
            });
        }
        let row = server.data.sessions[who][usize::from(gateway.session)];
        if row.is_some_and(|row| row.is_ended) {
            return next.add(Some(who), "finds its session ended", |world| {
                let previous = gateway.previous.or(Some((gateway.session, gateway.acknowledged)));
                let forgets = self.makes(Mistake::ForgetsPreviousSession)
                    || self.makes(Mistake::ForgetsUnacknowledgedSession)
                        && previous.is_some_and(|(_, counter)| counter == 0);
                world.gateways[who].open_next_session(previous.filter(|_| !forgets));
            });
        }
        if gateway.acknowledged == 0 || row.is_none_or(|row| row.server != server.id) {
            let is_old = self.copy.is_some() || at == 0 && self.servers[1].is_some();
            if row.is_some() || !is_old || self.setup.has_unseen_sessions {
                self.write(who, at, false, next);
            }
            return;
        }
        let is_verified = head.server == Some(server.id);
        if !gateway.is_served && (is_verified || self.makes(Mistake::SkipsRollCall)) {
            self.write(who, at, true, next);
        }
        if !is_verified && self.may_end_roll_call(who, server) {
            self.send(who, at, ("ends the roll call", Change::Verify), next);
        }
        if self.ends_sessions(server, head) || self.makes(Mistake::EndsSessionsInRollCall) {
            self.end_silent_sessions(who, at, server, next);
        }
    }

    /// Sends a batch of the session, with or without the key.
    fn write(&self, who: usize, at: usize, has_key: bool, next: &mut Next<'_, Self>) {
        let Gateway { session, sent, .. } = self.gateways[who];
        let ours = (who as u8, session);
        let apply = |world: &mut Self| {
            world.gateways[who].sent += 1;
            let Server { id, data, .. } = world.server(at);
            data.sessions[who][usize::from(session)] =
                Some(Session { counter: sent + 1, server: *id, is_ended: false });
            has_key && *data.key.get_or_insert(ours) == ours
        };
        let (event, lost) = if has_key {
            ("begins the key, and runs it if it was absent", "begins the key, and gets no reply")
        } else {
            ("writes the server's id into its row", "writes the server's id, and gets no reply")
        };
        next.add(Some(who), event, |world| {
            if apply(world) && std::mem::replace(&mut world.has_run, true) {
                world.harm = Some(Harm::RunsTwice);
            }
            let gateway = &mut world.gateways[who];
            (gateway.acknowledged, gateway.previous) = (sent + 1, None);
            gateway.is_served |= has_key;
            gateway.leave_other_server();
        });
        if self.setup.faults > 0 {
            next.add(Some(who), lost, |world| {
                world.setup.faults -= 1;
                apply(world);
                if !self.makes(Mistake::LeavesServerOnlyAfterReply) {
                    world.gateways[who].leave_other_server();
                }
            });
        }
    }

    fn may_end_roll_call(&self, who: usize, server: &Server) -> bool {
        let has_answered = |scanned: &Server, gateway: usize| {
            let row = scanned.data.sessions[gateway][usize::from(self.gateways[gateway].session)];
            row.is_some_and(|row| row.server == server.id)
        };
        let is_awaited =
            |one: usize| self.gateways[one].known.is_some() && !has_answered(server, one);
        if self.setup.is_punctual && (0..self.gateways.len()).any(is_awaited) {
            return false;
        }
        self.servers.iter().flatten().any(|scanned| {
            (has_answered(scanned, who) || self.makes(Mistake::TrustsAnyScan))
                && scanned.data.live_sessions().all(|(_, _, row)| row.server == server.id)
        })
    }

    fn end_silent_sessions(
        &self,
        who: usize,
        at: usize,
        server: &Server,
        next: &mut Next<'_, Self>,
    ) {
        for (owner, session, row) in server.data.live_sessions() {
            let (gateway, session) = (owner as u8, session as u8);
            let change = Change::End { gateway, session, counter: row.counter };
            if self.gateways[owner].session != session {
                self.send(who, at, ("ends a session that nobody uses", change), next);
            } else if owner != who && self.setup.faults > 0 {
                let mut paused = self.clone();
                paused.setup.faults -= 1;
                paused.send(who, at, ("ends the session of the silent gateway", change), next);
            }
        }
    }

    /// Sends a batch without a session, from the state `self`.
    fn send(
        &self,
        who: usize,
        at: usize,
        (event, change): (&'static str, Change),
        next: &mut Next<'_, Self>,
    ) {
        let Some(server) = &self.servers[at] else { return };
        let batch = Batch { server: server.id, head: server.data.head, change };
        next.add(Some(who), event, |world| {
            world.setup = self.setup;
            world.apply(at, batch);
        });
        if self.setup.faults > 0 && self.late.is_none() {
            let event = match change {
                Change::End { .. } => "ends a session, but the batch is late",
                Change::Verify => "ends the roll call, but the batch is late",
                Change::Stop(_) => "stops the ledger, but the batch is late",
            };
            next.add(Some(who), event, |world| {
                world.setup.faults = self.setup.faults - 1;
                world.late = Some(batch);
            });
        }
    }
}
