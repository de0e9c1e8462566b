//! Decides what a row means, or a missing one, if an order has several steps, like authorize and capture.
//!
//! An export often has one row for all steps, which only one of them has written.

mod earlier;
mod last;
mod sequence;

use foldhash::HashSet;

use self::last::LastStep;
pub(super) use self::{earlier::EarlierSteps, sequence::Sequence};
use super::{MARGIN, MIN_CONTROLS, evidence::Evidence, list::Key, names::Name, tally::Tally};

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(super) struct Steps<'a> {
    evidence: &'a Evidence<'a>,
    last_step: LastStep<'a>,
    /// Whether most orders have several steps.
    are_usual: bool,
    /// The requests and the kinds of the controls that the export has.
    requests: Tally<Name>,
    kinds: Tally<Name>,
    has_usual_request: bool,
    has_usual_kind: bool,
    /// The kinds that often follow another step. That can happen although most orders have only one.
    later_kinds: HashSet<Name>,
    /// The requests that rarely follow another step. `None` if no request often does.
    first_requests: Option<HashSet<Name>>,
    /// Whether the export has orders that stopped after one step.
    shows_stopped_orders: bool,
}

/// Even a first step sometimes follows another, as when a buyer pays again after a cancellation.
const fn is_often(count: usize, of: usize) -> bool {
    10 * count > of
}

// === impl Steps ===

impl<'a> Steps<'a> {
    pub(super) fn new(evidence: &'a Evidence<'a>, sequence: &'a Sequence) -> Self {
        let (incident, orders) = (evidence.incident, evidence.incident.orders);
        let missing: HashSet<_> = evidence.missing_controls.iter().map(|key| key.place).collect();
        let controls = || incident.controls.iter().copied();
        let found = || controls().filter(|key| !missing.contains(&key.place));
        let requests: Tally<_> = found().map(|key| key.request).collect();
        let kinds: Tally<_> = found().map(|key| key.kind).collect();

        let has_steps = |key: &&Key| orders.others(key).any(|other| other.step() != key.step());
        let steps: Vec<_> = controls().filter(has_steps).collect();
        let with_steps = steps.iter().map(|key| key.reference).collect::<HashSet<_>>().len();
        let single = found().filter(|key| orders.is_sole_owner(key)).count();

        let follows_a_step = |key: &&&Key| {
            orders
                .others(key)
                .any(|it| it.has_succeeded() && it.step() != key.step() && it.since <= key.since)
        };
        let later: Vec<_> = steps.iter().filter(follows_a_step).collect();
        let later_kinds: Tally<_> = later.iter().map(|key| key.kind).collect();
        let later_requests: Tally<_> = later.iter().map(|key| key.request).collect();
        // A path can contain an id, so an unfamiliar one can be a later step.
        let first_requests = is_often(later.len(), steps.len()).then(|| {
            let all: Tally<_> = steps.iter().map(|key| key.request).collect();
            all.select(|request, count| !is_often(later_requests.of(request), count))
        });

        // An authorization that failed for its client is never captured, so an export of captured payments
        // lacks it. Only orders that have stopped after one step can show otherwise.
        let has_stopped =
            |key: &&Key| orders.is_sole_owner(key) && key.since < key.listed() - MARGIN;
        let stopped = || controls().chain(incident.open.iter().copied()).filter(has_stopped);
        let is_shown = |key: &&Key| {
            let events = evidence.of(key);
            !events.is_empty() && events.iter().all(|event| !event.row.has_failed())
        };
        let hidden = stopped().filter(|key| missing.contains(&key.place)).count();

        Self {
            evidence,
            last_step: LastStep::new(evidence, sequence, &missing),
            are_usual: with_steps > 0 && (single < MIN_CONTROLS || with_steps > single),
            has_usual_request: requests.has_majority(),
            has_usual_kind: kinds.has_majority(),
            later_kinds: later_kinds.select(|kind, count| is_often(count, kinds.of(kind))),
            requests,
            kinds,
            first_requests,
            shows_stopped_orders: stopped().filter(is_shown).count() > hidden,
        }
    }

    /// Says why this key may have charged without a row of its own.
    pub(super) fn doubt(&self, key: &Key) -> Option<&'static str> {
        let has_other_step = self.evidence.incident.orders.has_other_step(key);
        // A repeated step can succeed because the failed one has already done its work.
        let has_early_payment = || self.evidence.of(key).iter().any(|event| event.may_be_of(key));
        if (has_other_step || self.are_usual) && has_early_payment() {
            Some("the payment of its retry can also be its own")
        } else if has_other_step {
            self.last_step.doubt(key)
        } else if self.is_unfamiliar(key) {
            Some("no control has its path, so it may be a later step with an older row")
        } else if self.may_follow_a_step(key) {
            // The key of the earlier step may have expired.
            Some("it may follow another step, so its row can be older than the export")
        } else if self.are_usual && !self.shows_stopped_orders {
            Some("the export may lack the orders that have only their first step")
        } else {
            None
        }
    }

    /// Whether this key's payment can be in a row that is older than the export.
    pub(super) fn may_have_older_row(&self, key: &Key) -> bool {
        let may_follow_an_old_step = if self.evidence.incident.orders.has_other_step(key) {
            !self.last_step.has_first_step(key)
        } else {
            self.is_unfamiliar(key) || self.may_follow_a_step(key)
        };
        may_follow_an_old_step && !self.last_step.is_proven_writer(key)
    }

    /// If most payments have one path, a key with another can be a later step.
    fn is_unfamiliar(&self, key: &Key) -> bool {
        if self.has_usual_request {
            self.requests.of(&key.request) == 0
        } else {
            self.has_usual_kind && self.kinds.of(&key.kind) == 0
        }
    }

    fn may_follow_a_step(&self, key: &Key) -> bool {
        let is_no_first_step =
            self.first_requests.as_ref().is_some_and(|it| !it.contains(&key.request));
        self.later_kinds.contains(&key.kind) || self.are_usual && is_no_first_step
    }
}
