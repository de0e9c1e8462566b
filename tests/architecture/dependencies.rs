//! Checks what each crate builds, by the table in `docs/internals/architecture.md`.

use std::{collections::BTreeSet, process::Command};

/// What only the gateway needs.
const OF_GATEWAY: [&str; 9] = [
    "axum",
    "clap",
    "hyper-rustls",
    "jsonwebtoken",
    "metrics-exporter-prometheus",
    "mimalloc",
    "opentelemetry-otlp",
    "opentelemetry_sdk",
    "tracing-subscriber",
];

const CLIENTS: [&str; 5] = ["prost", "redb", "redis", "tokio-postgres", "zookeeper-client"];

/// Each crate in the build of a package, with its version and its features.
fn tree(package: &str, features: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .current_dir(crate::root())
        .args("tree --frozen --edges normal,build --prefix none --no-dedupe".split(' '))
        .args(["--format", "{p} {f}", "--package", package, features])
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

/// Our own crates, database clients, and what only the gateway needs.
fn notable(package: &str, features: &str) -> Vec<String> {
    let tree = tree(package, features);
    let names: BTreeSet<_> = tree.iter().filter_map(|line| line.split(' ').next()).collect();
    let is_notable = |name: &&str| {
        name.starts_with("oncegate") || CLIENTS.contains(name) || OF_GATEWAY.contains(name)
    };
    names
        .into_iter()
        .filter(|name| *name != package)
        .filter(is_notable)
        .map(str::to_owned)
        .collect()
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn each_crate_builds_only_what_is_below_it() {
    for (name, features, allowed) in [
        ("core", "--all-features", ""),
        ("ledger", "--no-default-features", "oncegate-core"),
        ("embedded", "--all-features", "oncegate-core oncegate-ledger redb"),
        ("shared", "--all-features", "oncegate-core oncegate-ledger prost redis tokio-postgres"),
        (
            "zookeeper",
            "--features=record-store",
            "oncegate-core oncegate-ledger tokio-postgres zookeeper-client",
        ),
        ("tower", "--no-default-features", "oncegate-core oncegate-ledger"),
        ("tower", "--features=embedded", "oncegate-core oncegate-embedded oncegate-ledger redb"),
        ("tower", "--features=etcd", "oncegate-core oncegate-ledger oncegate-shared prost"),
        (
            "tower",
            "--features=postgres",
            "oncegate-core oncegate-ledger oncegate-shared tokio-postgres",
        ),
        ("tower", "--features=redis", "oncegate-core oncegate-ledger oncegate-shared redis"),
        (
            "tower",
            "--features=zookeeper",
            "oncegate-core oncegate-ledger oncegate-zookeeper zookeeper-client",
        ),
    ] {
        let found = notable(&format!("oncegate-{name}"), features).join(" ");
        assert_eq!(found, allowed, "{name} {features}");
    }
}

#[test]
fn the_layer_on_postgresql_builds_at_most_170_crates() {
    let tree = tree("oncegate-tower", "--features=postgres");
    let crates: BTreeSet<Vec<_>> = tree.iter().map(|it| it.split(' ').take(2).collect()).collect();
    assert!((100..=170).contains(&crates.len()), "{}", crates.len());
}

#[test]
fn no_crate_changes_how_a_program_reads_json() {
    for line in tree("oncegate", "--no-default-features") {
        let is_changed = line.contains("arbitrary_precision") || line.contains("preserve_order");
        assert!(!(line.starts_with("serde_json ") && is_changed), "{line}");
    }
}
