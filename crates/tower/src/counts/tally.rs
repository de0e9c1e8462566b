//! Counts what protection would have done and what it may have missed, and stores the counts.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use oncegate_core::{
    domain::{Clock, KeyId, Scope, Timestamp},
    telemetry::{Chain, possible_duplicates},
};
use oncegate_ledger::{Day, Earlier, LedgerError, Observed, RouteCounts, Watch, WatchedRequest};
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, OwnedSemaphorePermit, Semaphore},
    time::{Instant, sleep, timeout, timeout_at},
};

use super::{
    equal::{Asked, AskedDigest, EqualRuns},
    held::HeldBack,
    log_limit::{LogLimit, LogLimits},
    obstacles::{Obstacle, Sightings},
    recent::{RecentRuns, RunDigest, Unscoped},
    results::Results,
    rows::{DayCounts, Row},
};

/// The counts of all routes of a gateway. Clones share them.
#[derive(Clone)]
pub struct Tally(Arc<Inner>);

struct Inner {
    ledger: Arc<dyn Watch>,
    gateway: Arc<str>,
    clock: Clock,
    /// Today's counts, and those of earlier days that are not stored yet, by the start of their day.
    days: Mutex<BTreeMap<Timestamp, DayCounts>>,
    /// When this process began to watch each route.
    watched: Mutex<BTreeMap<String, Timestamp>>,
    changed: Arc<Notify>,
    lookups: Arc<Semaphore>,
    recent: RecentRuns,
    equal: EqualRuns,
    /// The counts of protected routes that are not in `days` yet, by kind and route.
    deferred: Mutex<BTreeMap<(Observed, String), Arc<AtomicU64>>>,
    /// The same for the rows of their tables, by route.
    held_back: Mutex<BTreeMap<String, Arc<HeldBack>>>,
    /// The same for successes and failures, also of watched routes.
    results: Mutex<BTreeMap<String, Arc<Results>>>,
    /// They are renewed with each deferred write.
    log_limits: LogLimits,
    /// Keeps older counts from replacing newer ones.
    storing: Semaphore,
}

/// The shortest time between two writes.
const STORE_INTERVAL: Duration = Duration::from_secs(1);

/// How long the counts of protected routes wait for a write. Payments need the ledger more.
const DEFERRED_INTERVAL: Duration = Duration::from_mins(1);

/// How long a report or a shutdown waits for a write.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The most requests to compare at once. The others are not compared, so that a slow ledger can't fill the
/// memory.
const MAX_LOOKUPS: usize = 256;

/// Much cheaper than a [`Day`], which is a text.
fn start_of_day(time: Timestamp) -> Timestamp {
    const MILLIS_PER_DAY: u64 = 86_400_000;
    Timestamp::from_millis(time.as_millis() - time.as_millis() % MILLIS_PER_DAY)
}

// === impl Tally ===

impl Tally {
    /// Counts for the gateway with this id. A task stores the counts whenever they change, until all
    /// clones are dropped.
    ///
    /// # Panics
    ///
    /// Outside a tokio runtime.
    pub fn start(ledger: Arc<dyn Watch>, gateway: &Arc<str>, clock: Clock) -> Self {
        let tally = Self(Arc::new(Inner {
            ledger,
            gateway: Arc::clone(gateway),
            clock,
            days: Mutex::default(),
            watched: Mutex::default(),
            changed: Arc::default(),
            lookups: Arc::new(Semaphore::new(MAX_LOOKUPS)),
            recent: RecentRuns::default(),
            equal: EqualRuns::new(),
            deferred: Mutex::default(),
            held_back: Mutex::default(),
            results: Mutex::default(),
            log_limits: LogLimits::default(),
            storing: Semaphore::new(1),
        }));
        let (changed, counting) = (Arc::clone(&tally.0.changed), Arc::downgrade(&tally.0));
        tokio::spawn(async move {
            let mut due = Instant::now() + DEFERRED_INTERVAL;
            loop {
                let has_changed = timeout_at(due, changed.notified()).await.is_ok();
                let Some(tally) = counting.upgrade().map(Self) else { return };
                if Instant::now() >= due {
                    due = Instant::now() + DEFERRED_INTERVAL;
                    tally.count_deferred();
                    tally.0.log_limits.renew();
                }
                if !has_changed {
                    continue;
                }
                tally.store().await;
                drop(tally);
                sleep(STORE_INTERVAL).await;
            }
        });
        tally
    }

