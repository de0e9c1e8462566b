//! The names of metrics that are new in the release. It has no new error code or warning.

/// The library has no public item for them. So this test reads the reference page, which a test of the
/// library compares with the code.
#[test]
fn metrics_keep_their_names_kinds_and_labels() {
    let page = include_str!("../../../../docs/reference/metrics.md");
    for row in [
        "`oncegate_attempts_total` | counter | `route`, `result`",
        "`oncegate_ledger_server_left` | gauge | `server`",
        "`oncegate_reload_refused` | gauge |",
    ] {
        assert!(page.contains(&format!("\n| {row}")), "{row}");
    }
}
