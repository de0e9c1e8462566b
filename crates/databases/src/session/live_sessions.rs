//! Watches the live sessions, and ends those that stay silent for their timeout.

use std::collections::BTreeMap;

use oncegate_core::domain::{BootInstant, Timestamp};

use crate::{
    settings::{AfterRestart, Settings},
    store::{
        Change, Expect, MAX_CHANGES, Status,
        connection::{Connection, Contact, Pages},
        rows::{self, SessionId, SessionRow},
    },
    time::Reading,
    trouble::Trouble,
};

/// The live sessions at the last scan, by name.
#[derive(Debug, Default)]
pub(crate) struct LiveSessions(pub(crate) BTreeMap<SessionId, Member>);

#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) row: SessionRow,
    version: u64,
    /// Its clock, at the reply that first showed this version.
    pub(crate) clock: Reading,
    /// Its timeout counts from here, which is no earlier than that reply.
    silent_since: BootInstant,
    /// Whether it has written since it was first seen.
    pub(crate) is_active: bool,
}

/// Whether a silent session can be ended. On a new server, its writes may be the lost ones.
pub(crate) fn can_end(settings: &Settings, contact: &Contact, status: &Status) -> bool {
    has_all_writes(contact, status) || settings.options.after_restart == AfterRestart::Trust
}

/// Whether the server has passed its roll call, or has only restarted since.
pub(crate) fn has_all_writes(contact: &Contact, status: &Status) -> bool {
    contact.is_verified() || (status.lineage.is_some() && status.lineage == contact.head.lineage)
}

/// The gateways of these sessions, each with the time of its last write.
fn last_seen<'a>(members: impl Iterator<Item = &'a Member>) -> BTreeMap<&'a str, Timestamp> {
    let mut gateways = BTreeMap::new();
    for Member { row, .. } in members {
        let seen = gateways.entry(&*row.gateway).or_insert(row.clock);
        *seen = row.clock.max(*seen);
    }
    gateways
}

/// The gateways of these sessions, each with the time from which the server may lack its writes.
pub(crate) fn at_risk_since<'a>(
    members: impl Iterator<Item = &'a Member>,
) -> BTreeMap<&'a str, Timestamp> {
    let (mut lanes, mut gateways) = (BTreeMap::new(), BTreeMap::new());
    for Member { row, .. } in members {
        // A placeholder has the clock of a lost write, so only the start of its lane is early enough.
        let from = row.began_at.filter(|_| row.counter == 0).unwrap_or(row.clock);
        let latest = lanes.entry((&*row.gateway, row.began_at)).or_insert(from);
        *latest = from.max(*latest);
    }
    for ((gateway, _), from) in lanes {
        let earliest = gateways.entry(gateway).or_insert(from);
        *earliest = from.min(*earliest);
    }
    gateways
}

// === impl LiveSessions ===

impl LiveSessions {
    pub(crate) async fn scan(
        &mut self,
        connection: &mut Connection,
        settings: &Settings,
    ) -> Result<(), Trouble> {
        let (mut pages, mut found) = (Pages::new(rows::live_sessions()), Vec::new());
        while let Some(page) = pages.next(connection).await? {
            for (name, row) in page {
                let id = SessionId::of(&name).ok_or(Trouble::Corrupt("list of sessions"))?;
                found.push((id, row.version, SessionRow::decode(&row.value)?));
            }
        }
        let now = settings.clock.boot();
        let mut before = std::mem::take(&mut self.0);
        for (id, version, row) in found {
            let member = match before.remove(&id) {
                Some(same) if same.version == version && same.row == row => same,
                other => {
                    let (clock, is_active) =
                        (Reading { shown: row.clock, at: now }, other.is_some());
                    Member { row, version, clock, silent_since: now, is_active }
                }
            };
            self.0.insert(id, member);
        }
        Ok(())
    }

    /// Starts all timeouts again, because the sessions may have had no chance to write.
    pub(crate) fn restart(&mut self, now: BootInstant) {
        self.0.values_mut().for_each(|member| member.silent_since = now);
    }

    /// The gateways whose sessions have not checked this server.
    pub(crate) fn absent_from(&self, server: &str) -> Option<String> {
        let absent = self.0.values().filter(|member| member.row.server != server);
        let described =
            |(name, at): (_, Timestamp)| format!("{name} (last seen at {})", at.to_rfc3339());
        let gateways: Vec<_> = last_seen(absent).into_iter().map(described).collect();
        (!gateways.is_empty()).then(|| gateways.join(", "))
    }

    /// Marks the sessions as ended that `is_over` selects, unless they have written since the scan.
    /// Returns how many it has tried.
    pub(crate) async fn end(
        &self,
        (connection, contact): (&mut Connection, &Contact),
        now: Timestamp,
        is_over: impl Fn(&Member) -> bool,
    ) -> Result<usize, Trouble> {
        let over = self.0.iter().filter(|(_, member)| is_over(member)).take(MAX_CHANGES);
        let changes: Vec<_> = over
            .map(|(id, member)| {
                tracing::info!(
                    session_id = %id,
                    gateway = member.row.gateway,
                    "ending a silent session"
                );
                let ended = SessionRow { is_ended: true, ..member.row.clone() };
                let expect = Expect::Version { version: member.version, rank: 0 };
                Change { name: id.name(), expect, put: Some(ended.encode(now)) }
            })
            .collect();
        let count = changes.len();
        if count > 0 {
            connection.change(contact, changes).await?;
        }
        Ok(count)
    }
}

// === impl Member ===

impl Member {
    /// Whether its lease is over, unless it has written since the scan.
    pub(crate) fn is_silent(&self, now: BootInstant) -> bool {
        now.since(self.silent_since) >= self.row.timeout()
    }
}
