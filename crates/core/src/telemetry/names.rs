//! The name of every metric. No other file contains one, and a test compares `docs/metrics.md`.

/// Requests, by route and outcome.
pub const REQUESTS: &str = "oncegate_requests_total";
/// Requests that a keyed route would protect under another host.
pub const REQUESTS_UNPROTECTED: &str = "oncegate_requests_unprotected_total";
/// POST and PATCH requests with a key header that their route does not protect.
pub const KEYS_IGNORED: &str = "oncegate_keys_ignored_total";
/// Whole requests, from the end of the request's head to the end of the answer's body.
pub const REQUEST_DURATION: &str = "oncegate_request_duration_seconds";
/// The time that the ledger adds to a request.
pub const LEDGER_DURATION: &str = "oncegate_ledger_duration_seconds";
/// When the ledger was created.
pub(crate) const LEDGER_CREATED: &str = "oncegate_ledger_created_timestamp_seconds";
/// Whether the ledger is stopped, because it has lost data.
pub(crate) const LEDGER_STOPPED: &str = "oncegate_ledger_stopped";
/// Calls of an upstream.
pub const UPSTREAM_DURATION: &str = "oncegate_upstream_duration_seconds";
/// Events of connections to upstreams.
pub const UPSTREAM_CONNECTIONS: &str = "oncegate_upstream_connections_total";
/// Whether an address of an upstream is healthy: 0 or 1.
pub const UPSTREAM_HEALTHY: &str = "oncegate_upstream_healthy";
/// Keys that this process is executing.
pub const KEYS_IN_FLIGHT: &str = "oncegate_keys_in_flight";
/// Requests that wait for a key that another request holds.
pub const WAITERS: &str = "oncegate_waiters";
/// Records in the ledger, by state.
pub const KEYS_STORED: &str = "oncegate_keys_stored";
/// Bytes of the records in the ledger.
pub const STORED_BYTES: &str = "oncegate_stored_bytes";
/// Answers that were not stored, by the setting that they exceeded.
pub const ANSWERS_DROPPED: &str = "oncegate_answers_dropped_total";
/// Runs of an equal request with the same key under another scope.
pub(crate) const POSSIBLE_DUPLICATES: &str = "oncegate_possible_duplicates_total";
/// Keys whose outcome is unknown.
pub const KEYS_UNKNOWN: &str = "oncegate_keys_unknown";
/// Keys whose outcome is unknown, and whose retry would be sent with its receipt.
pub(crate) const KEYS_AWAITING_RETRY: &str = "oncegate_keys_awaiting_retry";
/// Requests with a receipt that were sent again, because their connection broke.
pub(crate) const RESENDS: &str = "oncegate_resends_total";
/// Responses of 5xx that were stored for all retries.
pub(crate) const STORED_FAILURES: &str = "oncegate_stored_failures_total";
/// 1 while a setting is suspended, because the API has contradicted it.
pub(crate) const SETTING_SUSPENDED: &str = "oncegate_setting_suspended";
/// Questions to upstreams about unknown outcomes, by result.
pub const PROBES: &str = "oncegate_probes_total";
/// Checks of credentials, by verifier and result.
pub(crate) const VERIFICATIONS: &str = "oncegate_verifications_total";
/// Bytes of the stored answers held in memory.
pub const REPLAY_CACHE_BYTES: &str = "oncegate_replay_cache_bytes";
/// Bytes of the bodies held in memory.
pub const BUFFERED_BYTES: &str = "oncegate_buffered_bytes";
/// Reloads of the configuration, by result.
pub const CONFIG_RELOADS: &str = "oncegate_config_reloads_total";
/// Open connections of clients.
pub const CONNECTIONS: &str = "oncegate_connections";
/// TLS handshakes of clients, by result.
pub const TLS_HANDSHAKES: &str = "oncegate_tls_handshakes_total";
/// Failures to accept a connection.
pub const ACCEPT_ERRORS: &str = "oncegate_accept_errors_total";
/// Log lines that were dropped rather than block a request.
pub const LOG_LINES_DROPPED: &str = "oncegate_log_lines_dropped_total";
/// Spans that were dropped, by reason, rather than block a request.
pub const SPANS_DROPPED: &str = "oncegate_spans_dropped_total";
/// Records that this version cannot read; their keys are refused.
pub const RECORDS_UNREADABLE: &str = "oncegate_records_unreadable_total";
/// 1 while the sweep is paused because the gateway's clock and the servers' differ too much.
pub const SWEEP_STOPPED: &str = "oncegate_sweep_stopped";
/// Changes of certificates and keys, by result.
pub const CERTIFICATE_RELOADS: &str = "oncegate_certificate_reloads_total";
/// When the first certificate of a TLS file expires, since the Unix epoch.
pub const CERTIFICATE_EXPIRY: &str = "oncegate_certificate_expiry_timestamp_seconds";

