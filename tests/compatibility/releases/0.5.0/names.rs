//! The names of metrics and warnings that are new in the release. It has no new error code.

use std::{fs, process::Command};

const WARNINGS: &str = "keyless-csrf, path-id, recipe-outdated";

/// The library has no public item for them. So this test reads the reference page, which a test of the
/// library compares with the code.
#[test]
fn metrics_keep_their_names() {
    let page = include_str!("../../../../docs/reference/metrics.md");
    for name in ["oncegate_blocked_total", "oncegate_route_has_orders"] {
        assert!(page.contains(&format!("\n| `{name}` |")), "{name}");
    }
}

#[test]
fn a_file_can_still_allow_each_warning() {
    let folder = tempfile::tempdir().unwrap();
    let (file, rest) =
        (folder.path().join("oncegate.yaml"), include_str!("../0.4.0/config/demo.yaml"));
    let rest: Vec<_> = rest.lines().filter(|line| !line.starts_with("allow:")).collect();
    // The made-up name shows that `check` would report a lost one.
    fs::write(&file, format!("allow: [made-up, {WARNINGS}]\n{}\n", rest.join("\n"))).unwrap();
    let (is_valid, printed) =
        crate::run(Command::new(crate::BINARY).args(["check", "--config"]).arg(file));
    let strange: Vec<_> = printed.lines().filter(|it| it.contains("is not the name")).collect();
    assert!(is_valid && matches!(strange[..], [it] if it.contains("`made-up`")), "{printed}");
}
