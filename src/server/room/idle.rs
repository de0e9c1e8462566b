//! Orders the idle connections of one server by the time since which they are idle.

use std::task::Waker;

use tokio::time::Instant;

/// A doubly linked ring in a vector. Only adding a connection can allocate.
#[derive(Debug)]
// Keeps the lists of two workers out of one cache line.
#[repr(align(128))]
pub(super) struct IdleList {
    /// One for each connection, after [`ANCHOR`].
    entries: Vec<Entry>,
    /// The entries of connections that have ended.
    unused: Vec<usize>,
}

#[derive(Debug, Default)]
struct Entry {
    /// `Some` while the entry is in the ring.
    idle_since: Option<Instant>,
    previous: usize,
    next: usize,
    waker: Option<Waker>,
    is_leaving: bool,
}

/// The entry between the newest and the oldest. It belongs to no connection.
const ANCHOR: usize = 0;

// === impl IdleList ===

impl IdleList {
    /// Adds a busy connection, and returns its index.
    pub(super) fn add(&mut self) -> usize {
        self.unused.pop().unwrap_or_else(|| {
            self.entries.push(Entry::default());
            self.entries.len() - 1
        })
    }

    /// Removes a connection, and returns whether it was leaving.
    pub(super) fn remove(&mut self, index: usize) -> bool {
        self.busy(index);
        self.unused.push(index);
        std::mem::take(&mut self.entries[index]).is_leaving
    }

    /// Makes a connection the newest idle one, unless it is idle already or leaving.
    pub(super) fn idle(&mut self, index: usize, waker: &Waker) {
        let newest = self.entries[ANCHOR].previous;
        let entry = &mut self.entries[index];
        entry.waker.get_or_insert_with(|| waker.clone()).clone_from(waker);
        if entry.idle_since.is_none() && !entry.is_leaving {
            entry.idle_since = Some(Instant::now());
            self.link(newest, index);
            self.link(index, ANCHOR);
        }
    }

    pub(super) fn busy(&mut self, index: usize) {
        let entry = &mut self.entries[index];
        if entry.idle_since.take().is_some() {
            let (previous, next) = (entry.previous, entry.next);
            self.link(previous, next);
        }
    }

    pub(super) fn is_leaving(&self, index: usize) -> bool {
        self.entries[index].is_leaving
    }

    /// Since when the longest idle connection is idle.
    pub(super) fn oldest(&self) -> Option<Instant> {
        self.entries[self.entries[ANCHOR].next].idle_since
    }

    /// Marks a connection as leaving.
    pub(super) fn dismiss(&mut self, index: usize) {
        self.busy(index);
        self.entries[index].is_leaving = true;
    }

    /// Marks the longest idle connection as leaving, and returns its waker.
    pub(super) fn dismiss_oldest(&mut self) -> Option<Waker> {
        let index = self.entries[ANCHOR].next;
        self.dismiss(index);
        self.entries[index].waker.take()
    }

    fn link(&mut self, previous: usize, next: usize) {
        self.entries[previous].next = next;
        self.entries[next].previous = previous;
    }
}

impl Default for IdleList {
    fn default() -> Self {
        Self { entries: vec![Entry::default()], unused: Vec::new() }
    }
}
