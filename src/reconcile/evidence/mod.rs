//! Collects what one export shows about the keys of one route.

mod controls;
mod hints;
mod strays;

use foldhash::{HashMap, HashSet};

pub(super) use self::strays::Stray;
use super::{
    MIN_CONTROLS, Unusable,
    clock::Clock,
    export::{Export, File, Part, Row},
    incident::Incident,
    list::Key,
    names::{Groups, Name},
    periods::{Millis, SKEW, Span},
    tally::Tally,
    text::{quoted, simplified},
};

/// A reference with this many rows is no order.
const MAX_ROWS: usize = 50;

#[derive(Debug)]
pub(super) struct Evidence<'a> {
    pub(super) incident: &'a Incident<'a>,
    pub(super) export: &'a Export<'a>,
    pub(super) zones: Vec<String>,
    /// For each file, the sorted times that its controls prove it to contain.
    pub(super) matched: Vec<Vec<Millis>>,
    pub(super) sorted_by_status: Vec<&'a File>,
    pub(super) strays: Vec<Stray<'a>>,
    pub(super) missing_controls: Vec<&'a Key>,
    /// The steps that most successful payments go through, such as "received".
    pub(super) usual_statuses: HashSet<Name>,
    /// Those of successful payments that have no paid row, such as "shipped".
    pub(super) statuses_after_success: HashSet<Name>,
    /// What most successful payments have, such as "available" in `refund_status`.
    pub(super) harmless_signs: HashSet<&'a str>,
    /// The order of each payment's id. [`Name::OTHER`] if it has several.
    owners: HashMap<&'a str, Name>,
    events: Groups<Event<'a>>,
}

/// A row of an order.
#[derive(Clone, Copy, Debug)]
pub(super) struct Event<'a> {
    order: Name,
    pub(super) row: &'a Row,
    /// `None` if it is unreadable or ambiguous.
    pub(super) time: Option<Span>,
    /// Whether its cell can name another order, too.
    pub(super) is_ambiguous: bool,
}

/// The rows with one id, the oldest first. Each has a clear time.
#[derive(Debug)]
pub(super) struct Payment<'a>(Vec<(Span, &'a Row)>);

fn only(spans: &[Span]) -> Option<Span> {
    spans.first().copied().filter(|_| spans.len() == 1)
}

/// Whether the rows of each status are together, and at least two statuses have several.
fn is_grouped_by_status(rows: &[Row]) -> bool {
    let runs = || rows.chunk_by(|one, next| one.status == next.status);
    let mut seen = HashSet::default();
    runs().all(|run| seen.insert(run[0].status))
        && runs().filter(|run| run.len() >= MIN_CONTROLS).count() > 1
}

// === impl Evidence ===