    /// The id of the gateway.
    pub fn gateway(&self) -> Arc<str> {
        Arc::clone(&self.0.gateway)
    }

    /// Notes that a route is watched now, unless it has been before.
    pub fn watch(&self, route: &str) {
        self.0.watched.lock().entry(route.to_owned()).or_insert_with(|| self.0.clock.wall());
    }

    pub fn watched_since(&self, route: &str) -> Option<Timestamp> {
        self.0.watched.lock().get(route).copied()
    }

    pub fn count(&self, route: &str, add: impl FnOnce(&mut RouteCounts)) {
        self.change(|day| add(day.counts.routes.entry(route.to_owned()).or_default()));
    }

    /// Counts a request that the API has accepted, and that protection would refuse. `bytes` is the size of its
    /// body, if that is the reason.
    pub fn count_obstacle(&self, route: &str, obstacle: Obstacle, bytes: u64) {
        let now = self.0.clock.wall();
        let sighting = Sightings { count: 1, last_at: Some(now), bytes };
        self.change_at(now, |day| day.observations.add(route, obstacle, sighting));
    }

    /// Counts a request that the API has accepted, and that has met these demands of protection.
    pub fn count_good(&self, route: &str, demands: &str) {
        self.change(|day| day.observations.add_good(route, demands));
    }

    /// Notes that a request to a path below the route's own had a key.
    pub fn note_keyed_path(&self, route: &str, path: &str) {
        self.change(|day| day.observations.add_keyed(route, path));
    }

    /// Changes today's counts.
    fn change(&self, change: impl FnOnce(&mut DayCounts)) {
        self.change_at(self.0.clock.wall(), change);
    }

    fn change_at(&self, now: Timestamp, change: impl FnOnce(&mut DayCounts)) {
        let new = || DayCounts::new(self.0.results.lock().keys().next().map(String::as_str));
        change(self.0.days.lock().entry(start_of_day(now)).or_insert_with(new));
        self.0.changed.notify_one();
    }

    pub fn note(&self, route: &str, observed: Observed) {
        self.change(|day| {
            *day.counts.observed.entry((observed, route.to_owned())).or_default() += 1;
        });
    }

    pub fn add_row(&self, row: &Row) {
        self.change(|day| day.add(row));
    }

    /// The successes and failures of a route. They wait for a later write.
    pub(crate) fn results(&self, route: &str) -> Arc<Results> {
        let new = || Arc::new(Results::new(self.0.clock.clone()));
        Arc::clone(self.0.results.lock().entry(route.to_owned()).or_insert_with(new))
    }

    /// The counters of a protected route. They wait for a later write.
    pub(crate) fn held_back(&self, route: &str) -> Arc<HeldBack> {
        let mut routes = self.0.held_back.lock();
        Arc::clone(routes.entry(route.to_owned()).or_insert_with(|| Arc::new(HeldBack::new())))
    }

    /// Remembers a run. Returns whether its caller has just run an equal request, and not with its key.
    pub fn is_repeated(&self, asked: Asked<'_>) -> bool {
        self.digest_of(asked).is_some_and(|digest| self.repeats(digest))
    }

    pub(crate) fn digest_of(&self, asked: Asked<'_>) -> Option<AskedDigest> {
        self.0.equal.digest(asked)
    }

    /// Like [`is_repeated`](Self::is_repeated), for a request that is no longer there.
    pub(crate) fn repeats(&self, digest: AskedDigest) -> bool {
        self.0.equal.add(digest)
    }

