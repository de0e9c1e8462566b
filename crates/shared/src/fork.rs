//! Finds servers that have each passed a roll call without the other, and so may each have served keys.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{
    choice::Primary,
    connection::{Connection, Contact, Pages},
    rows::{self, Head, SESSIONS, SessionRow},
    trouble::Trouble,
};

const TARGET: &str = "oncegate::ledger::shared::fork";

/// The places of two servers, of which the first lacks writes that the second has taken since they parted.
#[derive(Debug, Default)]
pub(super) struct Forks(Vec<(usize, usize)>);

/// By the names of their rows.
type Sessions = BTreeMap<Bytes, SessionRow>;

/// The servers that have passed a roll call in `own` since the last one that both heads name.
///
/// Empty if there is no such one, or if a fence or an accepted loss has already decided between the two.
fn branch<'a>(own: &'a Head, other: &Head) -> Vec<&'a String> {
    let is_undecided = (own.id, own.token_base) == (other.id, other.token_base)
        && own.replaced_by.is_none()
        && other.replaced_by.is_none();
    let mut servers: Vec<_> = own.earlier.iter().chain([&own.server]).collect();
    let common = servers.iter().rposition(|it| **it == other.server || other.earlier.contains(it));
    common.filter(|_| is_undecided).map_or_else(Vec::new, |at| servers.split_off(at + 1))
}

/// Whether a session has served from this branch, and has not written back to the `other` server since.
fn has_more(contact: &Contact, branch: &[&String], own: &Sessions, other: &Sessions) -> bool {
    own.iter().any(|(name, row)| {
        // A session that waits for the next roll call can have stored keys before it.
        let has_served =
            branch.contains(&&row.server) || (row.server == contact.server && row.keys != Some(0));
        has_served && other.get(name).is_none_or(|it| it.counter < row.counter)
    })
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

// === impl Forks ===

impl Forks {
    /// Calls a server only if the heads show a fork.
    pub(super) async fn find(
        servers: &[Primary],
        connections: &mut [Connection],
    ) -> Result<Self, Trouble> {
        let contacts = servers.iter().enumerate();
        let contacts: Vec<_> =
            contacts.filter_map(|(at, it)| Some((at, it.contact.as_ref()?))).collect();
        let mut lacks = Vec::new();
        for (count, &(a, one)) in contacts.iter().enumerate() {
            for &(b, other) in &contacts[..count] {
                let branches = (branch(&one.head, &other.head), branch(&other.head, &one.head));
                if branches.0.is_empty() || branches.1.is_empty() {
                    continue;
                }
                let at_a = sessions(&mut connections[a]).await?;
                let at_b = sessions(&mut connections[b]).await?;
                lacks.extend(has_more(one, &branches.0, &at_a, &at_b).then_some((b, a)));
                lacks.extend(has_more(other, &branches.1, &at_b, &at_a).then_some((a, b)));
            }
        }
        Ok(Self(lacks))
    }

    pub(super) fn lacks_writes(&self, at: usize) -> bool {
        self.0.iter().any(|(lacking, _)| *lacking == at)
    }

    /// Whether two servers each lack writes of the other, so that a key could run again on either.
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
        self.0.iter().copied().filter(|(one, other)| self.0.contains(&(*other, *one)))
    }
}
