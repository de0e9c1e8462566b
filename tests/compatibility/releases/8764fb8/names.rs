//! The values of the metric names and error codes of the release.

use oncegate::{domain::Code, telemetry::names};

#[test]
fn metrics_keep_their_names() {
    assert_eq!(names::REQUESTS, "oncegate_requests_total");
    assert_eq!(names::REQUESTS_UNPROTECTED, "oncegate_requests_unprotected_total");
    assert_eq!(names::REQUEST_DURATION, "oncegate_request_duration_seconds");
    assert_eq!(names::LEDGER_DURATION, "oncegate_ledger_duration_seconds");
    assert_eq!(names::UPSTREAM_DURATION, "oncegate_upstream_duration_seconds");
    assert_eq!(names::UPSTREAM_CONNECTIONS, "oncegate_upstream_connections_total");
    assert_eq!(names::UPSTREAM_HEALTHY, "oncegate_upstream_healthy");
    assert_eq!(names::KEYS_IN_FLIGHT, "oncegate_keys_in_flight");
    assert_eq!(names::WAITERS, "oncegate_waiters");
    assert_eq!(names::KEYS_STORED, "oncegate_keys_stored");
    assert_eq!(names::STORED_BYTES, "oncegate_stored_bytes");
    assert_eq!(names::ANSWERS_DROPPED, "oncegate_answers_dropped_total");
    assert_eq!(names::KEYS_UNKNOWN, "oncegate_keys_unknown");
    assert_eq!(names::PROBES, "oncegate_probes_total");
    assert_eq!(names::REPLAY_CACHE_BYTES, "oncegate_replay_cache_bytes");
    assert_eq!(names::BUFFERED_BYTES, "oncegate_buffered_bytes");
    assert_eq!(names::CONFIG_RELOADS, "oncegate_config_reloads_total");
    assert_eq!(names::CONNECTIONS, "oncegate_connections");
    assert_eq!(names::TLS_HANDSHAKES, "oncegate_tls_handshakes_total");
    assert_eq!(names::ACCEPT_ERRORS, "oncegate_accept_errors_total");
    assert_eq!(names::LOG_LINES_DROPPED, "oncegate_log_lines_dropped_total");
    assert_eq!(names::SPANS_DROPPED, "oncegate_spans_dropped_total");
    assert_eq!(names::RECORDS_UNREADABLE, "oncegate_records_unreadable_total");
    assert_eq!(names::SWEEP_STOPPED, "oncegate_sweep_stopped");
    assert_eq!(names::CERTIFICATE_RELOADS, "oncegate_certificate_reloads_total");
    assert_eq!(names::CERTIFICATE_EXPIRY, "oncegate_certificate_expiry_timestamp_seconds");
    assert_eq!(names::RECORDS_LOOKS, "oncegate_records_looks_total");
    assert_eq!(names::RECORDS_DURATION, "oncegate_records_duration_seconds");
    assert_eq!(names::RECORDS_WAITING, "oncegate_records_waiting");
    assert_eq!(names::RECORDS_MAX_WAITING, "oncegate_records_max_waiting");
    assert_eq!(names::RECORDS_OLDEST, "oncegate_records_oldest_seconds");
    assert_eq!(names::RECORDS_MOVED, "oncegate_records_moved_total");
    assert_eq!(names::RECORDS_COPIED_AGAIN, "oncegate_records_copied_again_total");
    assert_eq!(names::ZK_SESSION_EXPIRED, "zk_session_expired_total");
    assert_eq!(names::ZK_WATCH_NOTIFICATIONS, "zk_watch_notifications_total");
    assert_eq!(names::ZK_LOCK_RELEASES, "zk_lock_releases_total");
    assert_eq!(names::ZK_EPHEMERAL_NODES, "zk_ephemeral_nodes_total");
    assert_eq!(names::ZK_EPHEMERAL_NODES_PER_KEY, "zk_ephemeral_nodes_per_key_max");
    assert_eq!(names::ZK_QUORUM_SIZE, "zk_quorum_size");
    assert_eq!(names::ZK_ENSEMBLE_SIZE, "zk_ensemble_size");
    assert_eq!(names::ZK_OPERATION_LATENCY, "zk_operation_latency_ms");
    assert_eq!(names::ZK_LEASE_REMAINING, "zk_lease_remaining_seconds");
    assert_eq!(names::ZK_SESSION_STATE, "zk_session_state");
    assert_eq!(names::BUILD_INFO, "oncegate_build_info");
    assert_eq!(names::PROCESS_CPU, "process_cpu_seconds_total");
    assert_eq!(names::PROCESS_START_TIME, "process_start_time_seconds");
    assert_eq!(names::PROCESS_RESIDENT_MEMORY, "process_resident_memory_bytes");
    assert_eq!(names::PROCESS_VIRTUAL_MEMORY, "process_virtual_memory_bytes");
    assert_eq!(names::PROCESS_OPEN_FDS, "process_open_fds");
    assert_eq!(names::PROCESS_MAX_FDS, "process_max_fds");
    assert_eq!(names::PROCESS_THREADS, "process_threads");
}

#[test]
fn errors_keep_their_codes_and_statuses() {
    for (code, status, name) in [
        (Code::KeyMissing, 400, "key-missing"),
        (Code::KeyInvalid, 400, "key-invalid"),
        (Code::ScopeMissing, 400, "scope-missing"),
        (Code::BadRequest, 400, "bad-request"),
        (Code::RequestTimeout, 408, "request-timeout"),
        (Code::RequestTooLarge, 413, "request-too-large"),
        (Code::HeadersTooLarge, 431, "headers-too-large"),
        (Code::NoRoute, 404, "no-route"),
        (Code::KeyReused, 422, "key-reused"),
        (Code::InProgress, 409, "in-progress"),
        (Code::OutcomeUnknown, 409, "outcome-unknown"),
        (Code::NotReplayable, 409, "not-replayable"),
        (Code::LedgerUnavailable, 503, "ledger-unavailable"),
        (Code::RecordUnreadable, 503, "record-unreadable"),
        (Code::SessionLost, 503, "session-lost"),
        (Code::AnswerNotStored, 503, "answer-not-stored"),
        (Code::Overloaded, 503, "overloaded"),
        (Code::UpstreamUnreachable, 502, "upstream-unreachable"),
        (Code::UpstreamInterrupted, 502, "upstream-interrupted"),
        (Code::UpstreamTimeout, 504, "upstream-timeout"),
    ] {
        assert_eq!((code.status().as_u16(), code.as_str()), (status, name));
    }
}
