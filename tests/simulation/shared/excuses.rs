//! The limits that `docs/reference/limitations.md` and `docs/stores/failover-and-backups.md` describe, judged by what really happened.

use std::time::Duration;

use oncegate_databases::testing::{Lost, LostHead};
use tokio::time::Instant;

use super::{Options, Servers, faults::SURVEY};
use crate::engine::{Acceptance, Cause, Excuse, Life, Limit};

/// The excuses for a stop after a failed write-back share this sentence.
const CANNOT_RESTORE: &str = "If the gateways can't restore all lost writes, they return 503";

pub(super) const LIMITS: &[Limit] = &[
    Limit {
        excuse: "person: a loss of the key rules or of accept-loss",
        page: "stores/failover-and-backups.md",
        heading: "Write-back",
        quote: CANNOT_RESTORE,
    },
    Limit {
        excuse: "person: a fault has interrupted accept-loss",
        page: "stores/failover-and-backups.md",
        heading: "Accept a loss",
        quote: "If the command is interrupted, the ledger can stay stopped",
    },
    Limit {
        excuse: "person: a loss without write-back",
        page: "stores/failover-and-backups.md",
        heading: "Write-back",
        quote: CANNOT_RESTORE,
    },
    Limit {
        excuse: "person: a loss that a journal has no room for",
        page: "stores/failover-and-backups.md",
        heading: "Write-back",
        quote: CANNOT_RESTORE,
    },
    Limit {
        excuse: "person: gateways fell back on an old primary",
        page: "stores/failover-and-backups.md",
        heading: "Two primaries",
        quote: "If you then demote the old primary, the new primary can need `accept-loss`",
    },
    Limit {
        excuse: "person: a late gateway, after a lost roll call",
        page: "stores/failover-and-backups.md",
        heading: "Write-back",
        quote: CANNOT_RESTORE,
    },
    Limit {
        excuse: "person: a wrong clock makes a new gateway's gap too long for `trust`",
        page: "stores/failover-and-backups.md",
        heading: "Write-back",
        quote: CANNOT_RESTORE,
    },
    Limit {
        excuse: "person: a gateway died around a failover",
        page: "stores/failover-and-backups.md",
        heading: "Choose `after_restart`",
        quote: "the dead gateway can't check that",
    },
    Limit {
        excuse: "lost key: accept-loss, and its gateway could not write back",
        page: "stores/failover-and-backups.md",
        heading: "Accept a loss",
        quote: "Retries of the lost keys now run again",
    },
    Limit {
        excuse: "lost key: `trust` has passed over its gateway",
        page: "reference/limitations.md",
        heading: "With PostgreSQL, Redis or etcd",
        quote: "You set `after_restart: trust`, and the key's gateway stays silent",
    },
    Limit {
        excuse: "lost key: a release in a second failover",
        page: "reference/limitations.md",
        heading: "With PostgreSQL, Redis or etcd",
        quote: "release of the same key can still remove such a restored key",
    },
    Limit {
        excuse: "lost key: no server or gateway has seen its session",
        page: "reference/limitations.md",
        heading: "With PostgreSQL, Redis or etcd",
        quote: "Nothing shows that the lost key's gateway existed",
    },
    Limit {
        excuse: "lost key: its gateway fell back on an old Redis that had restarted",
        page: "reference/limitations.md",
        heading: "With PostgreSQL, Redis or etcd",
        quote: "Gateways fell back on the old primary of Redis",
    },
    Limit {
        excuse: "lost key: a gateway started on an old primary",
        page: "reference/limitations.md",
        heading: "With PostgreSQL, Redis or etcd",
        quote: "A gateway started on the old primary, and could not ask the new one",
    },
];

/// A lease is this much shorter than its session.
const MARGIN: Duration = Duration::from_secs(1);

/// Between two batches of an idle session, with room for their replies.
const HEARTBEAT: Duration = Duration::from_millis(1200);

/// The shortest roll call.
const ROLL_CALL: Duration = Duration::from_secs(3);

/// What one write takes in a journal. The manual says that the two writes of a payment take about 1 KB.
const JOURNAL_ENTRY: usize = 512;

// === impl Servers ===

impl Servers {
    pub(super) fn loss_of(&self, write: usize) -> Option<Lost> {
        let history = self.pair.history();
        history.lost.get(&history.writes[write].commit).cloned()
    }