    /// Like [`note`](Self::note), but the count waits for a later write.
    pub(crate) fn defer(&self, route: &str, observed: Observed) {
        self.counter(route, observed).fetch_add(1, Ordering::Relaxed);
    }

    /// The counter behind [`defer`](Self::defer). A route keeps it for what happens often.
    pub(crate) fn counter(&self, route: &str, observed: Observed) -> Arc<AtomicU64> {
        Arc::clone(self.0.deferred.lock().entry((observed, route.to_owned())).or_default())
    }

    /// The limit on a route's log lines about the requests that the report counts as `kind`.
    pub fn log_limit(&self, route: &str, kind: &'static str) -> Arc<LogLimit> {
        self.0.log_limits.of(route, kind)
    }

    pub fn digest(&self, request: Unscoped<'_>, scope: Scope, id: KeyId) -> RunDigest {
        self.0.recent.digest(request, scope, id)
    }

    /// Remembers a run, and reports it if an equal request ran under another scope.
    pub fn ran(&self, route: &str, run: RunDigest) {
        let Some(earlier) = self.0.recent.add(run) else { return };
        possible_duplicates(route, 1);
        self.note(route, Observed::PossibleDuplicates);
        if earlier.may_log {
            tracing::warn!(
                route,
                key_id = %run.id,
                earlier_key_id = %earlier.id,
                "an equal request with this key ran under another scope"
            );
        }
    }

    /// `None` if the ledger is already asked about many requests.
    pub fn lookup(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.0.lookups).try_acquire_owned().ok()
    }

    pub async fn remember_response(
        &self,
        request: WatchedRequest,
        response: String,
    ) -> Result<Option<Earlier>, LedgerError> {
        self.0.ledger.remember(request, Some(response)).await
    }

    /// Stores the counts now, unless the ledger is slow. Cancel safe: the task then stores them.
    pub async fn flush(&self) {
        self.count_deferred();
        self.0.log_limits.report();
        timeout(FLUSH_TIMEOUT, self.store()).await.ok();
    }

    fn count_deferred(&self) {
        let deferred = self.0.deferred.lock().clone();
        for (entry, counter) in deferred {
            if let count @ 1.. = counter.swap(0, Ordering::Relaxed) {
                self.change(|day| *day.counts.observed.entry(entry).or_default() += count);
            }
        }
        let routes = self.0.held_back.lock().clone();
        for row in routes.iter().flat_map(|(route, counters)| counters.take(route)) {
            self.add_row(&row);
        }
        let routes = self.0.results.lock().clone();
        for (route, results) in routes.iter().filter(|(_, results)| results.has_news()) {
            // Taken under the lock, so that older times can't replace newer ones.
            self.change(|day| day.add_results(route, results.take(route)));
        }
    }

    /// Stores the counts. If that fails, the next call does it.
    ///
    /// Cancel safe: a write replaces the one before.
    pub async fn store(&self) {
        let _turn = self.0.storing.acquire().await;
        let days = self.0.days.lock().clone();
        let today = start_of_day(self.0.clock.wall());
        let watched = self.0.watched.lock().clone();
        for (day, counted) in days {
            let counts = counted.to_stored(&watched);
            match self.0.ledger.store_counts(Day::of(day), &self.0.gateway, &counts).await {
                Ok(()) => {
                    let mut days = self.0.days.lock();
                    if day < today
                        && days.get(&day).is_some_and(|it| it.to_stored(&watched) == counts)
                    {
                        days.remove(&day);
                    }
                }
                Err(error) => {
                    tracing::debug!(
                        error = %Chain(&error),
                        "could not store counts of watched routes"
                    );
                    self.0.changed.notify_one();
                }
            }
        }
    }
}

impl Drop for Inner {
    /// Ends the task.
    fn drop(&mut self) {
        self.changed.notify_one();
    }
}

impl fmt::Debug for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tally").field("ledger", &self.0.ledger).finish_non_exhaustive()
    }
}
