//! The metric names that are new in the release. It has no new error code.
//!
//! The library has no public item for them. So this test reads the reference page, which a test of the
//! library compares with the code.

#[test]
fn metrics_keep_their_names() {
    let page = include_str!("../../../../docs/reference/metrics.md");
    for name in [
        "oncegate_keys_awaiting_retry",
        "oncegate_resends_total",
        "oncegate_setting_suspended",
        "oncegate_store_conflicts_total",
        "oncegate_store_file_quota_bytes",
        "oncegate_store_file_size_bytes",
        "oncegate_store_gateways_skipped_total",
        "oncegate_store_restored_keys_total",
        "oncegate_store_restored_span_seconds",
        "oncegate_store_several_primaries",
        "oncegate_stored_failures_total",
    ] {
        assert!(page.contains(&format!("\n| `{name}` |")), "{name}");
    }
}
