//! Counts requests, calls, connections and the rest, with handles that are made once.
//!
//! Make them after the recorder is installed: earlier handles count nothing.

use std::{
    fmt,
    sync::{Arc, OnceLock},
    time::Duration,
};

use metrics::{Counter, Gauge, Histogram, SharedString, counter, gauge, histogram};

use super::{handshake::Handshake, names, outcome::Outcome};
use crate::domain::Timestamp;

/// The metrics of one route. Clones share one set of handles.
#[derive(Clone)]
pub struct RouteMetrics(Arc<Route>);

struct Route {
    name: SharedString,
    /// Those of a verifier's errors are made when they first occur, because most routes can't have one.
    requests: [OnceLock<Counter>; Outcome::ALL.len()],
    /// Made when an outcome first occurs. Most routes never have most outcomes, and each histogram
    /// adds two dozen lines to `/metrics`.
    durations: [OnceLock<Histogram>; Outcome::ALL.len()],
    /// Made when first used; routes without keys never use them.
    phases: [OnceLock<Histogram>; PHASES],
    keys_in_flight: Gauge,
    waiters: Gauge,
    answers_dropped: [Counter; AnswerDropped::ALL.len()],
}

/// The steps of the ledger for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Taking the lock and writing the intent.
    Begin,
    /// Waiting for a live holder.
    Wait,
    /// Storing the end of the attempt.
    Commit,
}

/// The setting that an answer exceeded, so that only the fact was stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnswerDropped {
    MaxStoredBody,
    StoredBytes,
    StoredBytesPerScope,
}

/// Increments a gauge until dropped.
#[must_use]
pub struct GaugeGuard(Gauge);

/// Dropped spans, by reason.
#[derive(Clone)]
pub struct SpansDropped {
    pub queue_full: Counter,
    /// The collector did not accept them.
    pub collector: Counter,
}

/// A number of bytes that goes up and down.
#[derive(Clone)]
pub struct BytesGauge(Gauge);

/// The number of records in the ledger, by state, and their size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stored {
    pub in_progress: u64,
    pub completed: u64,
    pub unknown: u64,
    pub bytes: u64,
}

/// How a reload of the configuration ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReloadResult {
    Applied,
    /// The old configuration stays in effect.
    Refused,
}

/// The number of variants of [`Phase`].
const PHASES: usize = Phase::Commit as usize + 1;

/// Bytes of request and response bodies held at once.
pub fn buffered_bytes() -> BytesGauge {
    BytesGauge(gauge!(names::BUFFERED_BYTES))
}

/// Bytes of stored answers held in memory.
pub fn replay_cache_bytes() -> BytesGauge {
    BytesGauge(gauge!(names::REPLAY_CACHE_BYTES))
}

/// Records what the ledger holds. If gateways share a ledger, only one of them calls this.
#[expect(clippy::cast_precision_loss, reason = "a gauge is a double, exact up to 2^53 records")]
pub fn record_stored(stored: &Stored) {
    let Stored { in_progress, completed, unknown, bytes } = *stored;
    gauge!(names::KEYS_STORED, "state" => "in_progress").set(in_progress as f64);
    gauge!(names::KEYS_STORED, "state" => "completed").set(completed as f64);
    gauge!(names::KEYS_STORED, "state" => "unknown").set(unknown as f64);
    gauge!(names::STORED_BYTES).set(bytes as f64);
}

/// Handles for dropped spans.
pub fn spans_dropped() -> SpansDropped {
    let counted = |reason| counter!(names::SPANS_DROPPED, "reason" => reason);
    SpansDropped { queue_full: counted("queue_full"), collector: counted("collector") }
}

/// Counts a reload of the configuration, and records whether the file is in effect.
pub fn config_reloaded(result: ReloadResult) {
    gauge!(names::RELOAD_REFUSED).set(f64::from(result == ReloadResult::Refused));
    counter!(names::CONFIG_RELOADS, "result" => result.label()).increment(1);
}

/// Counts runs of an equal request with the same key under another scope.
pub fn possible_duplicates(route: &str, count: u64) {
    counter!(names::POSSIBLE_DUPLICATES, "route" => route.to_owned()).increment(count);
}

/// Counts requests without a key whose body `keyless` couldn't read.
pub fn compared_as_bytes(route: &str, count: u64) {
    counter!(names::COMPARED_AS_BYTES, "route" => route.to_owned()).increment(count);
}

