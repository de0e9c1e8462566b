//! Counts what a protected route has stored, released and held back, until the tally takes the counts.

use std::{
    mem,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

use http::StatusCode;
use oncegate_core::domain::{KeyId, StoredResponse, Timestamp};
use parking_lot::Mutex;

use super::{Row, Summary, Table};

/// The counts of one route. They last through a reload.
#[derive(Debug)]
pub(crate) struct HeldBack {
    /// Since the start.
    stored: AtomicU64,
    /// The replays of 200 to 299. They are the most frequent ones, so they take no lock.
    successes: [AtomicU64; 100],
    others: Mutex<Others>,
}

/// A key that has blocked a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Blocked {
    pub(crate) key: KeyId,
    /// The stored status. `None` for `key-reused`.
    pub(crate) status: Option<StatusCode>,
    pub(crate) is_order: bool,
    pub(crate) at: Timestamp,
}

#[derive(Debug, Default)]
struct Others {
    /// How many of the stored responses the tally has taken.
    stored_taken: u64,
    /// The number of stored responses at the last release, and the releases since it has changed.
    streak: (u64, u64),
    pending: Pending,
}

#[derive(Debug, Default)]
struct Pending {
    stored_5xx: u64,
    released: u64,
    reused: u64,
    replays: Vec<Replays>,
    /// The replays that have lost their place in `replays`, by the first digit of their status.
    rest: [u64; 10],
    /// The oldest first.
    blocked: Vec<Blocked>,
}

#[derive(Debug)]
struct Replays {
    summary: Summary,
    count: u64,
    /// The count, plus the rank of the row that this one has replaced. The lowest one makes room.
    rank: u64,
}

// === impl HeldBack ===

impl HeldBack {
    pub(super) fn new() -> Self {
        let successes = [const { AtomicU64::new(0) }; 100];
        Self { stored: AtomicU64::new(0), successes, others: Mutex::default() }
    }

    pub(crate) fn stored(&self, status: StatusCode) {
        self.stored.fetch_add(1, Relaxed);
        if status.is_server_error() {
            self.others.lock().pending.stored_5xx += 1;
        }
    }

    /// Returns how many responses were released since the last stored one. Those that only ask the
    /// client to come back later don't count, and return 0.
    pub(crate) fn released(&self, status: StatusCode) -> u64 {
        let (stored, mut others) = (self.stored.load(Relaxed), self.others.lock());
        others.pending.released += 1;
        if matches!(status.as_u16(), 429 | 500..) {
            return 0;
        }
        let before = if others.streak.0 == stored { others.streak.1 } else { 0 };
        others.streak = (stored, before + 1);
        before + 1
    }

    pub(crate) fn replayed(&self, response: &StoredResponse) {
        match self.successes.get(usize::from(response.status.as_u16().wrapping_sub(200))) {
            Some(counter) => _ = counter.fetch_add(1, Relaxed),
            None => self.replayed_other(Summary::of(response.status, &response.headers)),
        }
    }

    fn replayed_other(&self, summary: Summary) {
        let Pending { replays, rest, .. } = &mut self.others.lock().pending;
        if let Some(known) = replays.iter_mut().find(|known| known.summary == summary) {
            known.count += 1;
            known.rank += 1;
        } else if replays.len() < Row::MAX_ROWS {
            replays.push(Replays { summary, count: 1, rank: 1 });
        } else if let Some(rarest) = replays.iter_mut().min_by_key(|it| it.rank) {
            rest[usize::from(rarest.summary.status.as_u16() / 100)] += rarest.count;
            *rarest = Replays { summary, count: 1, rank: rarest.rank + 1 };
        }
    }

    pub(crate) fn blocked(&self, newest: Blocked) {
        let Pending { reused, blocked, .. } = &mut self.others.lock().pending;
        *reused += u64::from(newest.status.is_none());
        // Such an id is a hash of a body, which must not outlive its short window.
        if newest.key.is_keyless() {
            return;
        }
        blocked.retain(|earlier| earlier.key != newest.key);
        if blocked.len() >= Row::MAX_KEYS {
            blocked.remove(0);
        }
        blocked.push(newest);
    }

    /// Returns what has been counted since the last call.
    pub(super) fn take(&self, route: &str) -> Vec<Row> {
        let (stored, mut pending) = {
            let mut others = self.others.lock();
            let stored = self.stored.load(Relaxed);
            let taken = mem::replace(&mut others.stored_taken, stored);
            (stored - taken, mem::take(&mut others.pending))
        };
        let mut rows = Vec::new();
        let mut add = |table, label: &dyn ToString, number: u64| {
            if number > 0 {
                rows.push(Row { route: route.to_owned(), table, label: label.to_string(), number });
            }
        };
        add(Table::Responses, &Row::STORED, stored);
        add(Table::Responses, &Row::STORED_5XX, pending.stored_5xx);
        add(Table::Responses, &Row::RELEASED, pending.released);
        add(Table::HeldBack, &Row::KEY_REUSED, pending.reused);
        for (counter, status) in self.successes.iter().zip(200_u16..) {
            add(Table::HeldBack, &status, counter.swap(0, Relaxed));
        }
        // The frequent ones come last, so that rare ones don't replace them in a full table.
        pending.replays.sort_by_key(|it| it.count);
        for Replays { summary, count, .. } in &pending.replays {
            add(Table::HeldBack, summary, *count);
        }
        for (digit, count) in pending.rest.into_iter().enumerate() {
            add(Table::HeldBack, &Row::class_of(&digit.to_string()), count);
        }
        for Blocked { key, status, is_order, at } in pending.blocked {
            let table = if is_order { Table::BlockedOrder } else { Table::BlockedKey };
            let reason = status.as_ref().map_or(Row::KEY_REUSED, StatusCode::as_str);
            add(table, &format!("{key} {reason}"), at.as_millis());
        }
        rows
    }
}
