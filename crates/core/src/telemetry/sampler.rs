//! Picks the requests to log as examples of a frequent event.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use tokio::time::Instant;

/// Picks the first request, and then one an hour. Takes no lock.
#[derive(Debug)]
pub(super) struct LogSampler {
    started: Instant,
    /// When the next line is due, in seconds after `started`.
    due: AtomicU64,
    /// Requests since the last line.
    requests: AtomicU64,
}

const INTERVAL: Duration = Duration::from_hours(1);

// === impl LogSampler ===

impl LogSampler {
    pub(super) fn new() -> Self {
        Self { started: Instant::now(), due: AtomicU64::new(0), requests: AtomicU64::new(0) }
    }

    /// Counts a request. Returns the number since the last line if it is time for another one.
    pub(super) fn count(&self, now: Instant) -> Option<u64> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let now = now.duration_since(self.started).as_secs();
        let postpone = |due: u64| (due <= now).then_some(now + INTERVAL.as_secs());
        self.due.try_update(Ordering::Relaxed, Ordering::Relaxed, postpone).ok()?;
        Some(self.requests.swap(0, Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_request_is_logged_and_then_one_an_hour() {
        let (log, start) = (LogSampler::new(), Instant::now());
        assert_eq!(log.count(start), Some(1));
        assert_eq!(log.count(start + INTERVAL / 2), None);
        assert_eq!(log.count(start + INTERVAL), Some(2));
        assert_eq!(log.count(start + INTERVAL), None);
    }
}
