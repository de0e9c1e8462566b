//! Public modules whose code is in other crates. Only the items that they name are promised.

pub mod idempotency;

/// Decides for each keyed request whether it runs, waits, gets a stored answer or is refused.
pub mod arbiter {
    pub use oncegate_tower::arbiter::{
        Arbiter, Attempt, Call, Disposition, Execution, Full, Inquired, Inquiry, Limits, NotSent,
        Policy, Quota, Refusal, Replays, Responses, Share, StoredLimits, Unanswered, Verdict,
    };
}

/// The terms that the whole crate uses: key, scope, fingerprint, intent, record, clock.
pub mod domain {
    pub use oncegate_core::domain::{
        AttemptId, BodyMode, BodyPlace, BootInstant, Caller, Cause, CertificateName,
        CertificateNames, ClientCertificate, ClientRequest, Clock, Code, Connection, FencingToken,
        Fingerprint, IdempotencyKey, Intent, KeyError, KeyFormat, KeyId, KeyRules, MemberError,
        NotKeyId, Origin, Outline, Part, Peer, ProbeResult, Probed, Recipe, Record, RequestPermit,
        Retention, Scope, ScopeMissing, ScopeRule, ScopeSource, Secret, StatusRange, StoredBody,
        StoredKey, StoredResponse, Subject, Timestamp, TracePoint, UpgradeGuard, UpgradeWatch,
        is_json_pointer, jitter, text_member,
    };
}

/// Reads the certificates and keys of the configuration, and reloads them while the gateway runs.
pub mod tls {
    pub use oncegate_core::tls::{
        Acceptance, Advice, ClientCertificates, Contents, EXPIRES_SOON, Files, HTTP2,
        IdentityFiles, Mistake, Reloaded, ServerRules, Side, Trouble, Version, client_config,
        earliest_expiry, explain, rustls_error, server_config,
    };
}

/// Decides who executes a request, and stores the answers: locks and records in one place.
pub mod ledger {
    pub use oncegate_ledger::{
        Answer, Begin, Begun, BoxFuture, Counts, CurrentRules, Day, DecideError, Effect, End,
        EndError, Ended, Entry, Finding, Gate, Held, Hold, KeyRules, KeyState, Lapsed, Lease,
        Ledger, LedgerError, LedgerStatus, ListError, LockPlace, Observer, Operator, Page, Query,
        RouteCounts, Server, SessionView, Severity, Takeover, Watch, WatchedRequest,
    };

    /// The ledger of one process on one machine: locks in memory, intents and records in one file.
    pub mod embedded {
        pub use oncegate_embedded::{
            Awaited, Durability, Embedded, OpenError, Settings, Stats, Sweep, examine, rebind,
        };
    }

    /// Stores completed records outside of ZooKeeper, which then needs memory for the recent ones only.
    pub mod records {
        pub use oncegate_zookeeper::record_store::{
            Binding, Copied, INTERVAL, Pace, Postgres, PostgresSettings, Question, Range,
            RecordStore, SCHEMA_VERSION, Settings, StoreError, schema,
        };
    }

    /// The ledger of any number of gateways: locks and records in a ZooKeeper ensemble.
    pub mod zookeeper {
        pub use oncegate_zookeeper::{
            Auth, Ensemble, OpenError, RebindError, RecordsError, Settings, Sweep, TlsRefusal,
            ZooKeeper, accept_loss, can_be_certified, examine, identity, lease, leave_store,
            rebind, znode_of,
        };
    }
}

/// Which headers pass through the gateway, which it removes, and which it adds.
pub mod headers {
    pub use oncegate_tower::message::headers::{
        IDEMPOTENCY_ATTEMPT, IDEMPOTENCY_ERROR_SOURCE, IDEMPOTENCY_EXPIRES,
        IDEMPOTENCY_FENCING_TOKEN, REQUEST_ID, TrustedProxies, Upgrade, add_attempt,
        add_client_cert, add_forwarded, add_via, connection_names, has_any, host_from_target,
        request_id, set_should_retry, storable, strip_forged, strip_request, strip_response,
    };
}

/// The errors that the gateway itself answers.
pub mod problem {
    pub use oncegate_tower::message::problem::{KnownOutcome, Problem};
}

/// Metrics of the ZooKeeper ensemble. They exist only with a ledger that uses one.
pub mod ensemble {
    pub use oncegate_core::telemetry::ensemble::{
        LiveLock, Operation, OperationMetrics, SessionLoss, SessionMetrics, SessionState, ensemble,
        lock_inherited, lock_released, locks_of_a_key, register, session_lost, watch_notified,
    };
}

/// The names of metrics.
pub mod names {
    pub use oncegate_core::telemetry::names::{
        ACCEPT_ERRORS, ANSWERS_DROPPED, BUFFERED_BYTES, BUILD_INFO, CERTIFICATE_EXPIRY,
        CERTIFICATE_RELOADS, CONFIG_RELOADS, CONNECTIONS, KEYS_IN_FLIGHT, KEYS_STORED,
        KEYS_UNKNOWN, LEDGER_DURATION, LOG_LINES_DROPPED, PROBES, PROCESS_CPU, PROCESS_MAX_FDS,
        PROCESS_OPEN_FDS, PROCESS_RESIDENT_MEMORY, PROCESS_START_TIME, PROCESS_THREADS,
        PROCESS_VIRTUAL_MEMORY, RECORDS_COPIED_AGAIN, RECORDS_DURATION, RECORDS_LOOKS,
        RECORDS_MAX_WAITING, RECORDS_MOVED, RECORDS_OLDEST, RECORDS_UNREADABLE, RECORDS_WAITING,
        REPLAY_CACHE_BYTES, REQUEST_DURATION, REQUESTS, REQUESTS_UNPROTECTED, SPANS_DROPPED,
        STORED_BYTES, SWEEP_STOPPED, TLS_HANDSHAKES, UPSTREAM_CONNECTIONS, UPSTREAM_DURATION,
        UPSTREAM_HEALTHY, WAITERS, ZK_ENSEMBLE_SIZE, ZK_EPHEMERAL_NODES,
        ZK_EPHEMERAL_NODES_PER_KEY, ZK_LEASE_REMAINING, ZK_LOCK_RELEASES, ZK_OPERATION_LATENCY,
        ZK_QUORUM_SIZE, ZK_SESSION_EXPIRED, ZK_SESSION_STATE, ZK_WATCH_NOTIFICATIONS,
    };
}

/// Metrics of the record store. They exist only with `ledger.records`.
pub mod records {
    pub use oncegate_core::telemetry::records::{
        Look, Operation, copied_again, looked, moved, register, took, waiting,
    };
}
