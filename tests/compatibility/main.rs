//! Checks this build against recordings of the releases. `README.md` says how they are made.
#![expect(clippy::unwrap_used, reason = "a test may panic")]

#[rustfmt::skip]
#[path = "releases/8764fb8/items.rs"]
mod items;
#[path = "releases/8764fb8/names.rs"]
mod names;
#[path = "releases/8764fb8/program.rs"]
mod program;

use std::{
    path::{Path, PathBuf},
    process::Command,
};

const BINARY: &str = env!("CARGO_BIN_EXE_oncegate");
const HERE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/compatibility");

fn entries(folder: &Path) -> Vec<PathBuf> {
    folder.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect()
}

/// The folders of all releases that contain this file.
fn folders_with(file: &str) -> Vec<PathBuf> {
    let releases = entries(&Path::new(HERE).join("releases"));
    let folders = releases.iter().flat_map(|release| entries(release));
    let folders: Vec<_> = folders.filter(|folder| folder.join(file).exists()).collect();
    assert!(!folders.is_empty(), "no release has {file}");
    folders
}

/// Whether the command succeeded, and all that it printed.
fn run(command: &mut Command) -> (bool, String) {
    let output = command.output().unwrap();
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

fn check_with(script: &str, file: &str) {
    for folder in folders_with(file) {
        // Needs Debian's Python, because kazoo is a package of Debian.
        let mut python = Command::new("/usr/bin/python3");
        python.current_dir(HERE).args(["-B", script, "check", BINARY]).arg(&folder);
        let (has_passed, printed) = run(&mut python);
        assert!(has_passed, "{}:\n{printed}", folder.display());
    }
}

#[test]
fn ledger_files_of_releases_open_whole_and_no_key_runs_again() {
    check_with("ledgers.py", "ledger.redb.gz");
}

#[test]
fn zookeeper_nodes_and_postgresql_rows_of_releases_open_whole_and_no_key_runs_again() {
    check_with("ledgers.py", "nodes.json.gz");
}

#[test]
fn flags_settings_admin_routes_metrics_and_log_fields_of_releases_are_still_there() {
    check_with("interface.py", "interface.txt");
}

#[test]
fn configurations_of_releases_are_valid_unless_they_let_a_key_run_twice() {
    const UNSAFE: [&str; 2] = ["fa8de1b/config/payments.yaml", "fa8de1b/config/zookeeper.yaml"];
    for file in folders_with("demo.yaml").iter().flat_map(|folder| entries(folder)) {
        let (is_valid, printed) = run(Command::new(BINARY).args(["check", "--config"]).arg(&file));
        if UNSAFE.iter().any(|name| file.ends_with(name)) {
            assert!(!is_valid && printed.contains("one key can run twice"), "{printed}");
        } else {
            assert!(is_valid, "{printed}");
        }
    }
}
