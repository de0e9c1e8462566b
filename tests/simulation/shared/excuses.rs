//! The limits that `docs/promises.md` and `docs/ledgers.md` describe, judged by what really happened.

use std::time::Duration;

use oncegate_core::domain::KeyId;
use tokio::time::Instant;

use super::{Options, Servers};
use crate::engine::{Excuse, Outage};

/// A lease is this much shorter than its session.
const MARGIN: Duration = Duration::from_secs(1);

/// After this time, a gateway has noticed that only one server takes writes.
const MAX_SURVEY: Duration = Duration::from_secs(8);

const FELL_BACK: Excuse = "person: gateways fell back on an old primary";

// === impl Servers ===

impl Servers {
    /// Whether a lane of the process has been without an acknowledged batch for a whole lease.
    fn has_lapsed(&self, process: usize, since: Instant) -> bool {
        let (path, lease) =
            (self.pair.path(process), self.options.session_timeout.saturating_sub(MARGIN));
        let current = path.renewed_at.values().map(|at| (*at, Instant::now()));
        path.silences
            .iter()
            .copied()
            .chain(current)
            .any(|(from, to)| to >= since && to - from >= lease)
    }

    pub(super) fn lost_lock(&self, process: usize, since: Instant) -> Option<Excuse> {
        let saw_stop = self.pair.path(process).saw_stop_at.is_some_and(|at| at >= since);
        if self.has_lapsed(process, since) {
            Some("lost lock: the lease has lapsed")
        } else if saw_stop
            || self.world.has_accepted_loss(since)
            || self.may_stop(process).is_some()
        {
            Some("lost lock: the ledger was stopped")
        } else {
            None
        }
    }

    /// Why the process may stop the ledger instead of writing back.
    fn may_stop(&self, process: usize) -> Option<Excuse> {
        let Options { trusts, writes_back, session_timeout, .. } = self.options;
        let (lost, has_lost_roll_call) = (self.pair.lost(), self.pair.has_lost_roll_call());
        if self.pair.path(process).has_fallen_back && (!writes_back || has_lost_roll_call) {
            return Some(FELL_BACK);
        }
        lost.iter().filter(|lost| lost.writer == process).find_map(|lost| {
            let before = lost.at.checked_sub(session_timeout).unwrap_or(lost.at);
            let is_new = lost.witnesses.is_some();
            if !writes_back || self.world.has_accepted_loss(before) {
                Some("person: a loss without write-back, or around accept-loss")
            } else if has_lost_roll_call && (is_new || (trusts && self.has_lapsed(process, before)))
            {
                Some("person: a late gateway, after a lost roll call")
            } else if trusts && is_new && self.world.has_had("wrong clock") {
                Some("person: a wrong clock makes a new gateway's gap too long for `trust`")
            } else {
                None
            }
        })
    }

    /// On a fenced server, the command keeps the reason of the stop.
    fn is_left_by_accept_loss(&self, reason: &str) -> bool {
        let start = Instant::now() - self.world.elapsed();
        reason.contains("an operator accepts a loss")
            || (reason.contains("a failover has replaced") && self.world.has_accepted_loss(start))
    }

    /// Whether the process can have left the only primary for an older one.
    fn is_stranded(&self, process: usize, reason: &str) -> bool {
        let has_left = reason.contains("has left") && self.pair.path(process).has_fallen_back;
        self.pair.settled_for() > Some(MAX_SURVEY)
            && (has_left || (self.pair.is_fenced() && self.pair.has_lost_roll_call()))
    }

    pub(super) fn lost_key(&self, key: KeyId) -> Option<Excuse> {
        self.pair.lost().iter().filter(|lost| lost.keys.contains(&key)).find_map(|lost| {
            let writer = self.world.life(lost.writer);
            let is_away = writer.has_died()
                || (writer.exit.is_none() && self.has_lapsed(lost.writer, lost.at));
            let is_unseen = lost.witnesses.as_ref().is_some_and(|witnesses| {
                witnesses.iter().all(|witness| self.world.life(*witness).exit.is_some())
            });
            if self.world.has_accepted_loss(lost.at) && (is_away || !self.options.writes_back) {
                Some("lost key: accept-loss, and its gateway could not write back")
            } else if self.options.trusts && is_away {
                Some("lost key: `trust` has passed over its gateway")
            } else if is_unseen && (writer.has_died() || writer.exit.is_none()) {
                Some("lost key: no server or gateway has seen its session")
            } else if !self.options.setup.keeps_lineage
                && self.pair.has_lost_roll_call()
                && self.pair.path(lost.writer).has_gone_back
            {
                Some("lost key: its gateway fell back on an old Redis that had restarted")
            } else {
                None
            }
        })
    }

    pub(super) fn outage(&self, process: usize, reason: &str) -> Outage {
        let gateways = self.world.gateways();
        let named: Vec<_> = gateways.iter().filter(|life| reason.contains(&life.name)).collect();
        if reason.contains("may lack the last writes of") {
            // The manual says to wait for a gateway that still runs.
            if named.iter().any(|life| life.exit.is_none()) {
                return Outage::Passing;
            }
            let is_failover =
                self.pair.promoted_at().is_some() || !self.options.setup.keeps_lineage;
            if is_failover && !self.options.trusts && named.iter().any(|life| life.has_died()) {
                return Outage::NeedsPerson("person: a gateway died around a failover");
            }
            Outage::Needless
        } else if self.is_left_by_accept_loss(reason) {
            if self.world.has_accepted_loss(Instant::now()) {
                return Outage::Passing;
            }
            Outage::NeedsPerson("person: accept-loss was interrupted")
        } else if reason.contains("has lost writes") {
            let excuse = named.iter().find_map(|life| self.may_stop(life.process.id()));
            excuse.map_or(Outage::Needless, Outage::NeedsPerson)
        } else if reason.contains("is gone for good") && self.is_stranded(process, reason) {
            Outage::NeedsPerson(FELL_BACK)
        } else {
            Outage::Passing
        }
    }
}
