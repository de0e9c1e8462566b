//! Limits a run to the keys of a period, and finds the part of it whose keys have expired.

use foldhash::HashSet;

use super::{
    MARGIN, MIN_CONTROLS,
    list::Key,
    periods::{HOUR, Millis, SECOND, utc},
};
use crate::admin::types::State;

/// That of `retention.completed`, for a route without a completed key.
const DEFAULT_RETENTION: Millis = 24 * HOUR;

/// The end is not a part of it, so that each key is in exactly one of consecutive windows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Window {
    pub(crate) from: Option<Millis>,
    pub(crate) until: Option<Millis>,
}

// === impl Window ===

impl Window {
    /// Fails if a list of these keys can lack some of the window.
    pub(super) fn check(self, keys: &[Key]) -> Result<(), String> {
        let Some(until) = self.until else { return Ok(()) };
        if let Some(from) = self.from.filter(|from| *from > until) {
            return Err(format!("--from, {}, is later than --until; check the clock", utc(from)));
        }
        match keys.iter().map(Key::listed).min() {
            // An age is in whole seconds.
            Some(listed) if listed + SECOND < until => Err(format!(
                "the list is from {}, which is before --until; list the keys again, and check \
                 the clocks",
                utc(listed)
            )),
            Some(_) | None => Ok(()),
        }
    }

    pub(super) fn has(self, key: &Key) -> bool {
        self.from.is_none_or(|from| from <= key.since)
            && self.until.is_none_or(|until| key.since < until)
    }

    /// Whether even a correct export of this time can have too few controls. `own` are the keys of one route.
    pub(super) fn is_quiet(self, own: &[&Key]) -> bool {
        let wider = Self {
            from: self.from.map(|from| from - MARGIN),
            until: self.until.map(|until| until + MARGIN),
        };
        let failures = own.iter().filter(|key| !key.has_succeeded());
        let retried: HashSet<_> = failures.map(|key| key.reference).collect();
        let paid = own.iter().filter(|key| key.has_succeeded() && wider.has(key));
        let (unnamed, named): (Vec<&Key>, Vec<&Key>) =
            paid.partition(|key| key.reference.is_empty());
        let orders: HashSet<_> = named.iter().map(|key| key.reference).collect();
        self.until.is_some() && unnamed.len() + orders.difference(&retried).count() < MIN_CONTROLS
    }

    /// Describes the part of the window whose stored 5xx had expired before the list.
    pub(super) fn gap(self, own: &[&Key]) -> Option<String> {
        let shortest = |is_sample: fn(&Key) -> bool| {
            own.iter().filter(|key| is_sample(key)).filter_map(|key| key.retention()).min()
        };
        let retention =
            shortest(Key::has_5xx).or_else(|| shortest(|key| key.state == State::Completed));
        let oldest =
            own.iter().map(|key| key.listed()).max()? - retention.unwrap_or(DEFAULT_RETENTION);
        let from = self.from.filter(|from| *from < oldest)?;
        Some(format!(
            "The stored 5xx from {} to {} have expired, so no run has judged them. Find that \
             time's errors in the gateways' logs.",
            utc(from),
            utc(self.until.map_or(oldest, |until| until.min(oldest))),
        ))
    }
}
