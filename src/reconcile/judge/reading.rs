//! Compares the open keys of one route with one export.

use super::{
    charges::{self, Charge},
    notes,
    verdict::{self, Verdict},
};
use crate::reconcile::{
    Unusable,
    completeness::Completeness,
    evidence::Evidence,
    export::{Cells, Export, Source, Sources},
    incident::Incident,
    list::Key,
    plan::{Layout, Plan},
    steps::{EarlierSteps, Sequence, Steps},
};

const MAY_HAVE_RUN: &str = "the gateway knows that it may have run";
const INCOMPLETE: &str = "the export may be incomplete";
pub(super) const NO_REFERENCE: &str = "the key has no such reference";
pub(super) const SHARED_ORDER: &str = "another key has this reference, or a similar one";

#[derive(Debug)]
pub(super) struct Reading {
    /// One for each open key, in their order.
    pub(super) sightings: Vec<Sighting>,
    /// The reasons to think that the export lacks a payment.
    pub(super) doubts: Vec<String>,
    /// How the export was read, for the user to check.
    pub(super) notes: Vec<String>,
}

/// What one export says about one key.
#[derive(Clone, Debug)]
pub(in crate::reconcile) struct Sighting {
    pub(super) finding: Finding,
    /// Its rows, for a person. Empty if it has none.
    pub(in crate::reconcile) payments: String,
    /// `None` if it has no payment of its own, and the export looks complete around it. That keeps it off a
    /// list, but is too little for a release.
    pub(in crate::reconcile) charge: Option<Charge>,
}

#[derive(Clone, Debug)]
pub(super) enum Finding {
    Paid(Cells),
    /// It has no row, and nothing speaks against its release.
    Absent,
    /// The export doesn't have it as paid, and would. The text says why that is too little for a release.
    Unpaid(String),
    Unclear(String),
}

struct Judge<'a> {
    evidence: &'a Evidence<'a>,
    steps: Steps<'a>,
    earlier_steps: EarlierSteps<'a>,
    completeness: Completeness<'a>,
    /// A last step is cleared only if it writes the row. Then an earlier step's control needs none.
    of_last_steps: Completeness<'a>,
    has_doubts: bool,
}

// === impl Reading ===

impl Reading {
    pub(super) fn new(
        incident: &Incident<'_>,
        sequence: &Sequence,
        (plan, sources): (&Plan, &Sources),
        (source, layout): (&Source, &Layout),
    ) -> Result<Self, Unusable> {
        let names = &incident.orders.list.names;
        let export = Export::read(source, layout, names)?;
        let evidence = Evidence::new(incident, &export)?;
        let completeness = Completeness::new(&evidence, |_| false);
        let doubts = completeness.doubts();
        let judge = Judge {
            evidence: &evidence,
            steps: Steps::new(&evidence, sequence),
            earlier_steps: EarlierSteps::new(&evidence, plan, sources),
            of_last_steps: Completeness::new(&evidence, |key| sequence.can_be_followed(key)),
            completeness,
            has_doubts: !doubts.is_empty(),
        };
        let verdicts: Vec<_> = incident.open.iter().map(|key| (*key, judge.verdict(key))).collect();
        let paid = verdicts.iter().filter_map(|(key, verdict)| match verdict {
            Verdict::Paid(row) => Some((*key, row.place)),
            Verdict::NoRow | Verdict::Unpaid(_) | Verdict::Unclear(_) => None,
        });
        let (paid, places): (Vec<_>, _) = paid.unzip();
        let cells = export.cells(&places);
        let sighting = |(key, verdict): (&Key, Verdict<'_>)| Sighting {
            finding: match verdict {
                Verdict::Paid(row) => Finding::Paid(cells[&row.place].clone()),
                Verdict::NoRow => judge.without_row(key),
                Verdict::Unpaid(why) => judge.with_unpaid_rows(key, why),
                Verdict::Unclear(why) => Finding::Unclear(why.to_owned()),
            },
            payments: charges::shown(evidence.of(key), &evidence),
            charge: charges::of(key, &evidence)
                .or_else(|| judge.why_uncleared(key).map(Charge::maybe)),
        };
        let sightings = verdicts.into_iter().map(sighting).collect();
        Ok(Self { sightings, doubts, notes: notes::about(&evidence, &judge.completeness, &paid) })
    }

    /// For an export that shows nothing.
    pub(super) fn blind(keys: usize, why: &str) -> Self {
        let sightings = vec![Sighting::blind(why); keys];
        Self { sightings, doubts: vec![why.to_owned()], notes: Vec::new() }
    }
}

// === impl Sighting ===

impl Sighting {
    pub(super) fn blind(why: &str) -> Self {
        let finding = Finding::Unclear(why.to_owned());
        Self { finding, payments: String::new(), charge: Some(Charge::maybe(why)) }
    }
}

// === impl Judge ===

impl<'a> Judge<'a> {
    fn verdict(&self, key: &Key) -> Verdict<'a> {
        match verdict::of(key, self.evidence) {
            Verdict::Paid(_) if self.earlier_steps.can_explain_a_row(key) => {
                Verdict::Unclear("paid, but another key of its order can have written that row")
            }
            verdict @ (Verdict::Paid(_)
            | Verdict::NoRow
            | Verdict::Unpaid(_)
            | Verdict::Unclear(_)) => verdict,
        }
    }

    fn without_row(&self, key: &Key) -> Finding {
        let why = if key.may_have_run {
            MAY_HAVE_RUN
        } else if !self.evidence.incident.orders.is_sole_owner(key) {
            SHARED_ORDER
        } else if let Some(doubt) = self.steps.doubt(key) {
            doubt
        } else if !self.completeness.covers(key) {
            return Finding::Unclear(self.completeness.why_outside(key).to_owned());
        } else if self.has_doubts {
            INCOMPLETE
        } else {
            return Finding::Absent;
        };
        self.unpaid(key, format!("no row, but {why}"))
    }

    /// A person may release a key with only failed payments, so the reason must name what speaks against that.
    fn with_unpaid_rows(&self, key: &Key, why: &str) -> Finding {
        let why = if key.may_have_run {
            format!("no paid row, but {MAY_HAVE_RUN}")
        } else if self.evidence.incident.orders.is_sole_owner(key) {
            why.to_owned()
        } else {
            format!("no paid row, but {SHARED_ORDER}")
        };
        self.unpaid(key, why)
    }

    fn unpaid(&self, key: &Key, why: String) -> Finding {
        let would_show_it = !key.may_have_run
            && self.completeness.covers(key)
            && !self.completeness.is_doubted(key)
            && !self.steps.may_have_older_row(key);
        if would_show_it { Finding::Unpaid(why) } else { Finding::Unclear(why) }
    }

    /// Why a key without a payment of its own may still have charged.
    fn why_uncleared(&self, key: &Key) -> Option<String> {
        let has_other_step = self.evidence.incident.orders.has_other_step(key);
        let completeness = if has_other_step { &self.of_last_steps } else { &self.completeness };
        let why = if key.reference.is_empty() {
            return Some(NO_REFERENCE.to_owned());
        } else if key.may_have_run {
            MAY_HAVE_RUN
        } else if let Some(doubt) = self.steps.doubt(key) {
            doubt
        } else if !completeness.covers(key) {
            return Some(completeness.why_outside(key).to_owned());
        } else if completeness.is_doubted(key) {
            INCOMPLETE
        } else {
            return None;
        };
        Some(format!("no payment, but {why}"))
    }
}
