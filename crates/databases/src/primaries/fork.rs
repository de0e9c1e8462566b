//! Finds servers that have each passed a roll call without the other, and so may each have served keys.
//!
//! Two heads show a fork if both name a common verified server, and each names a later one that the other lacks.
//! They must have the same token base, and neither may be fenced, except as idle. The gateway then compares the
//! rows of the sessions that have used those later servers. A missing row or a lower counter shows that a server
//! lacks batches. Each row also names its last batch that may have changed a key, so the gateway can tell keys from
//! heartbeats. Keys from before the fork count, too. So does a retry in a session's very last batch, because the
//! row was written before the gateway knew that the key exists. In a row without that field, every batch counts as
//! a change. A row that is over 7 days old and missing on the other server counts as heartbeats, because that
//! server may have deleted it.
//!
//! - If each server has keys that the other lacks, the gateway marks both heads as stopped.
//! - If one server has such keys and the other only has heartbeats, the gateway fences the idle one. But if the
//!   idle one looks like the newer primary, it stops both, because an operator is likely to discard the old one.
//! - If the only server with such keys is fenced, or the gateway has left it, the gateway also stops both.
//! - A key can arrive between the comparison and the fence. So the fence says that the server was idle, and the
//!   gateway compares again at once, and at each later survey.
//! - A gateway that has seen this, and leaves the idle server, loses only heartbeats. So it doesn't stop the
//!   ledger.
//!
//! If the token bases differ, an operator has chosen the server with the higher one, and the gateway fences the
//! other. Each survey still compares their sessions. If a session on the old one has keys that the new one lacks,
//! and has written after the acceptance, the gateway begins no attempt until those keys are written back. It stops
//! both servers once that session has been silent for its timeout. If the old server stops answering, the wait ends
//! after a session timeout, and stops nothing.
//!
//! A row doesn't say when its keys changed, so a later heartbeat is enough. A gateway that moves to the new server
//! writes its session's row there, and so causes no stop. These times come from the gateways' clocks. A clock that
//! is ahead can cause a needless stop, and one that is behind can hide the keys.

use std::collections::BTreeMap;

use bytes::Bytes;
use oncegate_core::domain::Timestamp;

use super::{
    choice::{Facts, Lead, Relation},
    facts::Primary,
};
use crate::{
    store::{
        connection::{Connection, Contact, Pages},
        rows::{self, Head, SESSION_KEPT, SESSIONS, SessionRow},
    },
    trouble::Trouble,
};

/// By the names of their rows.
type Sessions = BTreeMap<Bytes, SessionRow>;

/// Keys that an old primary has stored after a loss was accepted on the new one, and that the new one lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LateKeys {
    /// A comparison has found none.
    Absent,
    /// Their gateways may still write them back.
    Awaited,
    Lost,
}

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
        // Keys from before the branch count too, because a fence gives them up.
        has_keys |= lacks_keys(other, reached, row);
    }
    match (has_served, has_keys) {
        (false, _) => Lead::Nothing,
        (true, false) => Lead::Heartbeats,
        (true, true) => Lead::Keys,
    }
}

/// Whether `server` may lack a key of the session in `row`. Its own row of that session has the counter `reached`.
fn lacks_keys(server: &Primary, reached: Option<u64>, row: &SessionRow) -> bool {
    let may_be_swept = reached.is_none()
        && server.status.clock.is_some_and(|now| now.since(row.clock) > SESSION_KEPT);
    let changed = row.changed.map_or(row.counter, |it| it.min(row.counter));
    !may_be_swept && reached.unwrap_or(0) < changed
}

/// Finds sessions that have gone on writing to the `old` server after a loss was accepted on the `new` one. The
/// acceptance doesn't cover their keys.
///
/// A session gets its timeout to notice the fence, and to write back. A stopping gateway does that after its
/// session has ended.
fn late_keys(
    (old, own): (&Primary, &Sessions),
    (new, head, found): (&Primary, &Head, &Sessions),
    now: Timestamp,
) -> LateKeys {
    let now = old.status.clock.map_or(now, |shown| shown.min(now));
    let late = own.iter().filter(|(name, row)| {
        let reached = found.get(*name).map(|it| it.counter);
        head.was_accepted_before(row.clock) && lacks_keys(new, reached, row)
    });
    let fate = |row: &SessionRow| {
        if now.since(row.clock) > row.timeout() { LateKeys::Lost } else { LateKeys::Awaited }
    };
    late.map(|(_, row)| fate(row)).max().unwrap_or(LateKeys::Absent)
}

