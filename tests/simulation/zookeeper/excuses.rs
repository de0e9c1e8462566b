//! The limits that `docs/promises.md` and `docs/protocol.md` describe, judged by what really happened.
//!
//! Times count from the start of the servers.

use std::time::Duration;

use oncegate_core::domain::KeyId;
use oncegate_zookeeper::{lease, memory::Story};
use serde_json::Value;

use super::{Ensemble, ROOT};
use crate::engine::{Excuse, Outage};

/// A gateway remembers only the first of the writes that it sends within this time.
const ROUNDING: Duration = Duration::from_millis(100);

// === impl Ensemble ===

impl Ensemble {
    /// The end of the last time without a lease, or now if that goes on. A write renews the lease once
    /// a later one proves that the leader has heard of the session.
    fn lapsed_until(&self, story: &Story) -> Option<Duration> {
        let (timeout, tick) = (self.options.session_timeout, self.options.tick);
        let length = timeout.saturating_sub(tick / 2 + Duration::from_secs(1));
        let proof = tick / 2 + Duration::from_millis(500);
        let (mut until, mut lapsed_until) = (story.opened_at + lease(timeout, tick), None);
        // A gateway counts from when a write joined its queue, which the servers don't see.
        let mut writes = story.writes.clone();
        writes.retain(|(sent, _)| story.replies.binary_search(sent).is_err());
        for (sent, acknowledged) in &writes {
            if *acknowledged + ROUNDING >= until {
                lapsed_until = Some(*acknowledged);
            }
            let proved = writes.partition_point(|(_, at)| *at + proof <= *sent);
            if let Some((counted, _)) = writes[..proved].last() {
                until = until.max(*counted + length);
            }
        }
        let end = story.closed_at.unwrap_or_else(|| self.started.elapsed());
        (end + ROUNDING >= until).then_some(end).or(lapsed_until)
    }

    /// The sessions in which the process could begin something from `since` on.
    fn sessions(&self, process: usize, since: Duration) -> Vec<Story> {
        let mut stories = self.servers.stories(process);
        stories.retain(|story| {
            story.writes.last().is_some_and(|(at, _)| *at + self.options.session_timeout >= since)
                && story.closed_at.is_none_or(|at| at >= since)
        });
        stories
    }

    pub(super) fn lost_lease(&self, process: usize, since: Duration) -> Option<Excuse> {
        let has_lapsed = |story| self.lapsed_until(story).is_some_and(|at| at >= since);
        let has_lapsed = self.sessions(process, since).iter().any(has_lapsed);
        let lapse = has_lapsed.then_some("lost lock: the lease has lapsed");
        lapse.or_else(|| self.lost_session(process, since))
    }

    pub(super) fn lost_session(&self, process: usize, since: Duration) -> Option<Excuse> {
        self.sessions(process, since).iter().find_map(|story| {
            if story.ended_at.is_some() && story.closed_at.is_none() {
                Some("lost session: the servers have expired it")
            } else if self.is_given_up(story, since) {
                Some("lost session: no connection for session_timeout")
            } else if self.stopped_at().is_some_and(|at| at >= story.opened_at) {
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
            next >= since && next >= cut.map_or(silent, |at| silent.min(*at)) + timeout
        })
    }

    /// When the ledger was last restored, stopped or given a new generation.
    fn stopped_at(&self) -> Option<Duration> {
        let head = self.servers.node(&format!("{ROOT}/history")).filter(|(_, it)| it.version > 0);
        let changed_at = head.map(|(_, stat)| {
            let age = self.world.wall().as_millis().saturating_sub(stat.mtime.cast_unsigned());
            self.started.elapsed().saturating_sub(Duration::from_millis(age))
        });
        changed_at.max(self.restore.get().map(|restore| restore.at))
    }

    fn head(&self) -> Value {
        let (json, _) = self.servers.node(&format!("{ROOT}/history")).unzip();
        serde_json::from_slice(&json.unwrap_or_default()).unwrap_or_default()
    }

    /// A generation is the time at which it was accepted.
    fn is_restore_accepted(&self) -> bool {
        let generation = self.head()["generation"].as_u64().unwrap_or_default();
        self.restore.get().is_some_and(|restore| generation >= restore.wall.as_millis())
    }

    pub(super) fn lost_key(&self, key: KeyId) -> Option<Excuse> {
        let (restore, key) = (self.restore.get()?, key.to_string());
        restore.paths.iter().find(|path| path.contains(&key))?;
        if self.is_restore_accepted() {
            return Some("lost key: accept-loss after a restore");
        }
        let is_unaware = |gateway| {
            let has_written =
                |it: &Story| it.writes.last().is_some_and(|(at, _)| *at >= restore.at);
            !restore.witnesses.contains(&gateway)
                && self.servers.stories(gateway).iter().any(has_written)
        };
        let is_unnoticed = self.world.gateways().iter().any(|life| is_unaware(life.process.id()));
        is_unnoticed.then_some("lost key: a gateway without lost writes works after a restore")
    }

    pub(super) fn outage(&self, reason: &str) -> Outage {
        if !reason.contains("accept-loss") || self.head()["stopped"].is_null() {
            Outage::Passing
        } else if self.restore.get().is_some() && !self.is_restore_accepted() {
            Outage::NeedsPerson("person: a restore")
        } else {
            Outage::Needless
        }
    }
}
