//! Writes back those of a lane's writes that a server has lost.
//!
//! The *head* is the row with the state of the whole ledger. A `Contact` is a server's id with the head that
//! the server had. `check.rs` explains how a loss is noticed.
//!
//! The *gap* is the part of the journal that follows the highest counter in the server's rows of this lane's
//! sessions. Before the session reports to the roll call, it:
//!
//! 1. removes the lineage from the head if the server has it, because this restart has lost writes;
//! 2. raises the store's version counter to the last one that it saw, so that later tokens exceed all lost ones. It
//!    never raises the token base, which earlier releases take for an accepted loss;
//! 3. merges the last change of each key, by version, in batches that keep its row from being silent;
//! 4. does the same for its replays;
//! 5. announces a lost erasure again, and ends its earlier sessions.
//!
//! If another failover loses the write-back of a late gateway, the gateway merges the same values by the rules for
//! a late gateway again, although it is on time for that failover.

use std::time::Duration;

use bytes::Bytes;
use oncegate_core::telemetry::shared as metrics;
use tokio::time::sleep;

use super::{BUSY_PAUSE, Runner, live_sessions::LiveSessions};
use crate::{
    settings::AfterRestart,
    store::{
        Applied, Change, ChangeResult, Expect,
        connection::Contact,
        rows::{self, ERASED, Head, SessionId, SessionRow},
    },
    trouble::Trouble,
    write_back::{journal::Gap, losses::Loss},
};

/// The name and the value of a session's row.
pub(super) type Presence = (Bytes, Bytes);

/// With `after_restart: trust`, the ledger stops if the lost writes cover more than this time. Such a long
/// loss suggests that a backup was restored. Gateways that have served since the backup may be gone, and with
/// this setting the roll call would continue without their keys.
const MAX_TRUSTED_LAG: Duration = Duration::from_mins(1);

// === impl Runner ===

impl Runner {
    /// Finds the lane's batches that the server lacks. Returns `None` if the server has every acknowledged
    /// batch.
    pub(super) async fn gap(&mut self) -> Result<Option<Gap>, Trouble> {
        let names: Vec<_> = self.journal.sessions().iter().map(|(id, _)| id.name()).collect();
        let rows = self.connection.read(&names).await?;
        let rows = rows.iter().flatten().map(|row| SessionRow::decode(&row.value));
        let Some(mut gap) = self.journal.gap(&rows.collect::<Result<Vec<_>, _>>()?) else {
            return Ok(None);
        };
        if gap.reached == 0 {
            // The server has none of the lane's batches, so the loss may have begun before the lane started.
            // Its start is estimated as the last earlier write that the server has from a live session.
            let mut live = LiveSessions::default();
            live.scan(&mut self.connection, &self.core.settings).await?;
            let rows = live.0.values().map(|member| &member.row);
            let last = rows
                .filter(|row| row.counter > 0 && row.clock < gap.from)
                .map(|row| row.clock)
                .max();
            let from = last.unwrap_or(gap.from);
            // `gap.from` comes from the gateway's clock, which may have been ahead. Limiting it to the
            // store's current time keeps such a clock from making the span too long.
            let now = self.connection.status().await?.clock.unwrap_or(gap.from);
            (gap.from, gap.span) = (from, gap.span + gap.from.min(now).since(from));
        }
        Ok(Some(gap))
    }