/// Counts a request that has only the parts of an optional key that are in the path.
pub fn key_only_in_path(route: &str) {
    counter!(names::KEYS_ONLY_IN_PATH, "route" => route.to_owned()).increment(1);
}

/// Records whether a route's setting is suspended, because the API has contradicted it.
pub fn setting_suspended(route: &str, setting: &'static str, is_suspended: bool) {
    gauge!(names::SETTING_SUSPENDED, "route" => route.to_owned(), "setting" => setting)
        .set(f64::from(is_suspended));
}

/// Shows whether a route has this `mode`.
pub fn route_mode(route: &str, mode: &'static str, is_set: bool) {
    gauge!(names::ROUTE_MODE, "route" => route.to_owned(), "mode" => mode).set(f64::from(is_set));
}

/// Shows whether a route's circuit breaker is open for all callers.
pub fn circuit_open(route: &str, is_open: bool) {
    gauge!(names::CIRCUIT_OPEN, "route" => route.to_owned()).set(f64::from(is_open));
}

/// Counts a failure to accept a connection.
pub fn accept_failed() {
    counter!(names::ACCEPT_ERRORS).increment(1);
}

/// Counts a client that has to wait at the limit of connections.
pub fn connection_waited() {
    counter!(names::CONNECTIONS_WAITED).increment(1);
}

/// Counts an open connection of a client until the guard is dropped.
pub fn connection_opened() -> GaugeGuard {
    GaugeGuard::new(&gauge!(names::CONNECTIONS))
}

/// Counts a read of a record that this version cannot read; its key is refused.
pub fn record_unreadable() {
    counter!(names::RECORDS_UNREADABLE).increment(1);
}

/// Records whether keys expire late because two clocks differ too much.
pub fn sweep_stopped(is_stopped: bool) {
    gauge!(names::SWEEP_STOPPED).set(f64::from(is_stopped));
}

/// Counts a change of certificates or keys.
pub fn certificates_reloaded(result: ReloadResult) {
    counter!(names::CERTIFICATE_RELOADS, "result" => result.label()).increment(1);
}

/// Records when the first certificate of a file expires; `None` if that is not known. `file` is its
/// field in the configuration, like `listen.tls.certificate`.
pub fn certificate_expires(file: &str, at: Option<Timestamp>) {
    let seconds = at.map_or(f64::NAN, |at| Duration::from_millis(at.as_millis()).as_secs_f64());
    gauge!(names::CERTIFICATE_EXPIRY, "file" => file.to_owned()).set(seconds);
}

/// Registers the metrics that have a value from the start.
pub fn register() {
    gauge!(names::BUILD_INFO, "version" => env!("CARGO_PKG_VERSION")).set(1.0);
    gauge!(names::CONNECTIONS).set(0.0);
    gauge!(names::RELOAD_REFUSED).set(0.0);
    gauge!(names::BUFFERED_BYTES).set(0.0);
    gauge!(names::REPLAY_CACHE_BYTES).set(0.0);
    counter!(names::ACCEPT_ERRORS).absolute(0);
    counter!(names::CONNECTIONS_WAITED).absolute(0);
    counter!(names::RECORDS_UNREADABLE).absolute(0);
    sweep_stopped(false);
    for result in [ReloadResult::Applied, ReloadResult::Refused] {
        counter!(names::CONFIG_RELOADS, "result" => result.label()).absolute(0);
        counter!(names::CERTIFICATE_RELOADS, "result" => result.label()).absolute(0);
    }
    for how in Handshake::ALL {
        counter!(names::TLS_HANDSHAKES, "result" => how.label()).absolute(0);
    }
    log_lines_dropped(0);
}

/// Records how many log lines were dropped since the start.
pub fn log_lines_dropped(lines: u64) {
    counter!(names::LOG_LINES_DROPPED).absolute(lines);
}

fn request_counter(route: &SharedString, outcome: Outcome) -> Counter {
    counter!(names::REQUESTS, "route" => route.clone(), "outcome" => outcome.label())
}

// === impl RouteMetrics ===

