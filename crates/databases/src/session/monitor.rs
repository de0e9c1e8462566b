//! Looks at the store each second: ends silent sessions, holds roll calls, compares clocks and notices
//! erasures.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use oncegate_core::{domain::BootInstant, telemetry::shared as metrics};
use tokio::time::{Instant, sleep, timeout};

use super::live_sessions::{LiveSessions, at_risk_since, can_end, has_all_writes};
use crate::{
    core::Core,
    primaries::{self, survey::WATCH},
    store::{
        Status,
        connection::{Connection, Contact},
        rows::{ERASED, SessionId},
    },
    time::Reading,
    trouble::Trouble,
};

struct Monitor {
    core: Arc<Core>,
    connection: Connection,
    live: LiveSessions,
    /// The server of the last round, and whether it had passed its roll call. `None` after a failure.
    last: Option<(String, bool)>,
    /// When that began.
    since: BootInstant,
    /// The last old primary whose gateways have got time to come.
    rival: Option<String>,
    /// The value of the row that announces erasures.
    erased: Option<Bytes>,
    /// Whether it has found out if other gateways were running when this one joined.
    has_looked_around: bool,
}

const INTERVAL: Duration = Duration::from_secs(1);

/// The same during a roll call, and after a failure.
const SHORT_INTERVAL: Duration = Duration::from_millis(100);

/// A roll call that should end by itself names the missing gateways once it is this late.
const STUCK: Duration = Duration::from_mins(1);

pub(crate) async fn run(core: Arc<Core>) {
    let (connection, since) = (core.connect(), core.settings.clock.boot());
    let mut monitor = Monitor {
        core,
        connection,
        live: LiveSessions::default(),
        last: None,
        since,
        rival: None,
        erased: None,
        has_looked_around: false,
    };
    loop {
        let core = Arc::clone(&monitor.core);
        let contacts = core.lanes.iter().filter_map(|lane| lane.contact.borrow().clone());
        let contacts: Vec<_> =
            contacts.filter(|(_, contact)| !core.history.has_left(&contact.server)).collect();
        let is_settled = monitor.round(&contacts).await.unwrap_or_else(|trouble| {
            tracing::debug!(fault = %trouble, "could not look at the sessions");
            monitor.last = None;
            core.sweeping.set_elected(None);
            let mut seen = core.seen();
            seen.live.clear();
            seen.is_sweeper = false;
            contacts.is_empty()
        });
        core.count_sessions();
        if is_settled {
            drop(timeout(INTERVAL, core.has_news.notified()).await);
        } else {
            sleep(SHORT_INTERVAL).await;
        }
    }
}

// === impl Monitor ===

impl Monitor {
    /// Returns whether the next round can wait.
    async fn round(&mut self, own: &[(SessionId, Arc<Contact>)]) -> Result<bool, Trouble> {
        let core = Arc::clone(&self.core);
        let (settings, clock) = (&core.settings, &core.settings.clock);
        let newest = own.iter().max_by_key(|(_, it)| (it.is_verified(), it.head.generation));
        let (session, contact) = newest.ok_or(Trouble::NoSession)?;
        let (asked_at, started) = (clock.wall(), Instant::now());
        let status = self.connection.status().await?;
        let (round_trip, answered_at, at) = (started.elapsed(), clock.wall(), clock.boot());
        // A clock that fits into the round trip is as good as the gateway's own.
        let fits = |shown| (asked_at..=answered_at).contains(&shown);
        let store = status
            .clock
            .map(|shown| Reading { shown: if fits(shown) { answered_at } else { shown }, at });
        if status.server != contact.server {
            self.connection.leave();
            core.wake_sessions();
            return Err(Trouble::OldServer);
        }
        let current = Some((contact.server.clone(), contact.is_verified()));
        let is_whole = has_all_writes(contact, &status);
        let will_skip = !is_whole
            && can_end(settings, contact, &status)
            && self.last == current
            && at.since(self.since) >= primaries::TIME_TO_MOVE
            && self.live.0.values().any(|member| member.is_silent(at));
        if will_skip {
            // The silent gateway may be at work on another server.
            primaries::confirm(&core, &status).await?;
        }
        self.live.scan(&mut self.connection, settings).await?;
        // Otherwise the scan can be that of another server, or from before the roll call.
        if self.live.0.get(session).is_none_or(|member| member.row.server != contact.server) {
            core.wake_sessions();
            return Err(Trouble::NoSession);
        }
        core.known_sessions.learn((&mut self.connection, contact), &self.live).await?;
        let erased = self.connection.read(&[ERASED]).await?.pop().flatten().map(|row| row.value);
        if self.erased != erased {
            self.erased = erased;
            core.count_erasure();
        }
        let now = clock.boot();
        if self.last != current {
            (self.last, self.since) = (current, now);
            self.live.restart(now);
        }
        // A gateway that served on an old primary had no reason to come before that was fenced.
        let rival = core.seen().rival.clone();
        if std::mem::replace(&mut self.rival, rival.clone()) != rival && !contact.is_verified() {
            self.live.restart(now);
        }
        self.look_around(now);
        let is_own = |id: &SessionId| own.iter().any(|(own, _)| own == id);
        let others = self.live.0.iter().filter(|(id, _)| !is_own(id));
        core.time.compare(&others.map(|(_, member)| member.clock).chain(store).collect::<Vec<_>>());
        let is_sweeper = self.live.0.keys().next().is_some_and(is_own);
        self.publish(contact, (status.clone(), round_trip), is_sweeper);

        if is_whole || will_skip {
            let way = (&mut self.connection, &**contact);
            if self.live.end(way, core.time.latest(), |member| member.is_silent(now)).await? > 0 {
                if will_skip {
                    self.report_skipped(&contact.server, now);
                }
                return Ok(false);
            }
        }
        if !contact.is_verified() {
            self.finish_roll_call(contact, status, now).await?;
        }
        Ok(contact.is_verified())
    }