impl<'a> Evidence<'a> {
    pub(super) fn new(
        incident: &'a Incident<'a>,
        export: &'a Export<'a>,
    ) -> Result<Self, Unusable> {
        let keys = [incident.open, &incident.controls, &incident.declined].into_iter().flatten();
        let wanted: HashSet<_> =
            keys.map(|key| key.order).filter(|order| !order.is_empty()).collect();
        let mut evidence = Self {
            incident,
            export,
            zones: Vec::new(),
            matched: Vec::new(),
            sorted_by_status: Vec::new(),
            strays: Vec::new(),
            missing_controls: Vec::new(),
            usual_statuses: HashSet::default(),
            statuses_after_success: HashSet::default(),
            harmless_signs: HashSet::default(),
            owners: HashMap::default(),
            events: Groups::new(Vec::new(), |event: &Event<'_>| event.order),
        };
        let mut clocks = Vec::new();
        for part in &export.parts {
            let (clock, matched) = controls::test_columns(incident, export, part, &wanted)?;
            evidence.zones.push(clock.zone());
            evidence.matched.push(matched);
            clocks.push(clock);
        }
        evidence.find_owners(&wanted)?;
        let mut events = Vec::new();
        for (part, clock) in export.parts.iter().zip(&clocks) {
            evidence.collect(part, clock, &wanted, &mut events);
        }
        evidence.events = Groups::new(events, |event| event.order);
        evidence.learn_from_controls();
        Ok(evidence)
    }

    fn find_owners(&mut self, wanted: &HashSet<Name>) -> Result<(), Unusable> {
        let export = self.export;
        let rows = export.rows().filter(|row| wanted.contains(&row.order));
        for (id, row) in rows.map(|row| (export.id_of(row), row)).filter(|(id, _)| !id.is_empty()) {
            let owner = self.owners.entry(id).or_insert(row.order);
            if *owner != row.order {
                *owner = Name::OTHER;
            }
        }
        // One payment can be for two orders, but a column like the currency is the same for most.
        let shared = self.owners.values().filter(|owner| **owner == Name::OTHER).count();
        if 2 * shared >= self.owners.len() {
            let column = quoted(&self.export.layout.id);
            return Err(
                format!("the column {column} doesn't identify a payment; check `id`").into()
            );
        }
        Ok(())
    }

    fn owner(&self, row: &Row) -> Option<Name> {
        self.owners.get(self.export.id_of(row)).copied()
    }

    fn collect(
        &mut self,
        part: &'a Part<'a>,
        clock: &Clock,
        wanted: &HashSet<Name>,
        events: &mut Vec<Event<'a>>,
    ) {
        let mut search = strays::Search::new(self.incident);
        let open: HashSet<_> = self.incident.open.iter().map(|key| key.order).collect();
        let (mut previous, mut rises, mut falls) = (None, false, false);
        for row in &part.rows {
            let spans = clock.read(self.export.time_of(row));
            if let Some(Span { start, .. }) = spans.first()
                && let Some(previous) = previous.replace(*start)
            {
                rises |= *start > previous;
                falls |= *start < previous;
            }
            // A refund's row can have the payment's id without its reference.
            let by_id = || self.owner(row).filter(|owner| *owner != Name::OTHER);
            let own = Some(row.order).filter(|order| wanted.contains(order)).or_else(by_id);
            let others = self.other_orders(row, own);
            let (time, is_ambiguous) = (only(&spans), !others.is_empty());
            let orders = own.into_iter().chain(others.into_iter().filter(|it| open.contains(it)));
            events.extend(orders.map(|order| Event { order, row, time, is_ambiguous }));
            search.add(row, spans, own.is_some());
        }
        self.strays.extend(search.finish(self.export, part, clock));
        if rises && falls && is_grouped_by_status(&part.rows) {
            self.sorted_by_status.push(part.table.file);
        }
    }

    /// The orders beside its `own` that a row can name, if its reference goes on, or ends earlier.
    fn other_orders(&self, row: &Row, own: Option<Name>) -> Vec<Name> {
        let (orders, export) = (self.incident.orders, self.export);
        let mut others = Vec::new();
        if row.may_be_cut && !row.reference.is_empty() {
            let start = export.reference_of(row);
            let fits = |key: &&&Key| orders.list.text(key.reference).starts_with(start);
            others.extend(self.incident.open.iter().filter(fits).map(|key| key.order));
        }
        if let Some(pattern) = &export.layout.pattern {
            let readings = pattern.readings(export.cell_of(row));
            let named = readings.map(|reference| orders.list.names.find(&simplified(reference)));
            others.extend(named.filter(|order| !orders.keys_of(*order).is_empty()));
        }
        others.retain(|order| Some(*order) != own);
        others.sort_unstable();
        others.dedup();
        others
    }

    fn learn_from_controls(&mut self) {
        let controls = &self.incident.controls;
        self.missing_controls =
            controls.iter().copied().filter(|key| !self.has_control(key)).collect();
        let found = controls.len() - self.missing_controls.len();
        let rows = controls.iter().map(|key| self.of(key).iter().map(|event| event.row));
        let unpaid = rows.filter(|rows| !rows.clone().any(Row::is_paid)).flatten();
        self.statuses_after_success =
            unpaid.filter(|row| !row.has_failed()).map(|row| row.status).collect();
        let export = self.export;
        self.usual_statuses = self.of_most_controls(found, |row| [row.status]);
        self.harmless_signs = self.of_most_controls(found, |row| export.refund_signs(row));
    }

    /// The marks that over half of the `found` controls have in a row.
    fn of_most_controls<M: IntoIterator<Item: Ord + std::hash::Hash>>(
        &self,
        found: usize,
        marks_of: impl Fn(&'a Row) -> M,
    ) -> HashSet<M::Item> {
        let of_control = |key: &&Key| {
            let mut marks: Vec<_> =
                self.of(key).iter().flat_map(|event| marks_of(event.row)).collect();
            marks.sort_unstable();
            marks.dedup();
            marks
        };
        let marks: Tally<_> = self.incident.controls.iter().flat_map(of_control).collect();
        marks.select(|_, count| 2 * count > found)
    }

    fn has_control(&self, key: &Key) -> bool {
        self.of(key)
            .iter()
            .any(|event| event.row.reference == key.reference && event.may_be_of(key))
    }

    /// The first rows with this or a similar reference, and the other rows of their payments.
    pub(super) fn of(&self, key: &Key) -> &[Event<'a>] {
        let all = self.events.get(key.order);
        &all[..all.len().min(MAX_ROWS)]
    }

    pub(super) fn has_too_many_rows(&self, key: &Key) -> bool {
        self.of(key).len() == MAX_ROWS
    }

    /// Why this row can't be a part of a [`Payment`].
    pub(super) fn flaw(&self, event: &Event<'_>) -> Option<&'static str> {
        if event.row.may_be_cut {
            Some("its row may be cut off, because the export has no final newline")
        } else if event.is_ambiguous {
            Some("a row has its reference, but `pattern` can also find another there")
        } else if self.export.id_of(event.row).is_empty()
            || self.owner(event.row) == Some(Name::OTHER)
        {
            Some("a payment has no id of its own")
        } else {
            event.time.is_none().then_some("a row's time is unreadable or ambiguous")
        }
    }

    /// The rows of a key, by their ids.
    pub(super) fn by_id(&self, key: &Key) -> Vec<Vec<Event<'a>>> {
        let mut groups: Vec<Vec<Event<'a>>> = Vec::new();
        for event in self.of(key) {
            let id = self.export.id_of(event.row);
            match groups.iter_mut().find(|group| self.export.id_of(group[0].row) == id) {
                Some(group) => group.push(*event),
                None => groups.push(vec![*event]),
            }
        }
        groups
    }

    pub(super) fn shows_a_refund(&self, row: &Row) -> bool {
        row.is_refund
            || self.export.refund_signs(row).any(|sign| !self.harmless_signs.contains(sign))
    }
}

// === impl Event ===

impl Event<'_> {
    /// Whether the row hasn't failed, and can have been there when the key got its result.
    pub(super) fn may_be_of(&self, key: &Key) -> bool {
        !self.row.has_failed() && self.time.is_none_or(|time| time.start <= key.since + SKEW)
    }
}

// === impl Payment ===

impl<'a> Payment<'a> {
    /// Leaves out the rows without a clear time. `None` if no row has one.
    pub(super) fn of(events: &[Event<'a>]) -> Option<Self> {
        let mut rows: Vec<_> =
            events.iter().filter_map(|event| Some((event.time?, event.row))).collect();
        rows.sort_by_key(|(time, _)| time.start);
        (!rows.is_empty()).then_some(Self(rows))
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = (Span, &'a Row)> + Clone {
        self.0.iter().copied()
    }

    pub(super) fn began(&self) -> Span {
        self.0[0].0
    }

    /// Whether it was never paid, and its last row is a failure.
    pub(super) fn has_failed(&self) -> bool {
        let last = self.0[self.0.len() - 1].0.start;
        self.rows().all(|(_, row)| !row.is_paid())
            && self.rows().any(|(time, row)| row.has_failed() && time.start == last)
    }

    /// Whether a status occurs at two times, among the rows that count. One id can stand for two charges, if it
    /// is that of the order.
    pub(super) fn repeats(&self, counts: fn(&Row) -> bool) -> bool {
        let rows = self.rows().filter(|(_, row)| counts(row));
        rows.clone()
            .any(|(time, row)| rows.clone().any(|it| it.1.status == row.status && it.0 != time))
    }
}
