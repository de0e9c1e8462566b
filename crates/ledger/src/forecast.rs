//! Estimates how large a ledger becomes, from a few of its keys.
//!
//! Ids are hashes, so the lowest ones are a random sample, and their density gives the number of all
//! keys. Each record says when it was stored, and for how long.

#![expect(clippy::cast_precision_loss, reason = "all of these numbers are estimates")]

use std::time::Duration;

use oncegate_core::domain::{KeyId, Record, Timestamp};

use super::Finding;

/// The completed keys with the lowest ids.
#[derive(Debug)]
pub struct Sample {
    now: Timestamp,
    keys: Vec<Sampled>,
}

#[derive(Debug)]
struct Sampled {
    age: Duration,
    retention: Duration,
    bytes: usize,
}

/// What a ledger holds once as many keys expire as begin.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Forecast {
    pub keys_per_second: f64,
    pub keys: f64,
    /// Of a stored value, on average.
    pub bytes_per_key: f64,
}

/// The room that a store has for keys.
#[derive(Clone, Copy, Debug)]
pub struct Capacity<'a> {
    /// What sets it, like "the disk".
    pub name: &'a str,
    /// `None` if the store doesn't reveal it.
    pub bytes: Option<u64>,
}

/// A store is nearly full above this share of its capacity.
pub const NEARLY_FULL: f64 = 0.8;

/// Fewer keys say too little about a rate.
const MIN_KEYS: usize = 32;

/// The rate is the average of this time, or of a longer one if that has too few keys.
const DAY: Duration = Duration::from_hours(24);

// === impl Sample ===

impl Sample {
    /// How many keys to read. The estimate is then usually within a fifth.
    pub const KEYS: usize = 128;

    /// A burst in a new ledger counts as the traffic of at least this time.
    pub const SHORTEST_SPAN: Duration = Duration::from_mins(1);

    pub fn new(now: Timestamp) -> Self {
        Self { now, keys: Vec::new() }
    }

    /// The share of all ids that are not higher than `last`.
    pub fn share_up_to(last: &KeyId) -> f64 {
        let start = last.as_bytes().first_chunk().copied().unwrap_or_default();
        (u64::from_be_bytes(start) as f64 + 1.0) / u64::MAX as f64
    }

    /// Adds a record whose stored value has this many `bytes`, unless it has expired.
    pub fn add(&mut self, record: &Record, bytes: usize) {
        self.add_times(record.completed_at, record.expires_at, bytes);
    }

    fn add_times(&mut self, completed_at: Timestamp, expires_at: Timestamp, bytes: usize) {
        if expires_at > self.now.max(completed_at) {
            let (age, retention) = (self.now.since(completed_at), expires_at.since(completed_at));
            self.keys.push(Sampled { age, retention, bytes });
        }
    }

    /// Takes the `share` of all keys that was read. `None` if there are too few.
    pub fn forecast(mut self, share: f64, shortest_span: Duration) -> Option<Forecast> {
        self.keys.sort_by_key(|key| key.age);
        let enough = self.keys.get(MIN_KEYS - 1)?.age;
        let span = self.keys.last()?.age.min(DAY.max(enough)).max(shortest_span);
        let (mut rate, mut keys, mut bytes) = (0.0, 0.0, 0.0);
        for key in self.keys.iter().take_while(|key| key.age <= span) {
            // Keys with a short retention show only the end of the span.
            let per_second = 1.0 / (share * span.min(key.retention).as_secs_f64());
            let kept = per_second * key.retention.as_secs_f64();
            rate += per_second;
            keys += kept;
            bytes += kept * key.bytes as f64;
        }
        Some(Forecast { keys_per_second: rate, keys, bytes_per_key: bytes / keys })
    }
}

// === impl Forecast ===

impl Forecast {
    /// Takes the bytes that the store adds to each value.
    pub fn bytes(&self, overhead: u32) -> f64 {
        self.keys * (self.bytes_per_key + f64::from(overhead))
    }

    /// Never a failure, because it is an estimate.
    pub fn finding(&self, overhead: u32, capacity: Capacity<'_>) -> Finding {
        const SUBJECT: &str = "forecast";
        let (keys_per_second, bytes) = (self.keys_per_second, self.bytes(overhead));
        let (name, digits) = (capacity.name, if keys_per_second < 10.0 { 2 } else { 0 });
        let found = format!(
            "at {keys_per_second:.digits$} new keys a second and their retention, the ledger levels \
             off at about {}",
            size(bytes)
        );
        let Some(room) = capacity.bytes.map(|bytes| bytes as f64) else {
            return Finding::ok(SUBJECT, format!("{found}; compare that with {name}"))
                .with_unseen_settings(1);
        };
        let found = format!("{found}, and {name} has room for {}", size(room));
        if bytes > room * NEARLY_FULL {
            let remedy = "give the store more room, or shorten retention.completed, but late \
                          retries then run again sooner";
            Finding::warn(SUBJECT, format!("{found}; {remedy}"))
        } else {
            Finding::ok(SUBJECT, found)
        }
    }
}

fn size(bytes: f64) -> String {
    let mebibytes = bytes / f64::from(1 << 20);
    if mebibytes < 1024.0 {
        format!("{:.0} MiB", mebibytes.ceil())
    } else {
        format!("{:.1} GiB", mebibytes / 1024.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Severity;

    const NOW: Timestamp = Timestamp::from_millis(1_800_000_000_000);
    const HOUR: Duration = Duration::from_hours(1);

    /// Takes a thousandth of the keys, from routes that each had 10 a second for some time.
    fn forecast(routes: &[(Duration, Duration)]) -> Option<Forecast> {
        let mut sample = Sample::new(NOW);
        for (running, retention) in routes {
            for age in (100..=running.as_secs()).step_by(100) {
                let at = NOW.before(Duration::from_secs(age));
                sample.add_times(at, at.after(*retention), 3000);
            }
        }
        sample.forecast(0.001, Sample::SHORTEST_SPAN)
    }

    #[test]
    fn a_ledger_of_any_age_gets_the_size_at_which_it_levels_off() {
        for (routes, rate, keys) in [
            (&[(HOUR, DAY)][..], 10.0, 864_000.0),
            (&[(3 * DAY, DAY)], 10.0, 864_000.0),
            (&[(2 * DAY, 30 * DAY)], 10.0, 25_920_000.0),
            (&[(DAY, HOUR), (DAY, 7 * DAY)], 20.0, 6_084_000.0),
        ] {
            let found = forecast(routes).unwrap();
            assert!((found.keys_per_second / rate - 1.0).abs() < 0.03, "{found:?}");
            assert!((found.keys / keys - 1.0).abs() < 0.03, "{found:?}");
        }
        assert_eq!(forecast(&[(HOUR / 2, DAY)]), None);
    }

    #[test]
    fn a_store_that_is_too_small_is_a_warning() {
        let found = forecast(&[(HOUR, DAY)]).unwrap();
        let finding = |bytes| found.finding(1000, Capacity { name: "the disk", bytes });
        let severities = [None, Some(5 << 30), Some(4 << 30)].map(|it| finding(it).severity);
        assert_eq!(severities, [Severity::Ok, Severity::Ok, Severity::Warn]);
        assert!(finding(None).detail.contains("about 3.2 GiB"), "{:?}", finding(None));
    }
}
