//! Remembers the sessions of all gateways, so that a roll call waits for those that a failover has lost.

use std::{cmp::Reverse, collections::BTreeMap};

use oncegate_core::domain::Timestamp;
use parking_lot::Mutex;

use super::witness::FORGET_AFTER;
use crate::{
    session::live_sessions::LiveSessions,
    store::{
        Change, ChangeResult, Expect, MAX_CHANGES,
        connection::{Connection, Contact, Pages},
        rows::{self, SESSIONS, SessionId, SessionRow},
    },
    trouble::Trouble,
};

/// The sessions that had a row when this gateway joined, and those that it has seen since.
#[derive(Debug, Default)]
pub(crate) struct KnownSessions(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// An accepted loss also gives up the sessions that it has taken.
    token_base: Option<u64>,
    sessions: BTreeMap<SessionId, SessionRow>,
}

/// The sessions that have written last are kept.
const MAX_SESSIONS: usize = 1024;

// === impl KnownSessions ===

impl KnownSessions {
    /// Adds the live sessions. At first, and after an accepted loss, it reads the ended ones too.
    pub(crate) async fn learn(
        &self,
        (connection, contact): (&mut Connection, &Contact),
        live: &LiveSessions,
    ) -> Result<(), Trouble> {
        let (before, token_base) = (self.0.lock().token_base, Some(contact.head.token_base));
        if before < token_base {
            let (mut pages, mut all) =
                (Pages::new(rows::all(SESSIONS)), Known { token_base, ..Known::default() });
            while let Some(page) = pages.next(connection).await? {
                let read = page.iter().filter_map(|(name, row)| {
                    SessionId::of(name).zip(SessionRow::decode(&row.value).ok())
                });
                all.add(read);
            }
            *self.0.lock() = all;
        }
        self.0.lock().add(live.0.iter().map(|(id, member)| (*id, member.row.clone())));
        Ok(())
    }

    /// Logs the last write of another gateway, so that a restored backup shows. Logs nothing if an
    /// earlier gateway is running, so of several that start together, the first one does it.
    pub(crate) fn report_idle(&self, own: &str, live: &LiveSessions) {
        let own_rows = live.0.values().map(|it| &it.row).filter(|row| row.gateway == own);
        let began_at = own_rows.filter_map(|row| row.began_at).min();
        // The rows of earlier releases have no time, which sorts first.
        let is_earlier = |row: &SessionRow| row.gateway != own && row.began_at < began_at;
        if live.0.values().any(|it| it.is_active && is_earlier(&it.row)) {
            return;
        }
        let known = self.0.lock();
        let others = known.sessions.values().filter(|row| is_earlier(row));
        let Some(last) = others.max_by_key(|row| row.clock) else { return };
        let (last_write, gateway) = (last.clock.to_rfc3339(), &last.gateway);
        if last.is_ended {
            tracing::info!(last_write, gateway, "no other gateway uses the ledger");
        } else {
            tracing::warn!(
                last_write,
                gateway,
                "the ledger has only dead sessions; if gateways served after its last write, the store was restored"
            );
        }
    }

    /// Gives each session that this server lacks a row that has not reported.
    pub(crate) async fn summon(
        &self,
        (connection, contact): (&mut Connection, &Contact),
        now: Timestamp,
    ) -> Result<(), Trouble> {
        let sessions: Vec<_> = {
            let known = self.0.lock();
            let is_current = known.token_base == Some(contact.head.token_base);
            // The row of an older one may have been swept.
            let recent =
                known.sessions.iter().filter(|(_, row)| now.since(row.clock) < FORGET_AFTER);
            let change = |(id, row): (&SessionId, &SessionRow)| Change {
                name: id.name(),
                expect: Expect::Absent,
                put: Some(row.missing().encode(now)),
            };
            recent.filter(|_| is_current).map(change).collect()
        };
        for changes in sessions.chunks(MAX_CHANGES) {
            let names: Vec<_> = changes.iter().map(|change| change.name.clone()).collect();
            let found = changes.iter().zip(connection.read(&names).await?);
            let missing: Vec<_> =
                found.filter(|(_, row)| row.is_none()).map(|(it, _)| it.clone()).collect();
            if !missing.is_empty() {
                let outcomes = connection.change(contact, missing).await?;
                outcomes
                    .filter(|all| !all.contains(&ChangeResult::Busy))
                    .ok_or(Trouble::RollCall)?;
            }
        }
        Ok(())
    }
}

// === impl Known ===

impl Known {
    fn add(&mut self, sessions: impl Iterator<Item = (SessionId, SessionRow)>) {
        self.sessions.extend(sessions);
        if self.sessions.len() > 2 * MAX_SESSIONS {
            let mut all: Vec<_> = std::mem::take(&mut self.sessions).into_iter().collect();
            all.sort_unstable_by_key(|(_, row)| Reverse(row.clock));
            self.sessions = all.into_iter().take(MAX_SESSIONS).collect();
        }
    }
}
