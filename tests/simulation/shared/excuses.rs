//! The limits that `docs/promises.md` and `docs/ledgers.md` describe, judged by what really happened.

use std::time::Duration;

use oncegate_core::domain::KeyId;
use oncegate_shared::testing::Lost;
use tokio::time::Instant;

use super::Servers;
use crate::engine::{Excuse, Outage};

/// A lease is this much shorter than its session.
const MARGIN: Duration = Duration::from_secs(1);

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
        let finds_loss =
            || self.pair.lost().iter().any(|lost| lost.writer == process && self.must_stop(lost));
        if self.has_lapsed(process, since) {
            Some("lost lock: the lease has lapsed")
        } else if saw_stop || self.world.has_accepted_loss(since) || finds_loss() {
            Some("lost lock: the ledger was stopped")
        } else {
            None
        }
    }

    /// Whether its writer stops the ledger instead of writing it back.
    fn must_stop(&self, lost: &Lost) -> bool {
        let before = lost.at.checked_sub(self.options.session_timeout).unwrap_or(lost.at);
        !self.options.writes_back || self.world.has_accepted_loss(before)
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
            } else {
                None
            }
        })
    }

    pub(super) fn outage(&self, reason: &str) -> Outage {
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
        } else if reason.contains("an operator accepts a loss") {
            if self.world.has_accepted_loss(Instant::now()) {
                return Outage::Passing;
            }
            Outage::NeedsPerson("person: accept-loss was interrupted")
        } else if reason.contains("has lost writes") {
            let is_named = |lost: &&Lost| named.iter().any(|life| life.process.id() == lost.writer);
            let lost = self.pair.lost();
            if lost.iter().filter(is_named).any(|lost| self.must_stop(lost)) {
                return Outage::NeedsPerson(
                    "person: a loss without write-back, or around accept-loss",
                );
            }
            Outage::Needless
        } else {
            Outage::Passing
        }
    }
}
