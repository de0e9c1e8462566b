//! Keeps the rows of the report's tables among the counts of a day, within fixed bounds.
//!
//! They are the [rows](Counts::rows) of those counts, with names like `held 400`.

use std::collections::BTreeMap;

use oncegate_core::domain::Timestamp;
use oncegate_ledger::Counts;

use super::obstacles::DayObservations;

/// The most rows with a status or a path of their own that a gateway stores on a day, for all routes.
const MAX_ROWS_OF_ALL: usize = 200;

/// The same for blocked keys.
const MAX_KEYS_OF_ALL: usize = 50;

/// The table that a row belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Table {
    /// Counts the API's responses, and the requests that have succeeded or failed. The labels are
    /// [`Row::STORED`] and the constants after it.
    Responses,
    /// Counts held-back requests. The label is a [`Summary`](super::Summary), or [`Row::KEY_REUSED`].
    HeldBack,
    /// Counts what protection would have held back, with a label like `400, then 302 /thanks/…`.
    Watched,
    /// The label is a key's id, a space, and its label in `HeldBack`. The number is the time when it
    /// last blocked a request, in milliseconds since 1970.
    BlockedKey,
    /// The same on a route whose keys are orders.
    BlockedOrder,
}

/// A row of one of a route's tables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    pub route: String,
    pub table: Table,
    pub label: String,
    pub number: u64,
}

/// What a gateway has counted on one day.
#[derive(Clone, Debug, Default)]
pub(super) struct DayCounts {
    pub(super) counts: Counts,
    pub(super) observations: DayObservations,
    /// The rank of the row that an entry has replaced. Without it, rare rows could keep replacing a
    /// frequent one before it has grown. It is never stored, so no count is too high.
    inherited: BTreeMap<(String, String), u64>,
}

// === impl Table ===

impl Table {
    const ALL: [Self; 5] =
        [Self::Responses, Self::HeldBack, Self::Watched, Self::BlockedKey, Self::BlockedOrder];

    /// Stored counts depend on it.
    const fn name(self) -> &'static str {
        match self {
            Self::Responses => "responses",
            Self::HeldBack => "held",
            Self::Watched => "watched",
            Self::BlockedKey => "key",
            Self::BlockedOrder => "order",
        }
    }

    const fn has_keys(self) -> bool {
        matches!(self, Self::BlockedKey | Self::BlockedOrder)
    }
}

// === impl Row ===

impl Row {
    pub const STORED: &str = "stored";
    /// A part of [`Row::STORED`]. Releases up to 0.6.0 neither count nor read it.
    pub const STORED_5XX: &str = "stored 5xx";
    pub const RELEASED: &str = "released";
    pub const SUCCEEDED: &str = "succeeded";
    pub const FAILED: &str = "failed";

    /// Precedes the code of an error of the gateway.
    pub const REFUSED: &str = "refused ";

    /// Begins the labels whose number is a time, in milliseconds since 1970. These rows replace each other.
    /// `last 8` is the time of the eighth last failure, if no success has followed at that gateway.
    pub const LAST: &str = "last ";
    pub const LAST_SUCCESS: &str = "last success";

    /// Precedes the cause.
    pub const LAST_FAILURE: &str = "last failure ";

    /// On any one route, it shows that the gateway counts successes and failures. 0.5.0 doesn't.
    pub const HAS_RESULTS: &str = "has results";

    pub const KEY_REUSED: &str = "key-reused";

    /// Separates the first response from that to the duplicate, in [`Table::Watched`].
    pub const THEN: &str = ", then ";

    /// The most rows with a status or a path of their own in one table of a route.
    pub const MAX_ROWS: usize = 20;

    /// The most blocked keys of a route.
    pub const MAX_KEYS: usize = 10;

    /// The label that takes the place of this one in a full table.
    pub fn class_of(label: &str) -> &'static str {
        match label.as_bytes().first() {
            Some(b'2') => "2xx",
            Some(b'3') => "3xx",
            Some(b'4') => "4xx",
            Some(b'5'..=b'9') => "5xx",
            _ if label.starts_with(Self::KEY_REUSED) => Self::KEY_REUSED,
            _ => "other",
        }
    }

    /// Whether the requests with this label are blocked.
    pub fn is_blocked(label: &str) -> bool {
        matches!(Self::class_of(label), "4xx" | "5xx" | Self::KEY_REUSED)
    }

    /// All rows in the counts of one gateway on one day.
    pub fn all_in(counts: &Counts) -> Vec<Self> {
        let rows = counts.rows.iter().filter_map(|((route, name), number)| {
            let (table, label) = read(name)?;
            Some(Self { route: route.clone(), table, label: label.to_owned(), number: *number })
        });
        rows.collect()
    }

    /// Whether the rows of one gateway on one day may lack a blocked order, because a list was full.
    pub fn may_lack_orders(rows: &[Self]) -> bool {
        let mut orders: BTreeMap<&str, usize> = BTreeMap::new();
        for row in rows.iter().filter(|row| row.table == Table::BlockedOrder) {
            *orders.entry(&row.route).or_default() += 1;
        }
        // Another key can have taken the place of one order.
        orders.values().any(|count| *count >= Self::MAX_KEYS)
            || orders.values().sum::<usize>() >= MAX_KEYS_OF_ALL - 1
    }

    fn of_responses(route: &str, label: &str, number: u64) -> Self {
        Self { route: route.to_owned(), table: Table::Responses, label: label.to_owned(), number }
    }

    fn is_time(&self) -> bool {
        self.table.has_keys()
            || self.table == Table::Responses && self.label.starts_with(Self::LAST)
    }

    fn is_bounded(&self) -> bool {
        is_bounded(self.table, &self.label)
    }

    /// Its route and its name.
    fn entry(&self) -> (String, String) {
        (self.route.clone(), format!("{} {}", self.table.name(), self.label))
    }
}