    fn look_around(&mut self, now: BootInstant) {
        if !self.has_looked_around && now.since(self.since) >= WATCH {
            self.has_looked_around = true;
            self.core.known_sessions.report_idle(&self.core.settings.gateway, &self.live);
        }
    }

    /// Names the gateways that the roll call goes on without.
    fn report_skipped(&self, server: &str, now: BootInstant) {
        let skipped =
            self.live.0.values().filter(|it| it.is_silent(now) && it.row.server != server);
        let to = self.core.settings.clock.wall().before(now.since(self.since)).to_rfc3339();
        for (gateway, from) in at_risk_since(skipped) {
            metrics::gateway_skipped();
            tracing::warn!(
                gateway,
                from = from.to_rfc3339(),
                to,
                "continuing after a failover without a gateway; its keys of this span can run again"
            );
        }
    }

    fn publish(&self, contact: &Contact, status: (Status, Duration), is_sweeper: bool) {
        let (core, now) = (&self.core, self.core.settings.clock.boot());
        metrics::size(status.0.size, status.0.capacity);
        let (file, quota) = status.0.file.unzip();
        metrics::file(file.unwrap_or(status.0.size), quota);
        metrics::roll_call(!contact.is_verified());
        // The clock of a gateway that died long ago looks wrong, too.
        if self.live.0.values().all(|member| member.is_active) {
            metrics::clock_spread(core.time.spread());
        }
        let timeout = core.settings.options.session_timeout;
        // A roll call that can end silent sessions needs no operator, but their timeouts can start again.
        let margin =
            if can_end(&core.settings, contact, &status.0) { timeout + STUCK } else { INTERVAL };
        let overdue = core.settings.roll_call + timeout + margin;
        let is_overdue = !contact.is_verified() && now.since(self.since) > overdue;
        // During a roll call, the elected gateway can't count.
        core.sweeping.set_elected((is_sweeper || contact.is_verified()).then_some(is_sweeper));
        let mut seen = core.seen();
        let is_news = seen.status.as_ref().is_none_or(|(old, _)| {
            (&old.server, &old.unsafe_settings) != (&status.0.server, &status.0.unsafe_settings)
        });
        let known = seen.status.as_ref().and_then(|(old, _)| old.risk.as_ref());
        if let Some(reason) = status.0.risk.as_ref().filter(|risk| Some(*risk) != known) {
            tracing::warn!(reason, "the store can lose keys");
        }
        (seen.status, seen.is_sweeper) = (Some(status), is_sweeper);
        seen.live = self.live.0.keys().copied().collect();
        seen.sessions = seen.live.len();
        seen.silent = self.live.absent_from(&contact.server).filter(|_| is_overdue);
        if is_news {
            core.wake_sessions();
        }
    }

    /// Marks the server as verified, once every session has had time to arrive, and all have.
    async fn finish_roll_call(
        &mut self,
        contact: &Contact,
        status: Status,
        now: BootInstant,
    ) -> Result<(), Trouble> {
        if now.since(self.since) >= self.core.settings.roll_call
            && self.live.absent_from(&contact.server).is_none()
            && self.core.history.loss(contact.head.token_base).is_none()
        {
            self.connection.write_head(contact, &contact.head.verified(status)).await?;
            self.core.wake_sessions();
        }
        Ok(())
    }
}