    /// Whether faults have kept a lane of the process from the store for a whole lease, until `since` or later.
    fn has_lapsed(&self, process: usize, since: Instant) -> bool {
        let (path, lease) =
            (self.pair.path(process), self.options.session_timeout.saturating_sub(MARGIN));
        let current = path.renewed_at.values().map(|at| (*at, Instant::now()));
        path.silences.iter().copied().chain(current).any(|(from, to)| {
            to >= since
                && to - from >= lease
                && self.world.calm_time(Some(process), from..from + lease) <= HEARTBEAT
        })
    }

    pub(super) fn lost_lock(&self, process: usize, since: Instant) -> Option<Cause> {
        if self.has_lapsed(process, since) {
            return Some("lost lock: the lease has lapsed");
        }
        let saw_stop = self.pair.path(process).saw_stop_at >= Some(since);
        let is_stopped =
            saw_stop || self.world.has_accepted_loss(since) || self.may_stop(since).is_some();
        (is_stopped && self.world.is_lossy).then_some("lost lock: the ledger was stopped")
    }

    /// Whether an operator had dealt with all that happened until `at`, before the time `by`.
    fn is_accepted(&self, at: Instant, by: Instant) -> bool {
        let runs = self.world.acceptances(at).into_iter().filter(|run| run.has_succeeded);
        runs.filter(|run| run.started_at >= at).filter_map(|run| run.ended_at).any(|ended_at| {
            // A failover can take that back.
            let is_taken_back = |head: &LostHead| head.at >= at && self.is_command(head.writer);
            // The gateways need a moment to notice it.
            self.world.calm_time(None, ended_at..by) > HEARTBEAT
                && !self.pair.history().lost_heads.iter().any(is_taken_back)
        })
    }

    fn is_command(&self, process: usize) -> bool {
        self.world.life(process).name.is_empty()
    }

    /// The lost heads that were not accepted before `since`.
    fn lost_heads(&self, since: Instant) -> Vec<LostHead> {
        let mut heads = self.pair.history().lost_heads.clone();
        heads.retain(|head| !self.is_accepted(head.at, since));
        heads
    }

    /// Whether a roll call has ended on an old primary, and the primary doesn't know that.
    fn has_lost_roll_call(&self, since: Instant) -> bool {
        self.lost_heads(since).iter().any(|head| !head.is_stopped)
    }

    /// Whether the lane of this batch has lost more writes than the changes in its journal may take.
    fn overflows_journal(&self, lost: &Lost) -> bool {
        let Some(bytes) = self.options.small_journal else { return false };
        let room = bytes / self.options.sessions * 7 / 8;
        self.pair.history().writes_lost_with(lost) * JOURNAL_ENTRY > room
    }

    /// Whether something has kept the writer of a lost batch from writing it back during a run of `accept-loss`.
    fn could_not_write_back(&self, lost: &Lost, run: &Acceptance) -> bool {
        let writer = self.world.life(lost.writer);
        // During a stop, one lane can end long before the process does.
        let ended_at = self.pair.history().closed_at(lost).or(writer.ended_at);
        let died_at = ended_at.filter(|_| writer.has_died);
        let until =
            [run.ended_at, died_at].into_iter().flatten().fold(Instant::now(), Instant::min);
        // Before the loss, it had nothing to write back.
        let from = run.started_at.max(lost.at);
        let undisturbed = self.world.calm_time(Some(lost.writer), from..until);
        !self.options.writes_back || self.overflows_journal(lost) || undisturbed <= HEARTBEAT
    }

