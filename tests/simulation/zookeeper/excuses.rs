//! The limits that the manual describes, judged by what really happened.
//!
//! Times count from the start of the servers.

use std::time::Duration;

use oncegate_zookeeper::{lease, memory::Story};
use serde_json::Value;
use tokio::time::Instant;

use super::{Ensemble, ROOT};
use crate::engine::{Cause, Excuse, Limit};

pub(super) const LIMITS: &[Limit] = &[
    Limit {
        excuse: "person: a restore",
        page: "runbook.md",
        heading: "OncegateLedgerLostData",
        quote: "The ledger lacks acknowledged writes, usually after a restore",
    },
    Limit {
        excuse: "lost key: accept-loss after a restore",
        page: "stores/failover-and-backups.md",
        heading: "Accept a loss",
        quote: "Retries of the lost keys now run again",
    },
    Limit {
        excuse: "lost key: a gateway without lost writes works after a restore",
        page: "reference/limitations.md",
        heading: "With ZooKeeper",
        quote: "ZooKeeper lost data, and no gateway has noticed yet",
    },
    Limit {
        excuse: "lost key: a request is in flight during a restore",
        page: "reference/limitations.md",
        heading: "With ZooKeeper",
        quote: "can still send a request that it had begun before the loss",
    },
];

/// A gateway remembers only the first of the writes that it sends within this time.
const ROUNDING: Duration = Duration::from_millis(100);

/// Between two heartbeats, with room for their replies.
const HEARTBEAT: Duration = Duration::from_millis(1700);

/// How long a gateway that no fault disturbs may take to notice a restore, and to stop the ledger.
const MAX_NOTICE: Duration = Duration::from_secs(3);

// === impl Ensemble ===

impl Ensemble {
    /// Whether faults have disturbed the process for all but two heartbeats of the `time` before `end`.
    fn is_explained(&self, story: &Story, time: Duration, end: Duration) -> bool {
        let start = end.saturating_sub(time).max(story.opened_at);
        let span = self.started + start..self.started + end;
        self.world.calm_time(Some(story.host), span) <= 2 * HEARTBEAT
    }

    /// The end of the last time that faults have left it without a lease, or now if that goes on. A write
    /// renews the lease once a later one proves that the leader has heard of the session.
    fn lapsed_until(&self, story: &Story) -> Option<Duration> {
        let (timeout, tick) = (self.options.session_timeout, self.options.tick);
        let length = timeout.saturating_sub(tick / 2 + Duration::from_secs(1));
        let proof = tick / 2 + Duration::from_millis(500);
        let (mut until, mut lapsed_until) = (story.opened_at + lease(timeout, tick), None);
        // A gateway counts from when a write joined its queue, which the servers don't see.
        let mut writes = story.writes.clone();
        writes.retain(|(sent, _)| story.replies.binary_search(sent).is_err());
        // So the lease has really ended at some time from `until` to `by`.
        let is_explained =
            |until, by| [until, by].iter().any(|at| self.is_explained(story, length, *at));
        for (sent, acknowledged) in &writes {
            if *acknowledged + ROUNDING >= until && is_explained(until, *acknowledged) {
                lapsed_until = Some(*acknowledged);
            }
            let proved = writes.partition_point(|(_, at)| *at + proof <= *sent);
            if let Some((counted, _)) = writes[..proved].last() {
                until = until.max(*counted + length);
            }
        }
        let end = story.closed_at.unwrap_or_else(|| self.started.elapsed());
        let has_lapsed = end + ROUNDING >= until && is_explained(until, end);
        has_lapsed.then_some(end).or(lapsed_until)
    }

    /// The sessions in which the process could begin something from `since` on.
    fn sessions(&self, process: usize, since: Duration) -> Vec<Story> {
        self.servers.history(|changes, all| {
            let could_begin = |(id, story): &(&i64, &Story)| {
                // The first lease counts from the opening, so a session can store an intent and never get a reply.
                let has_stored = || changes.iter().any(|change| change.session == **id);
                let last_write = story.writes.last().map(|(at, _)| *at);
                let renewed_at = last_write.or_else(|| has_stored().then_some(story.opened_at));
                renewed_at.is_some_and(|at| at + self.options.session_timeout >= since)
                    && story.closed_at.is_none_or(|at| at >= since)
            };
            let own = all.iter().filter(|(_, story)| story.host == process);
            own.filter(could_begin).map(|(_, story)| story.clone()).collect()
        })
    }

