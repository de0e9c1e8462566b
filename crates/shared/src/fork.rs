//! Finds servers that have each passed a roll call without the other, and so may each have served keys.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{
    choice::Primary,
    connection::{Connection, Contact, Pages},
    history::History,
    rows::{self, Head, SESSION_KEPT, SESSIONS, SessionRow},
    settings::Settings,
    trouble::Trouble,
};

const TARGET: &str = "oncegate::ledger::shared::fork";

/// Has each pair of servers that have parted, in both orders.
#[derive(Debug, Default)]
pub(super) struct Forks(Vec<Side>);

/// One of two servers that have parted.
#[derive(Clone, Copy, Debug)]
struct Side {
    at: usize,
    other: usize,
    lead: Lead,
    other_lead: Lead,
    /// Whether gateways on this server may refuse to go to the other one.
    is_newer: bool,
}

/// What a server has that the other one lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Lead {
    Nothing,
    /// Gateways were ready there, and may still be.
    Heartbeats,
    Keys,
}

/// By the names of their rows.
type Sessions = BTreeMap<Bytes, SessionRow>;

/// The servers that have passed a roll call in `own` since the last one that both heads name.
///
/// Empty if there is no such one, or if a fence or an accepted loss has already decided between the two. The
/// fence of an idle server decides nothing, because a key can have come just before it.
fn branch<'a>(own: &'a Head, other: &Head) -> Vec<&'a String> {
    let is_undecided = (own.id, own.token_base) == (other.id, other.token_base)
        && [own, other].iter().all(|it| it.replaced_by.is_none() || it.was_idle);
    let mut servers: Vec<_> = own.earlier.iter().chain([&own.server]).collect();
    let common = servers.iter().rposition(|it| **it == other.server || other.earlier.contains(it));
    common.filter(|_| is_undecided).map_or_else(Vec::new, |at| servers.split_off(at + 1))
}

/// `Nothing` unless a session has served from this branch, and has not written back to the other server since.
fn lead(
    (contact, branch, own): (&Contact, &[&String], &Sessions),
    (other, found): (&Primary, &Sessions),
) -> Lead {
    let (mut has_served, mut has_keys) = (false, false);
    for (name, row) in own {
        let reached = found.get(name).map(|it| it.counter);
        // A session that waits for the next roll call can have stored keys before it.
        let is_from_branch =
            branch.contains(&&row.server) || (row.server == contact.server && row.keys != Some(0));
        has_served |= is_from_branch && reached < Some(row.counter);
        let may_be_swept = reached.is_none()
            && other.status.clock.is_some_and(|now| now.since(row.clock) > SESSION_KEPT);
        // Keys from before the branch count too, because a fence gives them up.
        let changed = row.changed.map_or(row.counter, |it| it.min(row.counter));
        has_keys |= !may_be_swept && reached.unwrap_or(0) < changed;
    }
    match (has_served, has_keys) {
        (false, _) => Lead::Nothing,
        (true, false) => Lead::Heartbeats,
        (true, true) => Lead::Keys,
    }
}

/// Whether `own` looks like the later one of two primaries, or has already been chosen over the other.
fn is_newer(own: &Primary, other: &Primary, settings: &Settings, history: &History) -> bool {
    own.has_replaced(other, settings)
        || (own.status.promoted_from.is_some() && !other.has_replaced(own, settings))
        || other.contact.as_ref().is_some_and(|it| it.head.replaced_by.is_some())
        || history.has_left(&other.status.server)
}

/// Also those that have ended.
async fn sessions(connection: &mut Connection) -> Result<Sessions, Trouble> {
    let (mut pages, mut sessions) = (Pages::new(rows::all(SESSIONS)), Sessions::new());
    while let Some(page) = pages.next(connection).await? {
        for (name, row) in page {
            sessions.insert(name, SessionRow::decode(&row.value)?);
        }
    }
    Ok(sessions)
}

// === impl Side ===

impl Side {
    /// Whether it has ready gateways that could run the other's keys again, but nothing to lose.
    fn is_behind(self) -> bool {
        (self.lead, self.other_lead) == (Lead::Heartbeats, Lead::Keys)
    }

