//! The metric names and error codes that are new in the release. The library has no public item for them.
//!
//! So these tests read the reference pages, which tests of the library compare with the code.

#[test]
fn metrics_keep_their_names() {
    let page = include_str!("../../../../docs/reference/metrics.md");
    for name in [
        "oncegate_keys_ignored_total",
        "oncegate_ledger_created_timestamp_seconds",
        "oncegate_ledger_stopped",
        "oncegate_possible_duplicates_total",
        "oncegate_verifications_total",
        "oncegate_store_batches_total",
        "oncegate_store_batch_duration_seconds",
        "oncegate_store_batch_keys_total",
        "oncegate_store_sessions",
        "oncegate_store_sessions_opened_total",
        "oncegate_store_leases_lapsed_total",
        "oncegate_store_roll_call",
        "oncegate_store_size_bytes",
        "oncegate_store_capacity_bytes",
        "oncegate_store_clock_spread_seconds",
        "oncegate_store_swept_total",
        "oncegate_key_rule_conflicts",
    ] {
        assert!(page.contains(&format!("\n| `{name}` |")), "{name}");
    }
}

#[test]
fn errors_keep_their_codes_and_statuses() {
    let page = include_str!("../../../../docs/reference/errors.md");
    for (status, name) in [
        (401, "credentials-invalid"),
        (403, "caller-forbidden"),
        (400, "signature-invalid"),
        (503, "verifier-unavailable"),
    ] {
        assert!(page.contains(&format!("| {status} | `{name}` |")), "{name}");
    }
}