impl RouteMetrics {
    /// Handles for the route of this name from the configuration.
    pub fn new(route: &str) -> Self {
        // Without a zero before it, Prometheus would miss the first one.
        possible_duplicates(route, 0);
        let name = SharedString::from(route.to_owned());
        let requests = Outcome::ALL.map(|outcome| {
            if matches!(outcome, Outcome::Refused(code) if code.needs_verifier()) {
                OnceLock::new()
            } else {
                OnceLock::from(request_counter(&name, outcome))
            }
        });
        Self(Arc::new(Route {
            requests,
            durations: [const { OnceLock::new() }; Outcome::ALL.len()],
            phases: [const { OnceLock::new() }; PHASES],
            keys_in_flight: gauge!(names::KEYS_IN_FLIGHT, "route" => name.clone()),
            waiters: gauge!(names::WAITERS, "route" => name.clone()),
            answers_dropped: AnswerDropped::ALL.map(|reason| {
                let reason = reason.label();
                counter!(names::ANSWERS_DROPPED, "route" => name.clone(), "reason" => reason)
            }),
            name,
        }))
    }

    /// Handles for requests that matched no route. Their label is empty; a route's name never is.
    pub fn unmatched() -> Self {
        Self::new("")
    }

    /// Counts a request that ended, `duration` after its head arrived.
    pub fn request_ended(&self, outcome: Outcome, duration: Duration) {
        let Route { name, requests, durations, .. } = &*self.0;
        requests[outcome.index()].get_or_init(|| request_counter(name, outcome)).increment(1);
        let histogram = durations[outcome.index()].get_or_init(|| {
            let outcome = outcome.label();
            histogram!(names::REQUEST_DURATION, "route" => name.clone(), "outcome" => outcome)
        });
        histogram.record(duration);
    }

    /// Records what the ledger added to a request.
    pub fn ledger_phase(&self, phase: Phase, duration: Duration) {
        let Route { name, phases, .. } = &*self.0;
        let histogram = phases[phase as usize].get_or_init(|| {
            histogram!(names::LEDGER_DURATION, "route" => name.clone(), "phase" => phase.label())
        });
        histogram.record(duration);
    }

    /// Counts an answer that was not stored.
    pub fn answer_dropped(&self, reason: AnswerDropped) {
        self.0.answers_dropped[reason as usize].increment(1);
    }

    /// Counts stored 5xx. Without a zero before it, Prometheus would miss the first one.
    pub fn stored_failures(&self, count: u64) {
        counter!(names::STORED_FAILURES, "route" => self.0.name.clone()).increment(count);
    }

    /// Counts requests with a receipt that are sent again.
    pub fn resent(&self, count: u64) {
        counter!(names::RESENDS, "route" => self.0.name.clone()).increment(count);
    }

    /// Counts a key that is executed until the guard is dropped.
    pub fn key_in_flight(&self) -> GaugeGuard {
        GaugeGuard::new(&self.0.keys_in_flight)
    }

    /// Counts a request that waits for another's key until the guard is dropped.
    pub fn waiter(&self) -> GaugeGuard {
        GaugeGuard::new(&self.0.waiters)
    }
}

impl fmt::Debug for RouteMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RouteMetrics").field(&self.0.name).finish()
    }
}

// === impl Phase ===

impl Phase {
    const fn label(self) -> &'static str {
        match self {
            Self::Begin => "begin",
            Self::Wait => "wait",
            Self::Commit => "commit",
        }
    }
}

// === impl AnswerDropped ===

impl AnswerDropped {
    /// In the order of their values.
    const ALL: [Self; 3] = [Self::MaxStoredBody, Self::StoredBytes, Self::StoredBytesPerScope];

    const fn label(self) -> &'static str {
        match self {
            Self::MaxStoredBody => "max_stored_body",
            Self::StoredBytes => "stored_bytes",
            Self::StoredBytesPerScope => "stored_bytes_per_scope",
        }
    }
}

// === impl GaugeGuard ===

impl GaugeGuard {
    fn new(gauge: &Gauge) -> Self {
        gauge.increment(1.0);
        Self(gauge.clone())
    }
}

impl Drop for GaugeGuard {
    fn drop(&mut self) {
        self.0.decrement(1.0);
    }
}

impl fmt::Debug for GaugeGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("GaugeGuard")
    }
}

// === impl BytesGauge ===

impl BytesGauge {
    #[expect(clippy::cast_precision_loss, reason = "a gauge is a double, exact up to 2^53 bytes")]
    pub fn set(&self, bytes: u64) {
        self.0.set(bytes as f64);
    }
}

impl fmt::Debug for BytesGauge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BytesGauge")
    }
}

// === impl ReloadResult ===

impl ReloadResult {
    const fn label(self) -> &'static str {
        match self {
            Self::Applied => "applied",
            Self::Refused => "refused",
        }
    }
}