    /// Why the ledger may have been stopped, or stranded on an old primary, between `since` and now.
    pub(super) fn may_stop(&self, since: Instant) -> Option<Excuse> {
        let Options { setup, trusts, writes_back, .. } = self.options;
        let has_lost_roll_call = self.has_lost_roll_call(since);
        let has_fallen_back = |life: &Life| {
            let at = self.pair.path(life.process.id()).fell_back_at;
            at.is_some_and(|at| !self.is_accepted(at, since))
        };
        let mut lost: Vec<_> = self.pair.history().lost.values().cloned().collect();
        lost.retain(|lost| !self.is_accepted(lost.at, since));
        let is_new = |lost: &Lost| lost.witnesses.is_some();
        let is_late =
            |lost: &Lost| is_new(lost) || (trusts && self.has_lapsed(lost.writer, lost.at));
        let interrupted = self.world.acceptances(Instant::now() - self.world.elapsed());
        let mut interrupted =
            interrupted.iter().filter(|run| !run.has_succeeded).filter_map(|run| {
                run.ended_at.filter(|at| {
                    self.world.calm_time(None, run.started_at..*at) < *at - run.started_at
                })
            });
        if self.lost_heads(since).iter().any(|head| head.has_rules || self.is_command(head.writer))
        {
            Some("person: a loss of the key rules or of accept-loss")
        } else if interrupted.any(|at| !self.is_accepted(at, since)) {
            Some("person: a fault has interrupted accept-loss")
        } else if !writes_back && !lost.is_empty() {
            Some("person: a loss without write-back")
        } else if lost.iter().any(|lost| self.overflows_journal(lost)) {
            Some("person: a loss that a journal has no room for")
        } else if (has_lost_roll_call || !setup.keeps_lineage)
            && self.world.gateways().iter().any(has_fallen_back)
        {
            Some("person: gateways fell back on an old primary")
        } else if has_lost_roll_call && (self.pair.is_fenced() || lost.iter().any(is_late)) {
            Some("person: a late gateway, after a lost roll call")
        } else if trusts && lost.iter().any(is_new) && self.world.has_had("wrong clock") {
            Some("person: a wrong clock makes a new gateway's gap too long for `trust`")
        } else {
            None
        }
    }

    /// Why a roll call may wait for a gateway that never comes.
    pub(super) fn may_wait(&self) -> Option<Excuse> {
        let Options { setup, trusts, session_timeout, .. } = self.options;
        let mut changes = self.pair.history().promotions.clone();
        if !setup.keeps_lineage {
            changes.extend(&self.pair.history().restarts);
        }
        let last = *changes.iter().max().filter(|_| !trusts)?;
        // A standby that was stalled lacks all that happened since.
        changes.extend(&self.pair.history().lost_since);
        // The others need this long to end its sessions, and the standby to learn that.
        let ending = ROLL_CALL + session_timeout + 2 * HEARTBEAT + setup.lag;
        let is_missed = |died_at: Instant| {
            let is_near = |at: &Instant| {
                self.world.calm_time(None, died_at..*at) <= ending
                    && self.world.calm_time(None, *at..died_at) <= ROLL_CALL + HEARTBEAT
            };
            changes.iter().any(is_near) && !self.is_accepted(died_at.max(last), Instant::now())
        };
        let gateways = self.world.gateways();
        let mut deaths =
            gateways.iter().filter(|life| life.has_died).filter_map(|life| life.ended_at);
        deaths.any(is_missed).then_some("person: a gateway died around a failover")
    }

    /// Why gateways may have served without a lost batch between `since` and now.
    pub(super) fn lost_key(&self, lost: &Lost, since: Instant) -> Option<Excuse> {
        let Options { setup, trusts, writes_back, .. } = self.options;
        let has_no_copy = !writes_back || self.overflows_journal(lost);
        // A gateway that is back has had its chance to write back.
        if !has_no_copy && lost.returned_at.is_some_and(|at| at < since) {
            return None;
        }
        let writer = self.world.life(lost.writer);
        let mut runs = self.world.acceptances(lost.at);
        // The command reopens the ledger only after it has waited for that long.
        runs.retain(|run| {
            run.ended_at.unwrap_or_else(Instant::now) - run.started_at
                >= self.options.session_timeout
        });
        let is_accepted = runs.iter().any(|run| self.could_not_write_back(lost, run));
        let is_running = writer.ended_at.is_none_or(|at| at >= since);
        let is_unseen = lost.witnesses.as_ref().is_some_and(|witnesses| {
            witnesses.iter().all(|witness| self.world.life(*witness).ended_at.is_some())
        });
        let is_delayed =
            is_running && self.world.calm_time(Some(lost.writer), lost.at..since) <= HEARTBEAT;
        // A stopping gateway renews no lease, but a fault can keep it silent all the same.
        let timeout = lost.at..lost.at + self.options.session_timeout;
        let is_silenced = is_running
            && timeout.end <= Instant::now()
            && self.world.calm_time(Some(lost.writer), timeout) <= HEARTBEAT;
        let has_lapsed = is_running && self.has_lapsed(lost.writer, lost.at);
        let is_away = writer.has_died || has_lapsed || is_silenced;
        if is_accepted && (writer.has_died || is_running || has_no_copy) {
            Some("lost key: accept-loss, and its gateway could not write back")
        } else if trusts && is_away {
            Some("lost key: `trust` has passed over its gateway")
        } else if is_unseen && (writer.has_died || is_delayed) {
            Some("lost key: no server or gateway has seen its session")
        } else if !setup.keeps_lineage
            && self.has_lost_roll_call(lost.at)
            && self.pair.path(lost.writer).went_back_at >= Some(lost.at)
        {
            Some("lost key: its gateway fell back on an old Redis that had restarted")
        } else if (lost.is_stray && is_delayed && self.has_just_passed_roll_call())
            || self.has_joined_stray(lost)
        {
            // The key has first run on the old primary, and its gateway is still there.
            self.stray(lost.writer, lost.at, &[])
        } else {
            None
        }
    }