    /// Whether the gateways can neither stay on it nor give it up.
    fn is_stuck(self) -> bool {
        (self.lead, self.other_lead) == (Lead::Keys, Lead::Keys)
            || (self.is_behind() && self.is_newer)
    }
}

// === impl Forks ===

impl Forks {
    /// Calls a server only if the heads show a fork.
    pub(super) async fn find(
        servers: &[Primary],
        connections: &mut [Connection],
        settings: &Settings,
        history: &History,
    ) -> Result<Self, Trouble> {
        let contacts = servers.iter().enumerate();
        let contacts: Vec<_> =
            contacts.filter_map(|(at, it)| Some((at, it.contact.as_ref()?))).collect();
        let side = |(at, lead), (other, other_lead)| {
            let is_newer = is_newer(&servers[at], &servers[other], settings, history);
            Side { at, other, lead, other_lead, is_newer }
        };
        let mut sides = Vec::new();
        for (count, &(a, one)) in contacts.iter().enumerate() {
            for &(b, other) in &contacts[..count] {
                let branches = (branch(&one.head, &other.head), branch(&other.head, &one.head));
                if branches.0.is_empty() || branches.1.is_empty() {
                    continue;
                }
                let read =
                    (sessions(&mut connections[a]).await, sessions(&mut connections[b]).await);
                let (at_a, at_b) = match read {
                    (Ok(at_a), Ok(at_b)) => (at_a, at_b),
                    // Payments must not wait while an operator stops a fenced server.
                    _ if one.head.was_idle || other.head.was_idle => continue,
                    (Err(trouble), _) | (_, Err(trouble)) => return Err(trouble),
                };
                let first = (a, lead((one, &branches.0, &at_a), (&servers[b], &at_b)));
                let second = (b, lead((other, &branches.1, &at_b), (&servers[a], &at_a)));
                sides.extend([side(first, second), side(second, first)]);
            }
        }
        Ok(Self(sides))
    }

    pub(super) fn lacks_writes(&self, at: usize) -> bool {
        self.0.iter().any(|it| it.at == at && it.lead < it.other_lead)
    }

    /// Whether two servers have parted, and `old` has no key that `new` lacks.
    pub(super) fn is_idle(&self, old: usize, new: usize) -> bool {
        self.side(old, new).is_some_and(|it| it.lead < Lead::Keys)
    }

    /// Whether `old` must be fenced in favour of `new`, even if no promotion shows.
    pub(super) fn gives_way(&self, old: usize, new: usize) -> bool {
        self.side(old, new).is_some_and(Side::is_behind)
    }

    /// Whether neither of two servers that have both served can be given up.
    pub(super) fn is_split(&self) -> bool {
        self.split().next().is_some()
    }

    /// Stops the ledger on both such servers. That also stops the gateways that reach only one of them, or
    /// have an older build, and it lasts when one of the servers goes away.
    pub(super) async fn stop(&self, servers: &[Primary], connections: &mut [Connection]) {
        for (at, other) in self.split() {
            let contact = servers[at].contact.as_ref();
            let Some(contact) = contact.filter(|it| it.head.stopped.is_none()) else { continue };
            let (server, other) = (servers[at].name(), servers[other].name());
            let reason =
                format!("{server} and {other} have both served, and each lacks the other's writes");
            let head = Head { stopped: Some(reason), ..contact.head.clone() };
            // The next survey tries again.
            if let Ok(Some(_)) = connections[at].write_head(contact, &head).await {
                tracing::error!(
                    target: TARGET,
                    server,
                    other,
                    "stopped the ledger, because two primaries have both served"
                );
            }
        }
    }

    /// Has each pair in both orders.
    fn split(&self) -> impl Iterator<Item = (usize, usize)> {
        let stuck = self.0.iter().filter(|it| it.is_stuck());
        stuck.flat_map(|it| [(it.at, it.other), (it.other, it.at)])
    }

    fn side(&self, at: usize, other: usize) -> Option<Side> {
        self.0.iter().copied().find(|it| (it.at, it.other) == (at, other))
    }
}
