//! Finds the rows that may have taken money, but belong to no key. Each can be a key's payment under
//! another reference.

use foldhash::{HashMap, HashSet};

use super::{Event, Payment, only};
use crate::reconcile::{
    clock::Clock,
    export::{Export, Part, Row},
    incident::Incident,
    names::Name,
    periods::{Periods, Span},
};

#[derive(Debug)]
pub(in crate::reconcile) struct Stray<'a> {
    pub(in crate::reconcile) row: &'a Row,
    /// The times that it can mean. It has none if its time is unreadable.
    pub(in crate::reconcile) spans: Vec<Span>,
}

/// Goes through the rows of one file.
pub(super) struct Search<'a> {
    incident: &'a Incident<'a>,
    near: Periods,
    found: Vec<Stray<'a>>,
}

// === impl Stray ===

impl Stray<'_> {
    pub(in crate::reconcile) fn may_be_in(&self, periods: &Periods) -> bool {
        self.spans.is_empty() || self.spans.iter().any(|span| periods.touch(*span))
    }
}

// === impl Search ===

impl<'a> Search<'a> {
    pub(super) fn new(incident: &'a Incident<'a>) -> Self {
        let near = incident.open.iter().map(|key| incident.stray_time(key)).collect();
        Self { incident, near, found: Vec::new() }
    }

    /// `has_order` says whether the row was added to an order, if only by its id.
    pub(super) fn add(&mut self, row: &'a Row, spans: Vec<Span>, has_order: bool) {
        let is_explained = if row.reference.is_empty() {
            has_order
        } else {
            let keys = self.incident.orders.keys_of(row.order);
            row.is_refund || keys.iter().any(|key| key.reference == row.reference)
        };
        let stray = Stray { row, spans };
        if !is_explained && !row.has_failed() && stray.may_be_in(&self.near) {
            self.found.push(stray);
        }
    }

    /// Leaves out the earlier steps of failed payments, whose other rows can have any time.
    pub(super) fn finish(
        mut self,
        export: &Export<'_>,
        part: &Part<'_>,
        clock: &Clock,
    ) -> Vec<Stray<'a>> {
        let payment_of = |row: &Row| (export.id_of(row), export.reference_of(row));
        let unpaid =
            self.found.iter().filter(|it| !export.id_of(it.row).is_empty() && !it.row.is_paid());
        let mut payments: HashMap<_, _> =
            unpaid.map(|it| (payment_of(it.row), Vec::new())).collect();
        if payments.is_empty() {
            return self.found;
        }
        for row in &part.rows {
            if let Some(events) = payments.get_mut(&payment_of(row)) {
                let time = only(&clock.read(export.time_of(row)));
                events.push(Event { order: Name::EMPTY, row, time, is_ambiguous: false });
            }
        }
        let failed =
            payments.values().filter_map(|events| Payment::of(events)).filter(Payment::has_failed);
        let failed: HashSet<_> =
            failed.flat_map(|payment| payment.0).map(|(_, row)| row.place).collect();
        self.found.retain(|stray| !failed.contains(&stray.row.place));
        self.found
    }
}
