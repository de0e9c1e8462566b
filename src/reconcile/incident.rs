//! Finds the time in which each open key can have paid, and the successful keys around it.

use foldhash::HashMap;

use super::{
    MARGIN, MIN_CONTROLS, Unusable,
    list::Key,
    orders::Orders,
    periods::{Millis, Periods, SKEW, Span},
    text::several,
};

const LOST_REFERENCES: &str = "The route needs `references` and `store_key: always` before the \
    incident. With `store_key: true`, successful keys forget their references, so there are no \
    controls. In that case, follow docs/runbook.md#many-unknown-keys-in-a-spreadsheet";

/// The open keys of one route, and the keys around them.
#[derive(Debug)]
pub(super) struct Incident<'a> {
    pub(super) orders: &'a Orders<'a>,
    pub(super) open: &'a [&'a Key],
    pub(super) timeout: Millis,
    /// The successful keys around the open ones. Their payments must be in each export.
    pub(super) controls: Vec<&'a Key>,
    /// One control for each order without retries. Only these can show that an export spans their time.
    pub(super) witnesses: Vec<&'a Key>,
    /// The keys with a 402, and without retries.
    pub(super) declined: Vec<&'a Key>,
    /// When the outage of each open key ends, by the key's place.
    outage_ends: HashMap<u32, Millis>,
    /// The times of all keys that could be witnesses.
    success_times: Vec<Millis>,
}

/// Whether this success is the first of its order on its route that had no retries.
fn is_witness(key: &Key, orders: &Orders<'_>) -> bool {
    let first = orders.keys_of(key.order).iter().find(|other| {
        (other.route, other.reference) == (key.route, key.reference)
            && other.has_succeeded()
            && orders.is_sole_in_step(other)
    });
    first.is_some_and(|first| first.place == key.place)
}

// === impl Incident ===

impl<'a> Incident<'a> {
    /// `own` are all keys of the route, and `open` those to judge.
    pub(super) fn new(
        orders: &'a Orders<'a>,
        own: &[&'a Key],
        open: &'a [&'a Key],
        timeout: Millis,
    ) -> Result<Self, Unusable> {
        if open.iter().all(|key| key.reference.is_empty()) {
            return Err(Unusable::TooFewControls(format!(
                "no unknown key or stored 5xx has the route's `reference`. {LOST_REFERENCES}"
            )));
        }
        let own = || own.iter().copied();
        let successes = || own().filter(|key| key.has_succeeded() && !key.reference.is_empty());
        let mut success_times = Vec::with_capacity(own().len());
        success_times.extend(successes().filter(|key| is_witness(key, orders)).map(|it| it.since));
        let mut incident = Self {
            orders,
            open,
            timeout,
            controls: Vec::new(),
            witnesses: Vec::new(),
            declined: own()
                .filter(|key| key.was_declined() && orders.is_sole_in_step(key))
                .collect(),
            outage_ends: HashMap::default(),
            success_times,
        };
        // An outage can go on after the last key that this run judges.
        incident.outage_ends = incident.find_outage_ends(own().filter(|key| key.is_open()).rev());
        let around: Periods = open.iter().map(|key| incident.surroundings(key)).collect();
        incident.controls = successes().filter(|key| around.contain(key.since)).collect();
        incident.witnesses =
            incident.controls.iter().copied().filter(|key| is_witness(key, orders)).collect();
        if incident.controls.len() < MIN_CONTROLS {
            return Err(Unusable::TooFewControls(format!(
                "the route has {} with this reference, and {MIN_CONTROLS} are needed as controls. \
                 A saved list needs the keys of all states. {LOST_REFERENCES}",
                several(incident.controls.len(), "successful key"),
            )));
        }
        Ok(incident)
    }

    /// Possible stalls that follow each other within the margin belong to one outage.
    fn find_outage_ends(
        &self,
        newest_first: impl Iterator<Item = &'a Key>,
    ) -> HashMap<u32, Millis> {
        let (mut ends, mut outage) = (HashMap::default(), Span::new(Millis::MAX, 0));
        for key in newest_first {
            let attempt = self.attempt(key);
            let end = if attempt.end + MARGIN < outage.start { attempt.end } else { outage.end };
            ends.insert(key.place, end);
            if key.may_show_a_stall {
                outage = Span::new(outage.start.min(attempt.start), end);
            }
        }
        ends
    }

    /// The time in which the API can have begun the payment of an open key.
    pub(super) fn attempt(&self, key: &Key) -> Span {
        let start = if key.has_5xx() { key.since - self.timeout } else { key.begun };
        Span::new(start, key.since + self.timeout)
    }

    /// The time in which the API can have begun the payment of a key that got its response.
    pub(super) fn call(&self, key: &Key) -> Span {
        Span::new(key.since - self.timeout, key.since)
    }

    /// No row of this key is older.
    pub(super) fn earliest_row(&self, key: &Key) -> Millis {
        key.begun - self.timeout - SKEW
    }

    /// From a key's attempt to the end of its outage, when a stalled server can still run it.
    pub(super) fn reach(&self, key: &Key) -> Span {
        Span::new(self.attempt(key).start, self.outage_ends[&key.place])
    }

    /// When a row without a key can be this key's payment. A stalled API can run it very late.
    pub(super) fn stray_time(&self, key: &Key) -> Span {
        let reach = self.reach(key);
        Span::new(reach.start - SKEW, reach.end + MARGIN + SKEW)
    }

    /// The time of a key's controls. On a quiet route, it is longer.
    pub(super) fn surroundings(&self, key: &Key) -> Span {
        let (reach, times) = (self.reach(key), &self.success_times);
        let before = &times[..times.partition_point(|time| *time < reach.start)];
        let after = &times[times.partition_point(|time| *time <= reach.end)..];
        let first =
            before.iter().rev().take(MIN_CONTROLS).fold(reach.start - MARGIN, |a, b| a.min(*b));
        let last = after.iter().take(MIN_CONTROLS).fold(reach.end + MARGIN, |a, b| a.max(*b));
        Span::new(first, last)
    }
}
