//! The idle connections of one endpoint.

use std::{
    collections::VecDeque,
    fmt,
    sync::{Arc, Weak},
    thread,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::link::Link;

/// Idle connections; the one that was used last is used first.
///
/// Idle connections are not polled, so the next request finds out whether the upstream has closed
/// one. The pool closes them soon after their time is over.
pub(super) struct Pool {
    idle: Mutex<Idle>,
    idle_timeout: Duration,
    max_idle: usize,
}

#[derive(Default)]
struct Idle {
    /// Each with the time until which it may be used. The one that was used last comes last.
    links: VecDeque<(Instant, Box<Link>)>,
    /// Until then, nothing is kept.
    suspended_until: Option<Instant>,
    /// Whether a task is running that closes them.
    is_swept: bool,
}

/// How long no connection is reused after a reused one was closed as a request left. Its upstream may
/// close idle connections earlier than the configuration expects.
const SUSPENSION: Duration = Duration::from_mins(10);

// === impl Pool ===

impl Pool {
    /// With `max_idle` 0, each request gets a new connection.
    pub(super) fn new(idle_timeout: Duration, max_idle: usize) -> Self {
        Self { idle: Mutex::default(), idle_timeout, max_idle }
    }

    /// Takes the connection that was idle for the shortest time. Connections that were opened on
    /// this thread come first, because its runtime watches their sockets.
    pub(super) fn take(&self) -> Option<Box<Link>> {
        let here = thread::current().id();
        let mut idle = self.idle.lock();
        if idle.links.is_empty() {
            return None;
        }
        let now = Instant::now();
        let is_usable = |(until, link): &(Instant, Box<Link>)| now < *until && link.is_current();
        let nearest = idle.links.iter().rposition(|it| it.1.home() == here && is_usable(it));
        let chosen = nearest.or_else(|| idle.links.iter().rposition(is_usable))?;
        idle.links.remove(chosen).map(|(_until, link)| link)
    }

    /// Keeps a connection whose request and answer are complete.
    pub(super) fn put(self: &Arc<Self>, link: Box<Link>) {
        let timeout = link.max_idle().map_or(self.idle_timeout, |it| it.min(self.idle_timeout));
        let now = Instant::now();
        let mut idle = self.idle.lock();
        let is_suspended = idle.suspended_until.is_some_and(|until| now < until);
        if timeout.is_zero() || is_suspended || idle.links.len() >= self.max_idle {
            // The lock is released before the connection is closed.
            drop(idle);
            return drop(link);
        }
        idle.links.push_back((now + timeout, link));
        let sweep = !idle.is_swept;
        idle.is_swept = true;
        drop(idle);
        if sweep {
            tokio::spawn(sweeping(Arc::downgrade(self), self.idle_timeout));
        }
    }

    /// Closes all connections and keeps none for [`SUSPENSION`]. Returns whether it kept any before.
    pub(super) fn suspend(&self) -> bool {
        let now = Instant::now();
        let mut idle = self.idle.lock();
        let was_suspended = idle.suspended_until.is_some_and(|until| now < until);
        idle.suspended_until = Some(now + SUSPENSION);
        let closed = std::mem::take(&mut idle.links);
        drop(idle);
        drop(closed);
        !was_suspended
    }

    /// Closes connections whose time is over. Returns whether any are left.
    fn sweep(&self) -> bool {
        let now = Instant::now();
        let mut idle = self.idle.lock();
        let all = std::mem::take(&mut idle.links);
        let (kept, closed): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|(until, link)| now < *until && link.is_current());
        idle.links = kept.into();
        idle.is_swept = !idle.links.is_empty();
        let has_more = idle.is_swept;
        drop(idle);
        drop(closed);
        has_more
    }
}

/// Ends when the pool is dropped or empty.
async fn sweeping(pool: Weak<Pool>, period: Duration) {
    loop {
        sleep(period).await;
        match pool.upgrade() {
            Some(pool) if pool.sweep() => {}
            Some(_) | None => return,
        }
    }
}

impl fmt::Debug for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pool").field("idle", &self.idle.lock().links.len()).finish_non_exhaustive()
    }
}