/// Leaves out the sessions that wait for the first roll call of a promoted replica of `primary`. They have served
/// nothing there, and their heartbeats would look like late keys for as long as that roll call takes.
fn without_waiting(
    (copy, mut sessions): (&Contact, Sessions),
    primary: &Head,
    relation: Relation,
) -> Sessions {
    let last = &copy.head;
    // With PostgreSQL, a replica of an earlier primary looks promoted, too.
    let is_copy = relation.is_promoted
        && (last.server == primary.server
            || (primary.earlier.contains(&last.server) && last.lineage == primary.lineage));
    if is_copy && !copy.is_verified() {
        sessions.retain(|_, row| row.server != copy.server);
    }
    sessions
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

/// Notes in `facts` what each side of a fork has that the other lacks. Calls a server only if the heads
/// show a fork, or a loss that was accepted on one side.
///
/// Returns `None` unless it has compared two servers after an accepted loss.
pub(super) async fn compare(
    servers: &[Primary],
    connections: &mut [Connection],
    facts: &mut [Facts],
    now: Timestamp,
) -> Option<LateKeys> {
    let mut worst = None;
    let contacts = servers.iter().enumerate();
    let contacts: Vec<_> =
        contacts.filter_map(|(at, it)| Some((at, it.contact.as_ref()?))).collect();
    for (count, &(a, one)) in contacts.iter().enumerate() {
        for &(b, other) in &contacts[..count] {
            let branches = (branch(&one.head, &other.head), branch(&other.head, &one.head));
            let has_forked = !branches.0.is_empty() && !branches.1.is_empty();
            let was_decided =
                one.head.id == other.head.id && one.head.token_base != other.head.token_base;
            if !has_forked && !was_decided {
                continue;
            }
            let read = (sessions(&mut connections[a]).await, sessions(&mut connections[b]).await);
            let leads = match read {
                (Ok(at_a), Ok(at_b)) if has_forked => (
                    lead((one, &branches.0, &at_a), (&servers[b], &at_b)),
                    lead((other, &branches.1, &at_b), (&servers[a], &at_a)),
                ),
                (Ok(at_a), Ok(at_b)) => {
                    let late = if one.head.token_base < other.head.token_base {
                        let at_a = without_waiting((one, at_a), &other.head, facts[a].beside[b]);
                        late_keys((&servers[a], &at_a), (&servers[b], &other.head, &at_b), now)
                    } else {
                        let at_b = without_waiting((other, at_b), &one.head, facts[b].beside[a]);
                        late_keys((&servers[b], &at_b), (&servers[a], &one.head, &at_a), now)
                    };
                    worst = worst.max(Some(late));
                    if late != LateKeys::Lost {
                        continue;
                    }
                    // The operator has given up the old server once, so the new one must not give way either.
                    (Lead::Keys, Lead::Keys)
                }
                _ if has_forked => (Lead::Unknown, Lead::Unknown),
                // A later survey compares again, even after a fence.
                _ => continue,
            };
            facts[a].beside[b].lead = Some(leads.0);
            facts[b].beside[a].lead = Some(leads.1);
        }
    }
    worst
}

/// Stops the ledger on one side of a fork. That also stops the gateways that reach only this server, or
/// have an older build, and it lasts when the other server goes away.
pub(super) async fn stop(server: &Primary, other: &Primary, connection: &mut Connection) {
    let Some(contact) = server.contact.as_ref().filter(|it| it.head.stopped.is_none()) else {
        return;
    };
    let (server, other) = (server.name(), other.name());
    let reason =
        format!("{server} and {other} have both served, and each lacks the other's writes");
    let head = Head { stopped: Some(reason), ..contact.head.clone() };
    // The next survey tries again.
    if let Ok(Some(_)) = connection.write_head(contact, &head).await {
        tracing::error!(
            server,
            other,
            "stopped the ledger, because two primaries have both served"
        );
    }
}