    /// Returns why the ledger must stop even if the lane writes back its whole journal, or `None` if a
    /// write-back is enough. The text is appended to the message about the loss, and can be empty.
    pub(super) fn obstacle(&self, contact: &Contact, gap: &Gap) -> Option<&'static str> {
        let (head, trusted) = (&contact.head, &self.trusted.as_ref()?.head);
        let options = self.core.settings.options;
        // Even if this lane has lost only heartbeats, other gateways may have lost keys in the same time. So
        // such a loss is harmless only if `survey.rs` has compared the old primary with the new one, and has
        // found that the old one has no key of its own.
        let way = Some((trusted.server.clone(), contact.server.clone()));
        let is_harmless = self.core.seen().idle_fork == way && self.journal.is_idle(gap);
        let is_too_long =
            options.after_restart == AfterRestart::Trust && gap.span > MAX_TRUSTED_LAG;
        if options.write_back == 0 && !is_harmless {
            Some("")
        } else if gap.beyond.is_some() {
            Some(", which ledger.write_back had no room for")
        } else if is_too_long && !is_harmless {
            Some(", which is too long a span for `after_restart: trust`")
        } else if self.has_seen_move
            || head.generation < trusted.generation
            || (head.phase, head.token_base) != (trusted.phase, trusted.token_base)
        {
            Some(", with a change of the key rules or of the whole ledger")
        } else if self.is_late(contact)
            && !head.follows(trusted)
            && self.restored_at != contact.server
            && !is_harmless
        {
            Some(", and no roll call has kept other gateways waiting")
        } else {
            None
        }
    }

    /// Whether other gateways may have served requests since the loss, without this lane's lost writes. They
    /// may have if the server has passed its roll call, or if its head names a roll call that this lane
    /// doesn't know.
    pub(super) fn is_late(&self, contact: &Contact) -> bool {
        let is_known =
            |known: &Head| known.server == contact.head.server || known.follows(&contact.head);
        contact.is_verified() || !self.trusted.as_ref().is_some_and(|it| is_known(&it.head))
    }

    /// Whether the lane has stored keys on an old primary after an operator had accepted a loss on this server, and
    /// can't write them back. That acceptance doesn't cover them.
    pub(super) async fn has_lost_more(&mut self, contact: &Contact) -> Result<bool, Trouble> {
        // The lane reports its loss into a stopped ledger, so the next acceptance covers it whatever the clocks say.
        if contact.head.stopped.is_some() || self.salvaged.is_some() {
            return Ok(false);
        }
        let gap = self.gap().await?.filter(|gap| gap.beyond.is_some());
        let Some(dropped_at) = gap.and(self.journal.last_dropped_at()) else { return Ok(false) };
        let shown = self.connection.status().await?.clock;
        let clock = &self.core.settings.clock;
        let stored_at =
            shown.unwrap_or_else(|| clock.wall()).before(clock.boot().since(dropped_at));
        Ok(contact.head.was_accepted_before(stored_at))
    }

    /// Writes back what it can into a ledger that is stopped, or whose loss was accepted. It does so only
    /// once for the same server and ledger.
    pub(super) async fn salvage(&mut self, contact: &Contact) -> Result<(), Trouble> {
        let place = Some((contact.server.clone(), contact.head.id));
        if self.salvaged == place {
            return Ok(());
        }
        if let Some(gap) = self.gap().await? {
            tracing::debug!(
                "writing back into a ledger that is stopped, or whose loss was accepted"
            );
            let is_on = self.core.settings.options.write_back > 0;
            let written_back = if is_on { self.write_back(contact, &gap).await? } else { 0 };
            if contact.head.stopped.is_some() {
                let loss = Loss {
                    token_base: contact.head.token_base,
                    gateways: [self.core.settings.gateway.to_string()].into(),
                    from: gap.from,
                    to: gap.to,
                    written_back,
                    gone: gap.beyond.unwrap_or(0),
                    has_start: gap.reached > 0,
                };
                loss.store((&mut self.connection, contact), self.witness.session()).await?;
            }
            // The lane gives up its session. Its row shows a survey that the old primary has no keys left to save.
            if self.is_reopened(contact) && contact.head.replaced_by.is_none() {
                self.end_sessions(contact, &gap, None).await?;
            }
        }
        self.salvaged = place;
        Ok(())
    }

    fn is_reopened(&self, contact: &Contact) -> bool {
        self.trusted.as_ref().is_some_and(|it| it.head.token_base < contact.head.token_base)
    }

    /// Writes back the changes in `gap`, and returns the number of keys. A write-back can safely be
    /// interrupted and repeated. The roll call keeps waiting meanwhile, because the session's row names the
    /// new server only with the first regular batch after the write-back.
    pub(super) async fn write_back(
        &mut self,
        contact: &Contact,
        gap: &Gap,
    ) -> Result<u64, Trouble> {
        debug_assert!(
            self.core.settings.options.write_back > 0 || self.journal.is_idle(gap),
            "a lane without write-back goes on after it has lost keys"
        );
        let is_accepted = self.is_reopened(contact);
        let mut presence = None;
        if !contact.is_verified() && contact.head.stopped.is_none() {
            self.lane().withdraw(Trouble::RollCall);
            self.distrust_lineage(contact).await?;
            // After an accepted loss, the lane gives up its session. A row for that session would never name
            // the new server, and would only block the roll call.
            if !is_accepted {
                presence = self.presence(contact).await?;
            }
        }
        self.lane().begin_epoch();
        // A fencing token is a row's version plus the head's token base. The store's versions are raised, so
        // that new tokens are higher than the lost ones. Accepting a loss raises the token base instead, and
        // a stopped ledger gives out no tokens until then.
        if contact.head.stopped.is_none() && !is_accepted {
            self.connection.raise(gap.version).await?;
        }
        let keys = self.write_keys(contact, presence.as_ref(), gap).await?;
        let mut must_announce = gap.has_erasure || (self.is_late(contact) && keys > 0);
        while must_announce {
            let found = self.connection.read(&[ERASED]).await?.pop().flatten();
            let change = rows::announcement(found.as_ref(), self.core.time.latest());
            must_announce = self.apply(contact, None, vec![change]).await? == [ChangeResult::Busy];
        }
        // On a fenced server, those rows could look like writes that the new primary lacks.
        if contact.head.replaced_by.is_none() {
            self.end_sessions(contact, gap, Some(self.witness.session())).await?;
        }
        let (from, to) = (gap.from.to_rfc3339(), gap.to.to_rfc3339());
        if keys > 0 {
            metrics::restored(keys, gap.to.since(gap.from));
            tracing::warn!(
                slot = self.slot,
                keys,
                from,
                to,
                "wrote back keys that a failover had lost"
            );
        }
        Ok(keys)
    }

    /// Removes the server's lineage from the head, because the server has lost writes. The lineage is an id
    /// that survives a restart, but not a promotion. While the head has the server's lineage, the roll call
    /// assumes that no write is lost, and ends the session of a dead gateway instead of waiting for it. After
    /// changing the head, this method returns an error, so that the write-back starts again with the new
    /// head.
    async fn distrust_lineage(&mut self, contact: &Contact) -> Result<(), Trouble> {
        let lineage = &contact.head.lineage;
        if lineage.is_none() || self.connection.status().await?.lineage != *lineage {
            return Ok(());
        }
        tracing::debug!("keeping the roll call waiting, because a restart has lost writes");
        self.connection
            .write_head(contact, &Head { lineage: None, ..contact.head.clone() })
            .await?;
        Err(Trouble::RollCall)
    }

    /// Returns the session's row, or `None` if the session has ended. If the server lacks the row, inserts a
    /// placeholder. The row doesn't name the new server yet, so it keeps the roll call waiting. Each batch of
    /// lost keys writes the row again, so that no other gateway ends the session for being silent.
    async fn presence(&mut self, contact: &Contact) -> Result<Option<Presence>, Trouble> {
        let Some((session, row)) = self.journal.sessions().back() else { return Ok(None) };
        let (name, (rank, value)) = (session.name(), row.missing().encode(self.core.time.latest()));
        let change =
            Change { name: name.clone(), expect: Expect::Absent, put: Some((rank, value.clone())) };
        match self.apply(contact, None, vec![change]).await?.pop() {
            Some(ChangeResult::Done(_)) => Ok(Some((name, value))),
            Some(ChangeResult::Found(Some(row))) => {
                Ok((row.rank == rank).then_some((name, row.value)))
            }
            Some(ChangeResult::Found(None) | ChangeResult::Busy) | None => Err(Trouble::RollCall),
        }
    }

    /// Marks the lane's sessions as ended, except `kept`. The server may have lost the writes that ended them,
    /// or their whole rows. In both cases the roll call would wait for sessions that no longer exist.
    async fn end_sessions(
        &mut self,
        contact: &Contact,
        gap: &Gap,
        kept: Option<SessionId>,
    ) -> Result<(), Trouble> {
        let now = self.core.time.latest();
        let sessions = self.journal.sessions().iter();
        let earlier: Vec<_> = sessions
            .filter(|(id, row)| Some(*id) != kept && row.counter >= gap.reached)
            .cloned()
            .collect();
        let names: Vec<_> = earlier.iter().map(|(id, _)| id.name()).collect();
        let found = self.connection.read(&names).await?;
        let changes = earlier.into_iter().zip(found).map(|((id, row), found)| Change {
            name: id.name(),
            expect: Expect::of(found.as_ref()),
            put: Some(SessionRow { is_ended: true, ..row }.encode(now)),
        });
        let outcomes = self.apply(contact, None, changes.collect()).await?;
        let is_done = outcomes.iter().all(|outcome| matches!(outcome, ChangeResult::Done(_)));
        if is_done { Ok(()) } else { Err(Trouble::RollCall) }
    }

    /// Sends `changes` as one batch, which also writes the session's row again if `presence` is given. Fails
    /// if the server, the head or that row has changed.
    pub(super) async fn apply(
        &mut self,
        contact: &Contact,
        presence: Option<&Presence>,
        changes: Vec<Change>,
    ) -> Result<Vec<ChangeResult>, Trouble> {
        let count = changes.len();
        if count == 0 {
            return Ok(Vec::new());
        }
        let mut batch = contact.batch(changes);
        if let Some((name, value)) = presence.cloned() {
            batch.guards.push((name.clone(), Some(value.clone())));
            batch.changes.push(rows::overwrite(name, Some(value)));
        }
        match self.connection.apply(&batch).await? {
            Applied::Yes(outcomes) => {
                if outcomes.contains(&ChangeResult::Busy) {
                    sleep(BUSY_PAUSE).await;
                }
                Ok(outcomes.into_iter().take(count).collect())
            }
            Applied::Refused { .. } => Err(Trouble::RollCall),
        }
    }
}