// === impl DayCounts ===

impl DayCounts {
    /// `route` is any route whose successes and failures are counted.
    pub(super) fn new(route: Option<&str>) -> Self {
        let mut day = Self::default();
        if let Some(route) = route {
            day.add(&Row::of_responses(route, Row::HAS_RESULTS, 1));
        }
        day
    }

    /// As the ledger stores them. `watched` says since when the gateway has watched each route.
    pub(super) fn to_stored(&self, watched: &BTreeMap<String, Timestamp>) -> Counts {
        let mut counts = self.counts.clone();
        self.observations.write(&mut counts, watched);
        counts
    }

    /// The times among `rows` replace all earlier times of the route.
    pub(super) fn add_results(&mut self, route: &str, rows: Vec<Row>) {
        let (_, times) = Row::of_responses(route, Row::LAST, 0).entry();
        self.counts.rows.retain(|(own, name), _| own != route || !name.starts_with(&times));
        for row in rows {
            self.add(&row);
        }
    }

    /// In a full table, a key replaces the oldest one. A count replaces the rarest one, which goes to the
    /// row of its class.
    pub(super) fn add(&mut self, row: &Row) {
        let entry = row.entry();
        if row.is_bounded()
            && !self.counts.rows.contains_key(&entry)
            && let Some((rank, least)) = self.least_if_full(row)
        {
            self.counts.rows.remove(&least.entry());
            if !row.table.has_keys() {
                self.inherited.remove(&least.entry());
                self.inherited.insert(entry.clone(), rank);
                self.add(&Row { label: Row::class_of(&least.label).into(), ..least });
            }
        }
        let number = self.counts.rows.entry(entry).or_default();
        *number = if row.is_time() { row.number } else { *number + row.number };
    }

    /// The row that makes room for `new`, with its rank.
    fn least_if_full(&self, new: &Row) -> Option<(u64, Row)> {
        let has_keys = new.table.has_keys();
        let (mut all, mut own) = (Vec::new(), Vec::new());
        for (entry @ (route, name), number) in &self.counts.rows {
            let Some((table, label)) = read(name) else { continue };
            if table.has_keys() == has_keys && is_bounded(table, label) {
                let rank = number + self.inherited.get(entry).copied().unwrap_or_default();
                // Other keys make room before orders do.
                let row = (table == Table::BlockedOrder, rank, *number, route, table, label);
                all.push(row);
                own.extend((*route == new.route && table == new.table).then_some(row));
            }
        }
        let limits = if has_keys {
            [Row::MAX_KEYS, MAX_KEYS_OF_ALL]
        } else {
            [Row::MAX_ROWS, MAX_ROWS_OF_ALL]
        };
        let (full, _) =
            [own, all].into_iter().zip(limits).find(|(rows, max)| rows.len() >= *max)?;
        let (_, rank, number, route, table, label) = full.into_iter().min()?;
        Some((rank, Row { route: route.clone(), table, label: label.to_owned(), number }))
    }
}

/// Whether a row counts for the limits. A route has only a few others, whatever the API returns.
fn is_bounded(table: Table, label: &str) -> bool {
    table != Table::Responses && label != Row::class_of(label)
}

/// Returns the table and the label in the name of a row.
fn read(name: &str) -> Option<(Table, &str)> {
    let (name, label) = name.split_once(' ')?;
    Some((Table::ALL.into_iter().find(|table| table.name() == name)?, label))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frequent_row_enters_a_full_table_among_rare_ones() {
        let mut day = DayCounts::default();
        let mut add = |label: String, number| {
            day.add(&Row { route: "pay".into(), table: Table::HeldBack, label, number });
        };
        for rare in 0..225 {
            add(format!("302 /{rare}"), if rare < 25 { 3 } else { 1 });
            if rare >= 25 {
                add("302 /cart".into(), 1);
            }
        }
        let rows = Row::all_in(&day.counts);
        let cart = rows.iter().find(|row| row.label == "302 /cart").unwrap();
        assert!((180..=200).contains(&cart.number), "{cart:?}");
        assert_eq!((rows.len(), rows.iter().map(|row| row.number).sum::<u64>()), (21, 475));
    }
}