    pub(super) fn lost_lease(&self, process: usize, since: Duration) -> Option<Cause> {
        let has_lapsed = |story| self.lapsed_until(story).is_some_and(|at| at >= since);
        let has_lapsed = self.sessions(process, since).iter().any(has_lapsed);
        let lapse = has_lapsed.then_some("lost lock: the lease has lapsed");
        lapse.or_else(|| self.lost_session(process, since))
    }

    pub(super) fn lost_session(&self, process: usize, since: Duration) -> Option<Cause> {
        let timeout = self.options.session_timeout;
        self.sessions(process, since).iter().find_map(|story| {
            let expired_at =
                story.ended_at.or(story.refused_at).filter(|_| story.closed_at.is_none());
            if expired_at.is_some_and(|at| self.is_explained(story, timeout, at)) {
                Some("lost session: the servers have expired it")
            } else if self.is_given_up(story, since) {
                Some("lost session: no connection for session_timeout")
            } else if self.may_have_stopped(self.started + story.opened_at) {
                Some("lost session: a restore or accept-loss")
            } else {
                None
            }
        })
    }

    /// A connection without acknowledged writes counts as lost after two thirds of the timeout.
    fn is_given_up(&self, story: &Story, since: Duration) -> bool {
        let timeout = self.options.session_timeout;
        let end = story.closed_at.unwrap_or_else(|| self.started.elapsed());
        let next = story.writes.iter().skip(1).map(|(_, at)| *at).chain([end]);
        story.writes.iter().zip(next).any(|((sent, acknowledged), next)| {
            let silent = *sent + timeout * 2 / 3;
            let cut = story.disconnections.iter().find(|at| *at >= acknowledged);
            let limit = cut.map_or(silent, |at| silent.min(*at)) + timeout;
            next >= since && next >= limit && self.is_explained(story, timeout, limit)
        })
    }

    /// Whether a restore or `accept-loss` can have ended a session that was opened at this time.
    fn may_have_stopped(&self, opened_at: Instant) -> bool {
        let runs = self.world.acceptances(opened_at);
        self.needs_acceptance(opened_at)
            || runs.iter().any(|run| run.has_succeeded || run.ended_at.is_none())
    }

    /// Whether there is a restore that no operator had accepted `by` then.
    pub(super) fn needs_acceptance(&self, by: Instant) -> bool {
        let Some(at) = self.restore.get().map(|restore| self.started + restore.at) else {
            return false;
        };
        let mut runs = self.world.acceptances(at).into_iter();
        !runs.any(|run| run.has_succeeded && run.started_at >= at && run.ended_at <= Some(by))
    }

    pub(super) fn head(&self) -> Value {
        let (json, _) = self.servers.node(&format!("{ROOT}/history")).unzip();
        serde_json::from_slice(&json.unwrap_or_default()).unwrap_or_default()
    }

    /// A generation is the time at which it was accepted.
    fn is_restore_accepted(&self) -> bool {
        let generation = self.head()["generation"].as_u64().unwrap_or_default();
        self.restore.get().is_some_and(|restore| generation >= restore.wall.as_millis())
    }

    /// Whether the writer of a lost intent can still have its lease, and had no time to notice the restore.
    pub(super) fn trusts_lease(&self, intent: usize) -> bool {
        let writer = self.servers.history(|writes, all| all[&writes[intent].session].host);
        self.restore.get().map(|restore| self.started + restore.at).is_some_and(|at| {
            at.elapsed() < self.options.session_timeout
                && self.world.calm_time(Some(writer), at..Instant::now()) <= MAX_NOTICE
        })
    }

    /// Why gateways may have served without a write that the restore has taken, from `since` on.
    pub(super) fn lost_key(&self, since: Instant) -> Option<Excuse> {
        let restore = self.restore.get()?;
        if self.is_restore_accepted() && self.world.has_accepted_loss(self.started + restore.at) {
            return Some("lost key: accept-loss after a restore");
        }
        let is_unaware = |gateway| {
            let has_written =
                |it: &Story| it.writes.last().is_some_and(|(at, _)| *at >= restore.at);
            !restore.witnesses.contains(&gateway)
                && self.servers.stories(gateway).iter().any(has_written)
        };
        // The excuse ends once a gateway with lost writes has had the time to stop the ledger.
        let could_notice = |witness: &usize| {
            let life = self.world.life(*witness);
            let until = life.stopping_since.or(life.ended_at).map_or(since, |at| at.min(since));
            self.world.calm_time(Some(*witness), self.started + restore.at..until) > MAX_NOTICE
        };
        let is_unnoticed = !restore.witnesses.iter().any(could_notice)
            && self.world.gateways().iter().any(|life| is_unaware(life.process.id()));
        is_unnoticed.then_some("lost key: a gateway without lost writes works after a restore")
    }
}