    /// Whether one failover has lost both a gateway's release, and the late write-back of another gateway that
    /// `trust` had passed over in an earlier failover.
    pub(super) fn second_failover(&self, release: &Lost, restored: &Lost) -> Option<Excuse> {
        let first = *self.pair.history().promotions.first()?;
        let is_late = self.options.trusts && self.has_lapsed(restored.writer, first);
        let is_together = first < restored.at && release.at == restored.at;
        (is_late && is_together && release.writer != restored.writer)
            .then_some("lost key: a release in a second failover")
    }

    /// Why a gateway that had never reached the new primary may have used the old one `at` this time. That server
    /// must lack what the `writes` say: the last one came after the promotion, or earlier failovers had lost them all.
    pub(super) fn stray(&self, process: usize, at: Instant, writes: &[usize]) -> Option<Excuse> {
        let promoted_at = *self.pair.history().promotions.iter().rfind(|time| **time <= at)?;
        let is_new = self.world.life(process).started_at > promoted_at;
        let is_later = |write: &usize| self.pair.history().writes[*write].at >= promoted_at;
        let was_lost = |write: &usize| self.loss_of(*write).is_some_and(|it| it.at < promoted_at);
        (is_new && (writes.last().is_some_and(is_later) || writes.iter().all(was_lost)))
            .then_some("lost key: a gateway started on an old primary")
    }

    /// Whether the writer of a batch has found another gateway on the old primary that can't reach the new one.
    /// It can join that gateway while the new primary is in its roll call.
    pub(super) fn has_joined_stray(&self, lost: &Lost) -> bool {
        let started_at = self.world.life(lost.writer).started_at;
        let is_stray = |life: &Life| {
            let process = life.process.id();
            process != lost.writer
                && life.started_at < lost.at
                && self.pair.path(process).strayed_at >= Some(started_at)
        };
        self.world.gateways().iter().any(is_stray) && self.has_just_passed_roll_call()
    }

    /// Whether it is too early for a gateway that reaches both servers to have noticed that both serve.
    fn has_just_passed_roll_call(&self) -> bool {
        self.pair.history().verified_at.is_some_and(|at| at.elapsed() <= SURVEY)
    }

    /// Reads the reason of an outage as an operator does.
    pub(super) fn asks(&self, process: usize, reason: &str) -> bool {
        if self.world.has_accepted_loss(Instant::now()) {
            false
        } else if reason.contains("may lack the last writes of") {
            // The manual says to wait for a gateway that still runs. If it has just stopped cleanly, the reason can
            // be older than its last report, so the operator reads it again.
            let may_report = |life: &Life| {
                life.ended_at.is_none_or(|at| {
                    !life.has_died
                        && self.world.calm_time(Some(process), at..Instant::now()) < HEARTBEAT
                })
            };
            !self
                .world
                .gateways()
                .iter()
                .any(|life| may_report(life) && reason.contains(&life.name))
        } else if reason.contains("an operator accepts a loss")
            || reason.contains("has lost writes")
            || reason.contains("have both served")
        {
            // A gateway can still report a stop that has ended.
            self.pair.is_stopped()
        } else if reason.contains("a failover has replaced") {
            // On a fenced server, the command keeps the reason of the stop.
            self.pair.is_stopped()
                && self.world.has_accepted_loss(Instant::now() - self.world.elapsed())
        } else {
            // It has left the only primary for an older one.
            let has_left =
                reason.contains("has left") && self.pair.path(process).fell_back_at.is_some();
            reason.contains("is gone for good")
                && self.pair.settled_for() > Some(SURVEY)
                && (has_left || self.pair.is_fenced())
        }
    }
}
