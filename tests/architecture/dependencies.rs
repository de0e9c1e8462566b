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

/// Each crate that `cargo tree` lists with these options, with its version and its features.
fn cargo_tree(options: &[&str]) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .current_dir(crate::root())
        .args(["tree", "--frozen", "--color=never", "--prefix=none", "--format={p} {f}"])
        .args(options)
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).unwrap();
    // A star marks a crate that is listed again.
    text.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

/// Each crate in the build of a package.
fn tree(package: &str, features: &str) -> BTreeSet<String> {
    cargo_tree(&["--edges=normal,build", "--package", package, features])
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
        ("databases", "--all-features", "oncegate-core oncegate-ledger prost redis tokio-postgres"),
        (
            "zookeeper",
            "--features=record-store",
            "oncegate-core oncegate-ledger tokio-postgres zookeeper-client",
        ),
        ("tower", "--no-default-features", "oncegate-core oncegate-ledger"),
        ("tower", "--features=embedded", "oncegate-core oncegate-embedded oncegate-ledger redb"),
        ("tower", "--features=etcd", "oncegate-core oncegate-databases oncegate-ledger prost"),
        (
            "tower",
            "--features=postgres",
            "oncegate-core oncegate-databases oncegate-ledger tokio-postgres",
        ),
        ("tower", "--features=redis", "oncegate-core oncegate-databases oncegate-ledger redis"),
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

/// The crates that have a feature for tests turned on.
fn with_test_doubles(tree: &BTreeSet<String>) -> Vec<String> {
    let is_for_tests = |word: &str| matches!(word, "testing" | "test-util");
    tree.iter().filter(|line| line.split([' ', ',']).any(is_for_tests)).cloned().collect()
}

#[test]
fn no_release_contains_a_test_double() {
    // `cargo build` selects all default members, and `cargo install` only the program.
    let built = cargo_tree(&["--edges=normal,build"]);
    let installed = cargo_tree(&["--edges=normal,build", "--package=oncegate"]);
    for release in [built, installed] {
        crate::fail_with(&with_test_doubles(&release), "only tests may turn these features on");
    }
}

#[test]
fn the_tests_reuse_the_build_of_the_demo() {
    let demo = cargo_tree(&["--edges=normal,build", "--features=oncegate-simulation/demo"]);
    assert!(!with_test_doubles(&demo).is_empty(), "the features were not read: {demo:?}");

    let tests = cargo_tree(&["--edges=normal,build,dev"]);
    let built_again: Vec<String> = demo
        .difference(&tests)
        .filter(|line| !line.starts_with("oncegate-simulation "))
        .cloned()
        .collect();
    crate::fail_with(
        &built_again,
        "the tests have other features: update `demo` in tests/simulation/Cargo.toml",
    );
}
