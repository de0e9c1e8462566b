//! Limits the connections of an address, and makes room for a client that waits at the limit.
//!
//! Each connection has a [`Slot`]. A connection that makes room passes its permit on at once, and takes
//! a spare one until it has ended. So the new client never waits for the goodbye of another one, and
//! the leaving connection can still serve a request that has just arrived.

mod idle;

use std::{
    future::poll_fn,
    mem::DropGuard,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    task::{Poll, Waker},
};

use parking_lot::Mutex;
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep_until},
};

use self::idle::IdleList;
use super::first_bytes::GRACE;

/// Shared by all servers of an address.
#[derive(Debug)]
pub(super) struct Room {
    /// One for each connection, except those that are leaving.
    permits: Semaphore,
    /// One for each connection that is leaving.
    spare: Semaphore,
    max_leaving: usize,
    /// One for each server, so that the requests of different workers share no lock.
    lists: Box<[Mutex<IdleList>]>,
    /// Held by the first of the waiting clients.
    turn: tokio::sync::Mutex<()>,
    /// Whether a client waits, and no connection has made room for it yet.
    is_wanted: AtomicBool,
}

/// The place of one connection. Dropping it frees its permit.
#[derive(Debug)]
pub(super) struct Slot {
    room: Arc<Room>,
    server: usize,
    index: usize,
}

/// How many connections may be leaving, in addition to `max_connections`.
pub(crate) fn max_leaving(max_connections: usize) -> usize {
    (max_connections / 16).clamp(2, 128)
}

// === impl Room ===

impl Room {
    pub(super) fn new(max_connections: usize, servers: usize) -> Self {
        let max_leaving = max_leaving(max_connections);
        Self {
            permits: Semaphore::new(max_connections),
            spare: Semaphore::new(max_leaving),
            max_leaving,
            lists: (0..servers).map(|_| Mutex::default()).collect(),
            turn: tokio::sync::Mutex::default(),
            is_wanted: AtomicBool::new(false),
        }
    }

    /// Returns a slot if the address is below its limit.
    pub(super) fn free_slot(self: &Arc<Self>, server: usize) -> Option<Slot> {
        self.permits.try_acquire().ok()?.forget();
        Some(self.slot(server))
    }

    /// Returns the slot of the longest idle connection, which then leaves.
    pub(super) fn idle_slot(self: &Arc<Self>, server: usize) -> Option<Slot> {
        let spare = self.spare.try_acquire().ok()?;
        self.dismiss_longest_idle().ok()?;
        spare.forget();
        Some(self.slot(server))
    }

    /// Waits until a connection ends, [gives way](Slot::gives_way) or has been idle long enough.
    ///
    /// Cancel safe.
    pub(super) async fn next_slot(self: &Arc<Self>, server: usize) -> Slot {
        let _turn = self.turn.lock().await;
        let _wanted = DropGuard::new(self, |room| room.want(false));
        let dismissed = async {
            loop {
                self.want(true);
                let spare = self.spare.acquire().await;
                let Err(next_try) = self.dismiss_longest_idle() else { return spare };
                drop(spare);
                sleep_until(next_try).await;
            }
        };
        let permit = tokio::select! {
            biased;
            permit = self.permits.acquire() => permit,
            spare = dismissed => spare,
        };
        // The semaphores are never closed.
        if let Ok(permit) = permit {
            permit.forget();
        }
        self.slot(server)
    }

    /// Returns a slot without taking a permit. Only a server that stops may exceed the limit like this.
    pub(super) fn slot(self: &Arc<Self>, server: usize) -> Slot {
        let index = self.lists[server].lock().add();
        Slot { room: Arc::clone(self), server, index }
    }

    /// Sets whether the next connection that finishes a request [gives way](Slot::gives_way).
    pub(super) fn want(&self, is_wanted: bool) {
        self.is_wanted.store(is_wanted, Relaxed);
    }

    /// Makes the longest idle connection leave, or returns when to try again.
    ///
    /// A connection that has been idle for less than [`GRACE`] stays, because its client is likely to be
    /// sending a request.
    fn dismiss_longest_idle(&self) -> Result<(), Instant> {
        let now = Instant::now();
        let lists = self.lists.iter().filter_map(|list| Some((list.lock().oldest()?, list)));
        let (_, list) = lists.min_by_key(|(since, _)| *since).ok_or(now + GRACE)?;
        let mut list = list.lock();
        // That connection may have got a request meanwhile.
        let due = list.oldest().ok_or(now)? + GRACE;
        if due > now {
            return Err(due);
        }
        let waker = list.dismiss_oldest();
        drop(list);
        if let Some(waker) = waker {
            waker.wake();
        }
        Ok(())
    }
}

// === impl Slot ===

impl Slot {
    fn list(&self) -> &Mutex<IdleList> {
        &self.room.lists[self.server]
    }

    /// Records that the connection is idle, if it wasn't. Returns whether it must leave. If that
    /// changes, `waker` is woken.
    pub(super) fn idle(&self, waker: &Waker) -> bool {
        let mut list = self.list().lock();
        list.idle(self.index, waker);
        list.is_leaving(self.index)
    }

    /// Records that the connection is not idle. Returns whether it must leave after its request.
    pub(super) fn busy(&self) -> bool {
        let mut list = self.list().lock();
        list.busy(self.index);
        list.is_leaving(self.index)
    }

    /// Counts as idle until the connection must leave, or `end` resolves, or the future is dropped.
    pub(super) async fn idle_until(&self, end: impl Future<Output = ()>) {
        let _busy = DropGuard::new(self, |slot| {
            slot.busy();
        });
        let dismissed =
            poll_fn(|cx| if self.idle(cx.waker()) { Poll::Ready(()) } else { Poll::Pending });
        tokio::select! {
            () = end => {}
            () = dismissed => {}
        }
    }

    /// Passes the permit to a waiting client, if there is one. Returns whether it did. The caller must
    /// then announce the end of the connection, so that its client sends no further request.
    pub(super) fn gives_way(&self) -> bool {
        let Room { permits, spare, max_leaving, is_wanted, .. } = &*self.room;
        // A response can be an endless stream. Those must leave spare permits for idle connections.
        if !is_wanted.load(Relaxed) || spare.available_permits() <= max_leaving / 2 {
            return false;
        }
        let Ok(spare) = spare.try_acquire() else { return false };
        let mut list = self.list().lock();
        if list.is_leaving(self.index) || !is_wanted.swap(false, Relaxed) {
            return false;
        }
        list.dismiss(self.index);
        drop(list);
        spare.forget();
        permits.add_permits(1);
        true
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let was_leaving = self.list().lock().remove(self.index);
        if was_leaving { &self.room.spare } else { &self.room.permits }.add_permits(1);
    }
}
