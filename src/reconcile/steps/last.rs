//! Decides whether the last step of an order would have a row in the export, if it had charged.

use foldhash::{HashMap, HashSet};

use super::sequence::Sequence;
use crate::reconcile::{
    MIN_CONTROLS,
    evidence::Evidence,
    list::Key,
    names::Name,
    periods::{Millis, SKEW, Span},
};

/// Judges the keys whose order also has a key for another step.
#[derive(Debug)]
pub(super) struct LastStep<'a> {
    evidence: &'a Evidence<'a>,
    sequence: &'a Sequence,
    /// The row can belong in any file of the export, so only the time that all of them have counts.
    time: Span,
    /// The kinds of the open keys whose step writes the first row of its order.
    writers: HashSet<Name>,
    /// The kinds whose controls alone show that.
    proven_writers: HashSet<Name>,
}

fn by_kind<'a>(keys: impl Iterator<Item = &'a Key>) -> HashMap<Name, Vec<&'a Key>> {
    let mut kinds = HashMap::<_, Vec<_>>::default();
    for key in keys {
        kinds.entry(key.kind).or_default().push(key);
    }
    kinds
}

// === impl LastStep ===

impl<'a> LastStep<'a> {
    /// `missing` has the places of the controls that the export lacks.
    pub(super) fn new(
        evidence: &'a Evidence<'a>,
        sequence: &'a Sequence,
        missing: &HashSet<u32>,
    ) -> Self {
        let all = Span::new(Millis::MIN, Millis::MAX);
        let time = evidence.matched.iter().fold(all, |common, times| {
            Span::new(common.start.max(times[0]), common.end.min(times[times.len() - 1]))
        });
        let (writers, proven_writers) = Default::default();
        let mut step = Self { evidence, sequence, time, writers, proven_writers };
        let incident = evidence.incident;
        let is_inside = |key: &&Key| (time.start..=time.end).contains(&key.since);
        let errors = by_kind(incident.open.iter().copied().filter(|key| step.has_whole_order(key)));
        for (kind, controls) in by_kind(incident.controls.iter().copied().filter(is_inside)) {
            if controls
                .iter()
                .any(|key| missing.contains(&key.place) || step.may_have_older_row(key))
            {
                continue;
            }
            if step.has_only_own_rows(&controls) {
                step.proven_writers.insert(kind);
            }
            if errors.get(&kind).is_some_and(|errors| step.writes_the_row(&controls, errors)) {
                step.writers.insert(kind);
            }
        }
        step
    }

    /// Says why this key may have charged without a row of its own.
    pub(super) fn doubt(&self, key: &Key) -> Option<&'static str> {
        if self.sequence.can_be_followed(key) {
            Some("other orders have a further step, and the export may lack those without it")
        } else if !self.has_whole_order(key) {
            Some("another step has its order, so its row can be older than the export")
        } else if !self.writers.contains(&key.kind) {
            Some("an earlier step may write its row, which can then be older than the export")
        } else {
            None
        }
    }

    /// Whether the controls of its kind have rows of their own, so that no earlier step writes them.
    pub(super) fn is_proven_writer(&self, key: &Key) -> bool {
        self.proven_writers.contains(&key.kind)
    }

    /// Whether the export begins before the first key of this order.
    pub(super) fn has_first_step(&self, key: &Key) -> bool {
        let incident = self.evidence.incident;
        let order = incident.orders.keys_of(key.order);
        order.iter().all(|step| self.time.start < incident.earliest_row(step))
    }

    /// Whether the export spans the order, from its first step to this one, which is its last.
    fn has_whole_order(&self, key: &Key) -> bool {
        let (incident, sequence) = (self.evidence.incident, self.sequence);
        let order = incident.orders.keys_of(key.order);
        let Some(first) = order.iter().min_by_key(|step| step.begun) else { return false };
        incident.orders.has_order(key)
            && first.step() != key.step()
            && order.iter().all(|step| step.step() == key.step() || sequence.precedes(step, key))
            && sequence.is_the_only_beginning(first)
            && self.has_first_step(key)
            && incident.reach(key).end < self.time.end
    }

    /// Whether this step writes an order's first row. An earlier one can have an expired key.
    fn writes_the_row(&self, controls: &[&Key], errors: &[&Key]) -> bool {
        let later: Vec<_> =
            controls.iter().filter(|key| self.previous_step(key).is_some()).collect();
        if later.len() < MIN_CONTROLS {
            return false;
        }
        let votes: Vec<_> = later.iter().filter_map(|key| self.has_row_at_own_time(key)).collect();
        if 2 * votes.len() > later.len() {
            return 2 * votes.iter().filter(|vote| **vote).count() > votes.len();
        }
        // The steps are too close for the clocks. But if an earlier one wrote the row, then the orders
        // that failed at this one would have a row, too.
        let (mut rowless, mut unfinished) = (HashSet::default(), HashSet::default());
        for key in errors {
            let events = self.evidence.of(key);
            if events.is_empty() {
                rowless.insert(key.reference);
            } else if events.iter().all(|event| !event.row.is_paid()) {
                unfinished.insert(key.reference);
            }
        }
        rowless.len() >= MIN_CONTROLS && rowless.len() > unfinished.len()
    }

    /// Whether enough controls have a row well after their previous step, and none has it at that step.
    fn has_only_own_rows(&self, controls: &[&Key]) -> bool {
        let votes: Vec<_> =
            controls.iter().filter_map(|key| self.has_row_at_own_time(key)).collect();
        votes.len() >= MIN_CONTROLS && votes.iter().all(|vote| *vote)
    }

    /// Whether its first row is missing, or is older than each attempt at its step.
    fn may_have_older_row(&self, control: &Key) -> bool {
        let incident = self.evidence.incident;
        let attempts =
            incident.orders.keys_of(control.order).iter().filter(|it| it.step() == control.step());
        let earliest = attempts.map(|key| incident.earliest_row(key)).min();
        let earliest = earliest.unwrap_or_else(|| incident.earliest_row(control));
        self.first_row(control).is_none_or(|row| row.end < earliest)
    }

    /// Whether its first row is nearer to it than to the previous step, if clocks can show it.
    fn has_row_at_own_time(&self, control: &Key) -> Option<bool> {
        let (row, previous) = (self.first_row(control)?, self.previous_step(control)?);
        (control.since - previous > 2 * SKEW).then_some(2 * row.start > previous + control.since)
    }

    fn previous_step(&self, key: &Key) -> Option<Millis> {
        let others = self.evidence.incident.orders.others(key);
        others
            .filter(|it| it.step() != key.step() && it.since <= key.since)
            .map(|it| it.since)
            .max()
    }

    fn first_row(&self, key: &Key) -> Option<Span> {
        self.evidence.of(key).iter().filter_map(|event| event.time).min_by_key(|time| time.start)
    }
}
