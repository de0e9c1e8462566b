//! Makes a row of the cells that matter.

use std::borrow::Cow;

use super::{
    Meaning, Row,
    excerpts::Excerpts,
    table::{Header, Record},
    words,
};
use crate::reconcile::{
    names::Names,
    plan::Layout,
    text::{composed, folded, simplified},
};

/// The places of the columns in one file.
pub(super) struct Columns<'a> {
    header: &'a Header,
    layout: &'a Layout,
    /// The references and the orders of all keys.
    of_keys: &'a Names,
    reference: usize,
    id: usize,
    status: usize,
    time: Vec<usize>,
    /// Those like `refunded_amount`.
    refunds: Vec<usize>,
    /// The status, and those like `type`.
    kinds: Vec<usize>,
    /// The last one that is read.
    last: usize,
}

/// The columns that a file must have.
pub(super) fn needed(layout: &Layout) -> Vec<&String> {
    let single = [&layout.reference, &layout.id, &layout.status];
    single.into_iter().chain(&layout.time).chain(&layout.answer).collect()
}

pub(super) fn reference_in<'a>(cell: &'a str, layout: &Layout) -> &'a str {
    layout.pattern.as_ref().map_or(cell, |pattern| pattern.find(cell))
}

// === impl Columns ===

impl<'a> Columns<'a> {
    pub(super) fn new(header: &'a Header, layout: &'a Layout, of_keys: &'a Names) -> Self {
        let place = |name: &String| header.place(name).expect("the header has each needed column");
        let (all, status) = (0..header.names.len(), place(&layout.status));
        let (refunds, others): (Vec<_>, Vec<_>) =
            all.partition(|at| words::is_column_of_refunds(&header.names[*at]));
        let is_kind = |at: &usize| *at == status || words::is_column_of_types(&header.names[*at]);
        let read = needed(layout).into_iter().map(place).chain(refunds.iter().copied());
        Self {
            header,
            layout,
            of_keys,
            reference: place(&layout.reference),
            id: place(&layout.id),
            status,
            time: layout.time.iter().map(place).collect(),
            last: read.max().unwrap_or_default(),
            kinds: others.into_iter().filter(is_kind).collect(),
            refunds,
        }
    }

    pub(super) fn of_refunds(&self) -> Vec<String> {
        self.refunds.iter().map(|at| self.header.titles[*at].clone()).collect()
    }

    /// `None` for a line of totals.
    pub(super) fn row(
        &self,
        file: u32,
        record: &Record<'_>,
        names: &mut Names,
        excerpts: &mut Excerpts<'_>,
    ) -> Option<Row> {
        let status = folded(record.cell(self.status));
        let time: Cow<'_, str> = match &self.time[..] {
            [only] => record.cell(*only).into(),
            several => {
                several.iter().map(|at| record.cell(*at)).collect::<Vec<_>>().join(" ").into()
            }
        };
        if self.is_totals(record, &status, &time) {
            return None;
        }
        let is_in = |statuses: &[String]| statuses.iter().any(|other| *other == status);
        let meaning = match (is_in(&self.layout.paid), is_in(&self.layout.failed)) {
            (true, _) => Meaning::Paid,
            (false, true) => Meaning::Failed,
            (false, false) => Meaning::Other,
        };
        let cell = composed(record.cell(self.reference));
        let reference = reference_in(&cell, self.layout);
        let is_refund = |at: &usize| words::is_only_a_refund(&folded(record.cell(*at)));
        Some(Row {
            place: (file, record.line),
            reference: self.of_keys.find(reference),
            order: self.of_keys.find(&simplified(reference)),
            cell: excerpts.keep(&cell, record.written),
            id: excerpts.keep(record.cell(self.id), record.written),
            time: excerpts.keep(&time, record.written),
            status: names.add(&status),
            meaning,
            signs: names.add(&self.refund_signs(record)),
            is_refund: !self.layout.is_of_refunds && self.kinds.iter().any(is_refund),
            may_be_cut: record.cut_place.is_some_and(|place| place <= self.last),
        })
    }

    fn refund_signs(&self, record: &Record<'_>) -> String {
        let cell = |at: &usize| (*at, folded(record.cell(*at)));
        let kinds = self.kinds.iter().map(cell).filter(|(_, cell)| words::mentions_refund(cell));
        let refunds = self.refunds.iter().map(cell).filter(|(_, cell)| !words::is_nothing(cell));
        let mut signs = String::new();
        for (at, cell) in kinds.chain(refunds) {
            // All numbers count as one sign.
            let sign = if cell.contains(char::is_numeric) { "1" } else { &cell };
            signs.extend([&self.header.names[at], "\t", sign, "\n"]);
        }
        signs
    }

    /// Whether the line has no time and no status, and either a label like "Total" or no ids.
    fn is_totals(&self, record: &Record<'_>, status: &str, time: &str) -> bool {
        if !status.is_empty() && !words::is_total(status) || words::may_be_a_time(time) {
            return false;
        }
        record.cells.iter().any(|cell| words::is_total(&folded(cell)))
            || [0, self.id, self.reference].iter().all(|at| record.cell(*at).is_empty())
    }
}
