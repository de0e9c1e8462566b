//! The metric names that are new in the release. It has no new error code.
//!
//! The library has no public item for them. So this test reads the reference page, which a test of the
//! library compares with the code.

#[test]
fn metrics_keep_their_names() {
    let page = include_str!("../../../../docs/reference/metrics.md");
    for name in
        ["oncegate_awaiting_retry_oldest_seconds", "oncegate_route_mode", "zk_lease_lapses_total"]
    {
        assert!(page.contains(&format!("\n| `{name}` |")), "{name}");
    }
}
