//! Counts the successes and failures of a route, until the tally takes the counts.
//!
//! They become rows of [`Table::Responses`]. Releases up to 0.5.0 ignore these labels.

use std::{
    fmt, mem,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use http::StatusCode;
use oncegate_core::domain::{Clock, Code};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{Row, Table};

/// The times of this many of the latest failures are kept.
const LATEST: usize = 15;

/// Those of them that are stored, counted from the last one.
const STORED_LATEST: [u64; 4] = [2, 4, 8, LATEST as u64];

/// The times of a streak's failures number 1, 4, 16 and so on are kept, up to this many.
const MILESTONES: usize = 16;

/// The counts of one route. They last through a reload.
#[derive(Debug)]
pub(crate) struct Results {
    clock: Clock,
    started: Instant,
    /// Since the start. Successes are frequent, so they take no lock and read no clock.
    succeeded: AtomicU64,
    /// In milliseconds after `started`.
    last_success: AtomicU64,
    others: Mutex<Others>,
}

/// Why a request has failed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Cause {
    /// A 4xx or 5xx of the API.
    Status(StatusCode),
    /// Another status, after which the key is free.
    Released(StatusCode),
    /// Another status, after which the key is unknown.
    Unknown(StatusCode),
    Error(Code),
}

#[derive(Debug)]
struct Others {
    /// How many of the successes the tally has taken, and the time of the last one.
    taken: (u64, u64),
    /// Since the tally has taken the counts.
    failed: u64,
    /// The same for each error of the gateway.
    refused: [u64; Code::ALL.len()],
    /// The time and the cause.
    last_failure: Option<(u64, Cause)>,
    streak: Streak,
}

/// The failures since a success. Another gateway may have had a success among them, so the report needs
/// some of their times. They are in milliseconds since 1970.
#[derive(Debug, Default)]
struct Streak {
    /// The number of successes before it.
    after: u64,
    length: u64,
    /// A ring, by the number of the failure.
    latest: [u64; LATEST],
    milestones: [u64; MILESTONES],
}

// === impl Results ===

impl Results {
    pub(super) fn new(clock: Clock) -> Self {
        let others = Others {
            taken: (0, 0),
            failed: 0,
            refused: [0; Code::ALL.len()],
            last_failure: None,
            streak: Streak::default(),
        };
        Self {
            clock,
            started: Instant::now(),
            succeeded: AtomicU64::new(0),
            last_success: AtomicU64::new(0),
            others: Mutex::new(others),
        }
    }

    pub(crate) fn succeeded(&self, now: Instant) {
        let millis = u64::try_from((now - self.started).as_millis()).unwrap_or(u64::MAX);
        self.last_success.fetch_max(millis, Ordering::Relaxed);
        // A thread that sees the count must also see the time.
        self.succeeded.fetch_add(1, Ordering::Release);
    }

    pub(crate) fn failed(&self, cause: Cause) {
        let mut others = self.others.lock();
        let (now, after) = (self.clock.wall().as_millis(), self.succeeded.load(Ordering::Relaxed));
        others.failed += 1;
        others.last_failure = Some((now, cause));
        if let Cause::Error(code) = cause {
            others.refused[code as usize] += 1;
        }
        if others.streak.after != after {
            others.streak = Streak { after, ..Streak::default() };
        }
        others.streak.add(now);
    }

    /// Whether a request has ended since the tally took the counts.
    pub(super) fn has_news(&self) -> bool {
        let others = self.others.lock();
        others.failed > 0 || others.taken.0 != self.succeeded.load(Ordering::Relaxed)
    }

    /// Returns what has been counted since the last call, and all rows that begin with [`Row::LAST`].
    pub(super) fn take(&self, route: &str) -> Vec<Row> {
        let mut others = self.others.lock();
        let succeeded = self.succeeded.load(Ordering::Acquire);
        let (new, failed) = (succeeded - others.taken.0, mem::take(&mut others.failed));
        if new > 0 {
            let at = Duration::from_millis(self.last_success.load(Ordering::Relaxed));
            let ago = self.started.elapsed().saturating_sub(at);
            others.taken = (succeeded, self.clock.wall().before(ago).as_millis());
        }
        let mut rows = vec![
            (Row::SUCCEEDED.to_owned(), new),
            (Row::FAILED.to_owned(), failed),
            (Row::LAST_SUCCESS.to_owned(), others.taken.1),
        ];
        for (code, count) in Code::ALL.iter().zip(&mut others.refused) {
            rows.push((format!("{}{}", Row::REFUSED, code.as_str()), mem::take(count)));
        }
        if let Some((at, cause)) = others.last_failure {
            rows.push((format!("{}{cause}", Row::LAST_FAILURE), at));
        }
        if others.streak.after == succeeded {
            let marks = others.streak.marks();
            rows.extend(marks.map(|(count, at)| (format!("{}{count}", Row::LAST), at)));
        }
        let row = |(label, number)| Row {
            route: route.to_owned(),
            table: Table::Responses,
            label,
            number,
        };
        rows.into_iter().filter(|(_, number)| *number > 0).map(row).collect()
    }
}

// === impl Streak ===

impl Streak {
    fn add(&mut self, now: u64) {
        self.length += 1;
        self.latest[Self::slot(self.length)] = now;
        let mut milestones = self.milestones.iter_mut().zip(Self::numbers());
        if let Some((at, _)) = milestones.find(|(_, number)| *number == self.length) {
            *at = now;
        }
    }

    /// Each pair says that this many failures came at or after this time.
    fn marks(&self) -> impl Iterator<Item = (u64, u64)> {
        let latest = [1].into_iter().chain(STORED_LATEST).filter(|count| *count <= self.length);
        let latest = latest.map(|count| (count, self.latest[Self::slot(self.length + 1 - count)]));
        let reached = Self::numbers().zip(self.milestones).filter(|it| it.0 <= self.length);
        latest.chain(reached.map(|(number, at)| (self.length + 1 - number, at)))
    }

    fn slot(number: u64) -> usize {
        usize::try_from(number % LATEST as u64).unwrap_or_default()
    }

    /// The numbers of the failures that are milestones.
    fn numbers() -> impl Iterator<Item = u64> {
        (0..MILESTONES).map(|power| 1 << (2 * power))
    }
}

// === impl Cause ===

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Status(status) => f.write_str(status.as_str()),
            Self::Released(status) => write!(f, "{} released", status.as_str()),
            Self::Unknown(status) => write!(f, "{} unknown", status.as_str()),
            Self::Error(code) => f.write_str(code.as_str()),
        }
    }
}