/// Looks into the record store, by result.
pub const RECORDS_LOOKS: &str = "oncegate_records_looks_total";
/// Requests to the record store, by operation.
pub const RECORDS_DURATION: &str = "oncegate_records_duration_seconds";
/// Completed records that are still in ZooKeeper.
pub const RECORDS_WAITING: &str = "oncegate_records_waiting";
/// The number of them above which no new key begins.
pub const RECORDS_MAX_WAITING: &str = "oncegate_records_max_waiting";
/// How long the oldest of them has been there.
pub const RECORDS_OLDEST: &str = "oncegate_records_oldest_seconds";
/// Records that have left ZooKeeper.
pub const RECORDS_MOVED: &str = "oncegate_records_moved_total";
/// Records that were copied again.
pub const RECORDS_COPIED_AGAIN: &str = "oncegate_records_copied_again_total";

/// Transactions in the store, by result.
pub(crate) const STORE_BATCHES: &str = "oncegate_store_batches_total";
/// Round trips of transactions in the store.
pub(crate) const STORE_BATCH_DURATION: &str = "oncegate_store_batch_duration_seconds";
/// Keys in the applied transactions.
pub(crate) const STORE_BATCH_KEYS: &str = "oncegate_store_batch_keys_total";
/// Sessions of this gateway that can take keys.
pub(crate) const STORE_SESSIONS: &str = "oncegate_store_sessions";
/// Sessions that this gateway has opened.
pub(crate) const STORE_SESSIONS_OPENED: &str = "oncegate_store_sessions_opened_total";
/// Leases that ran out, because the store did not reply in time.
pub(crate) const STORE_LEASES_LAPSED: &str = "oncegate_store_leases_lapsed_total";
/// 1 while the gateways check that a new server has their writes.
pub(crate) const STORE_ROLL_CALL: &str = "oncegate_store_roll_call";
/// Size of the store.
pub(crate) const STORE_SIZE: &str = "oncegate_store_size_bytes";
/// The size at which the store refuses new keys.
pub(crate) const STORE_CAPACITY: &str = "oncegate_store_capacity_bytes";
/// How far the clocks of the gateways and the store are apart.
pub(crate) const STORE_CLOCK_SPREAD: &str = "oncegate_store_clock_spread_seconds";
/// Expired keys that this gateway has deleted.
pub(crate) const STORE_SWEPT: &str = "oncegate_store_swept_total";
/// Keys that this gateway has written back after a failover.
pub(crate) const STORE_RESTORED_KEYS: &str = "oncegate_store_restored_keys_total";
/// The span of the last lost writes that held keys.
pub(crate) const STORE_RESTORED_SPAN: &str = "oncegate_store_restored_span_seconds";
/// Keys that may have run twice around a failover.
pub(crate) const STORE_CONFLICTS: &str = "oncegate_store_conflicts_total";
/// Gateways that a roll call went on without.
pub(crate) const STORE_SKIPPED: &str = "oncegate_store_gateways_skipped_total";
/// 1 while these servers all take writes.
pub(crate) const STORE_PRIMARIES: &str = "oncegate_store_several_primaries";
/// Size of the store's file, with its free pages.
pub(crate) const STORE_FILE_SIZE: &str = "oncegate_store_file_size_bytes";
/// The size of that file at which etcd refuses all writes.
pub(crate) const STORE_FILE_QUOTA: &str = "oncegate_store_file_quota_bytes";

/// Sessions that were lost, by reason.
pub const ZK_SESSION_EXPIRED: &str = "zk_session_expired_total";
/// Watch notifications received.
pub const ZK_WATCH_NOTIFICATIONS: &str = "zk_watch_notifications_total";
/// Released locks, with or without waiters.
pub const ZK_LOCK_RELEASES: &str = "zk_lock_releases_total";
/// Live lock nodes of this gateway.
pub const ZK_EPHEMERAL_NODES: &str = "zk_ephemeral_nodes_total";
/// The largest number of lock nodes under one key.
pub const ZK_EPHEMERAL_NODES_PER_KEY: &str = "zk_ephemeral_nodes_per_key_max";
/// Servers of the ensemble that serve.
pub const ZK_QUORUM_SIZE: &str = "zk_quorum_size";
/// Servers of the ensemble.
pub const ZK_ENSEMBLE_SIZE: &str = "zk_ensemble_size";
/// Conflicts between the routes and the key rules in the ledger.
pub(crate) const KEY_RULE_CONFLICTS: &str = "oncegate_key_rule_conflicts";
/// Round trips to the ensemble, by operation.
pub const ZK_OPERATION_LATENCY: &str = "zk_operation_latency_ms";
/// How long the gateway can still rely on each session's locks.
pub const ZK_LEASE_REMAINING: &str = "zk_lease_remaining_seconds";
/// The state of each session: 0 or 1.
pub const ZK_SESSION_STATE: &str = "zk_session_state";

/// Always 1; the label has the version.
pub const BUILD_INFO: &str = "oncegate_build_info";

/// The names that every Prometheus client library uses for the process itself.
pub const PROCESS_CPU: &str = "process_cpu_seconds_total";
pub const PROCESS_START_TIME: &str = "process_start_time_seconds";
pub const PROCESS_RESIDENT_MEMORY: &str = "process_resident_memory_bytes";
pub const PROCESS_VIRTUAL_MEMORY: &str = "process_virtual_memory_bytes";
pub const PROCESS_OPEN_FDS: &str = "process_open_fds";
pub const PROCESS_MAX_FDS: &str = "process_max_fds";
pub const PROCESS_THREADS: &str = "process_threads";
