//! Reads the times of an export. The controls reveal the order of a date's parts, and the zone.

mod written;

use self::written::{DateOrder, Written};
use super::{
    MIN_CONTROLS,
    list::Key,
    periods::{HOUR, MINUTE, Millis, Span},
    tally::Tally,
};

/// Each time zone is a multiple of this away from UTC.
const ZONE_STEP: Millis = 15 * MINUTE;
const MAX_OFFSET: Millis = 14 * HOUR;

/// How far a control's row may be from its key, after the offset, to be evidence of that offset.
const MAX_GAP: Millis = 2 * MINUTE;

#[derive(Debug)]
pub(super) struct Clock {
    /// On a day like 05/05, the controls fit more than one.
    orders: Vec<DateOrder>,
    offset: Millis,
}

/// Each order and offset that puts the first row of a control at the time of one of its order's keys.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Ballot(Vec<(DateOrder, Millis)>);

/// Like `UTC+2` or `UTC-3:30`.
fn zone_name(offset: Millis) -> String {
    let sign = if offset < 0 { '-' } else { '+' };
    match (offset.abs() / HOUR, offset.abs() % HOUR / MINUTE) {
        (hours, 0) => format!("UTC{sign}{hours}"),
        (hours, minutes) => format!("UTC{sign}{hours}:{minutes}"),
    }
}

// === impl Clock ===

impl Clock {
    /// Finds the clock on which most controls agree. `None` if too few do.
    pub(super) fn elect(ballots: impl Iterator<Item = Ballot>) -> Result<Option<Self>, String> {
        let ballots = ballots.collect::<Tally<_>>().into_ranking();
        let count = |is_counted: &dyn Fn(&Ballot) -> bool| {
            let counted = ballots.iter().filter(|(ballot, _)| is_counted(ballot));
            let votes = counted.flat_map(|(ballot, count)| (0..*count).flat_map(|_| &ballot.0));
            votes.copied().collect::<Tally<_>>()
        };
        let votes = count(&|_| true);
        let most = votes.highest();
        let winners = votes.select(|_, count| count == most && count >= MIN_CONTROLS);
        // If the steps of each order are an hour apart, two zones fit equally well.
        let offsets = winners.iter().map(|(_, offset)| *offset);
        let Some(offset) = offsets.min_by_key(|offset| (offset.abs(), *offset)) else {
            return Ok(None);
        };
        let dissent = count(&|ballot| ballot.0.iter().all(|(_, other)| *other != offset));
        let others = dissent.select(|_, count| count >= MIN_CONTROLS);
        if let Some(other) = others.iter().map(|(_, other)| *other).min() {
            let (one, other) = (zone_name(offset.min(other)), zone_name(offset.max(other)));
            return Err(format!(
                "the controls fit the time zones {one} and {other}; export the times in UTC"
            ));
        }
        let orders = DateOrder::ALL.into_iter().filter(|order| winners.contains(&(*order, offset)));
        Ok(Some(Self { orders: orders.collect(), offset }))
    }

    pub(super) fn zone(&self) -> String {
        zone_name(self.offset)
    }

    /// Returns no span if the text is unreadable, and several if it is ambiguous.
    pub(super) fn read(&self, text: &str) -> Vec<Span> {
        let Some(written) = Written::read(text) else { return Vec::new() };
        let mut spans: Vec<_> =
            self.orders.iter().filter_map(|order| written.span(*order, self.offset)).collect();
        spans.sort_unstable();
        spans.dedup();
        spans
    }
}

// === impl Ballot ===

impl Ballot {
    pub(super) fn new<'a>(keys: &[&Key], row_times: impl Iterator<Item = &'a str>) -> Self {
        let rows: Vec<_> = row_times.filter_map(Written::read).collect();
        let mut fitting = Vec::new();
        for order in DateOrder::ALL {
            let starts = rows.iter().filter_map(|row| row.span(order, 0)).map(|span| span.start);
            let Some(first) = starts.min() else { continue };
            for gap in keys.iter().map(|key| first - key.since) {
                let offset = (gap + ZONE_STEP / 2).div_euclid(ZONE_STEP) * ZONE_STEP;
                if offset.abs() <= MAX_OFFSET && (gap - offset).abs() <= MAX_GAP {
                    fitting.push((order, offset));
                }
            }
        }
        fitting.sort_unstable();
        fitting.dedup();
        Self(fitting)
    }
}
