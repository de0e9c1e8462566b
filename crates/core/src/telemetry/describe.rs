//! The kind, help text and unit of every metric, as one table.

use metrics::{Unit, describe_counter, describe_gauge, describe_histogram};

use super::names;

/// What kind of number a metric is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Counter,
    Gauge,
    Histogram,
}

/// The metadata of a metric.
#[derive(Clone, Copy, Debug)]
pub(super) struct Description {
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    pub(super) unit: Unit,
    pub(super) help: &'static str,
}

/// Upper bounds of the histograms in seconds: from the time that the gateway itself adds to the
/// longest usual call.
pub const BUCKETS: [f64; 16] = [
    0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0,
    60.0,
];

/// Upper bounds of the histograms in milliseconds.
pub const MILLISECONDS: [f64; 14] =
    [0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 25.0, 50.0, 100.0, 200.0, 500.0, 1000.0, 2500.0, 5000.0];

/// Every metric except those of the process, which the gateway writes.
pub(super) const ALL: &[Description] = &[
    counter(names::REQUESTS, "Requests, by how they ended."),
    counter(
        names::REQUESTS_UNPROTECTED,
        "Requests that a keyed route would protect under another host.",
    ),
    counter(
        names::POSSIBLE_DUPLICATES,
        "Runs of an equal request with the same key under another scope.",
    ),
    counter(names::KEYS_IGNORED, "Requests with a key header that their route does not protect."),
    counter(names::VERIFICATIONS, "Checks of credentials, by verifier and result."),
    histogram(names::REQUEST_DURATION, "Whole requests, by how they ended."),
    histogram(
        names::LEDGER_DURATION,
        "Time that the ledger adds to a request: to take the lock, wait for it, store the answer.",
    ),
    histogram(
        names::UPSTREAM_DURATION,
        "Calls of an upstream, by the class of its status, or none.",
    ),
    counter(names::UPSTREAM_CONNECTIONS, "Connections to an upstream, by what happened to them."),
    gauge(names::KEYS_IN_FLIGHT, Unit::Count, "Keys that this process is executing."),
    gauge(names::WAITERS, Unit::Count, "Requests that wait for a key that another request holds."),
    gauge(names::LEDGER_CREATED, Unit::Seconds, "When the ledger was created."),
    gauge(
        names::LEDGER_STOPPED,
        Unit::Count,
        "1 while the ledger is stopped after a loss of data.",
    ),
    gauge(names::KEYS_STORED, Unit::Count, "Records in the ledger."),
    counter(names::PROBES, "Questions to upstreams about unknown outcomes, by result."),
    gauge(names::STORED_BYTES, Unit::Bytes, "Bytes of the records in the ledger."),
    counter(
        names::ANSWERS_DROPPED,
        "Answers that were not stored, by the setting that they exceeded.",
    ),
    gauge(
        names::KEYS_UNKNOWN,
        Unit::Count,
        "Keys whose outcome is unknown. Above zero, an operator must decide about them.",
    ),
    gauge(
        names::KEYS_AWAITING_RETRY,
        Unit::Count,
        "Keys whose outcome is unknown, and that the client's next retry settles.",
    ),
    counter(
        names::RESENDS,
        "Requests with a receipt that were sent again after a broken connection.",
    ),
    counter(names::STORED_FAILURES, "Responses of 5xx that were stored for all retries."),
    gauge(
        names::SETTING_SUSPENDED,
        Unit::Count,
        "1 while a setting of a route is suspended, because the API has contradicted it.",
    ),
    gauge(names::REPLAY_CACHE_BYTES, Unit::Bytes, "Bytes of stored answers held in memory."),
    gauge(
        names::BUFFERED_BYTES,
        Unit::Bytes,
        "Bytes of request and response bodies held in memory.",
    ),
    counter(names::CONFIG_RELOADS, "Reloads of the configuration."),
    gauge(names::CONNECTIONS, Unit::Count, "Open connections of clients."),
    counter(names::TLS_HANDSHAKES, "TLS handshakes of clients, by how they ended."),
    counter(names::ACCEPT_ERRORS, "Failures to accept a connection."),
    counter(
        names::LOG_LINES_DROPPED,
        "Log lines that were dropped because the reader of the log was too slow.",
    ),
    counter(names::SPANS_DROPPED, "Dropped spans, by reason."),
    counter(names::RECORDS_UNREADABLE, "Reads of records that this gateway cannot read."),
    gauge(
        names::SWEEP_STOPPED,
        Unit::Count,
        "1 while the sweep is paused because the gateway's clock and the servers' differ too much.",
    ),
    counter(names::CERTIFICATE_RELOADS, "Changes of certificate and key files."),
    gauge(
        names::CERTIFICATE_EXPIRY,
        Unit::Seconds,
        "When the first certificate of a TLS file expires, since the Unix epoch.",
    ),
    counter(names::RECORDS_LOOKS, "Looks into the record store."),
    histogram(names::RECORDS_DURATION, "Requests to the record store."),
    gauge(names::RECORDS_WAITING, Unit::Count, "Completed records that are still in ZooKeeper."),
    gauge(
        names::RECORDS_MAX_WAITING,
        Unit::Count,
        "The number of completed records in ZooKeeper above which new keys get 503.",
    ),
    gauge(
        names::RECORDS_OLDEST,
        Unit::Seconds,
        "How long the oldest completed record has been in ZooKeeper.",
    ),
    counter(names::RECORDS_MOVED, "Records that have left ZooKeeper for the record store."),
    counter(
        names::RECORDS_COPIED_AGAIN,
        "Records that were copied again, because the record store may have lost their copy.",
    ),
    counter(names::STORE_BATCHES, "Transactions in the store, by result."),
    histogram(names::STORE_BATCH_DURATION, "Round trips of transactions in the store."),
    counter(names::STORE_BATCH_KEYS, "Keys in the applied transactions."),
    gauge(names::STORE_SESSIONS, Unit::Count, "Sessions of this gateway that can take keys."),
    counter(names::STORE_SESSIONS_OPENED, "Sessions that this gateway has opened."),
    counter(
        names::STORE_LEASES_LAPSED,
        "Leases that ran out, because the store did not reply in time.",
    ),
    gauge(
        names::STORE_ROLL_CALL,
        Unit::Count,
        "1 while the gateways check that a new server has their writes.",
    ),
    gauge(names::STORE_SIZE, Unit::Bytes, "Size of the store."),
    gauge(names::STORE_CAPACITY, Unit::Bytes, "The size at which the store refuses new keys."),
    gauge(
        names::STORE_CLOCK_SPREAD,
        Unit::Seconds,
        "How far the clocks of the gateways and the store are apart.",
    ),
    counter(names::STORE_SWEPT, "Expired keys that this gateway has deleted."),
    counter(
        names::STORE_RESTORED_KEYS,
        "Keys that this gateway has written back after a failover.",
    ),
    gauge(
        names::STORE_RESTORED_SPAN,
        Unit::Seconds,
        "The span of the last lost writes that held keys.",
    ),
    counter(names::STORE_CONFLICTS, "Keys that may have run twice around a failover."),
    counter(names::STORE_SKIPPED, "Gateways that a roll call went on without."),
    gauge(names::STORE_PRIMARIES, Unit::Count, "1 while these servers all take writes."),
    gauge(names::STORE_FILE_SIZE, Unit::Bytes, "Size of the store's file, with its free pages."),
    gauge(
        names::STORE_FILE_QUOTA,
        Unit::Bytes,
        "The size of that file at which etcd refuses all writes.",
    ),
    counter(names::ZK_SESSION_EXPIRED, "Sessions that were lost, by reason."),
    counter(names::ZK_WATCH_NOTIFICATIONS, "Watch notifications received."),
    counter(
        names::ZK_LOCK_RELEASES,
        "Released locks (waiters=no), and locks that a waiting request took over (waiters=yes).",
    ),
    gauge(names::ZK_EPHEMERAL_NODES, Unit::Count, "Live lock nodes of this gateway."),
    gauge(
        names::ZK_EPHEMERAL_NODES_PER_KEY,
        Unit::Count,
        "The largest number of lock nodes under one key within the last 5 minutes.",
    ),
    gauge(names::ZK_QUORUM_SIZE, Unit::Count, "Servers of the ensemble that serve."),
    gauge(names::ZK_ENSEMBLE_SIZE, Unit::Count, "Servers of the ensemble."),
    gauge(
        names::KEY_RULE_CONFLICTS,
        Unit::Count,
        "Conflicts between the routes and the key rules in the ledger.",
    ),
    Description {
        name: names::ZK_OPERATION_LATENCY,
        kind: Kind::Histogram,
        unit: Unit::Milliseconds,
        help: "Round trips to the ensemble.",
    },
    gauge(
        names::ZK_LEASE_REMAINING,
        Unit::Seconds,
        "How long the gateway can still rely on the locks of a session.",
    ),
    gauge(names::ZK_SESSION_STATE, Unit::Count, "1 for the current state of a session."),
    gauge(names::BUILD_INFO, Unit::Count, "Always 1; the label has the version."),
];

/// Registers the help texts with the recorder in effect.
pub fn describe() {
    for &Description { name, kind, unit, help } in ALL {
        match kind {
            Kind::Counter => describe_counter!(name, unit, help),
            Kind::Gauge => describe_gauge!(name, unit, help),
            Kind::Histogram => describe_histogram!(name, unit, help),
        }
    }
}

const fn counter(name: &'static str, help: &'static str) -> Description {
    Description { name, kind: Kind::Counter, unit: Unit::Count, help }
}

const fn gauge(name: &'static str, unit: Unit, help: &'static str) -> Description {
    Description { name, kind: Kind::Gauge, unit, help }
}

const fn histogram(name: &'static str, help: &'static str) -> Description {
    Description { name, kind: Kind::Histogram, unit: Unit::Seconds, help }
}
