//! Checks this build against recordings of the releases. `README.md` says how they are made.

mod layer_settings;

#[path = "releases/e9ff9d30"]
mod e9ff9d30 {
    mod program;
}

#[path = "releases/0.2.0"]
mod v0_2_0 {
    mod program;
}

#[path = "releases/0.3.0"]
mod v0_3_0 {
    mod program;
}

#[path = "releases/0.4.0"]
mod v0_4_0 {
    mod program;
}

use std::{
    path::{Path, PathBuf},
    process::Command,
    sync::Mutex,
    thread,
};

const BINARY: &str = env!("CARGO_BIN_EXE_oncegate");
const HERE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/compatibility");

/// How many folders a test checks at once. A check mostly waits for sessions and roll calls.
const WORKERS: usize = 3;

/// What these releases stored in servers has tests of its own, which are in `tests/long.txt`.
const FIRST_RELEASES: [&str; 5] = ["fa8de1b", "8764fb8", "e9ff9d30", "0.2.0", "0.3.0"];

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

#[derive(Clone, Copy)]
enum Releases {
    First,
    Later,
}

fn check_ledgers_in_servers(releases: Releases, file: &str) {
    let (first, later) = folders_with(file).into_iter().partition(|folder| {
        FIRST_RELEASES.iter().any(|name| folder.parent().unwrap().ends_with(name))
    });
    let folders = match releases {
        Releases::First => first,
        Releases::Later => later,
    };
    check_each("ledgers.py", "check", folders);
}

fn check_with(script: &str, action: &str, file: &str) {
    check_each(script, action, folders_with(file));
}

fn check_each(script: &str, action: &str, folders: Vec<PathBuf>) {
    assert!(!folders.is_empty());
    let folders = Mutex::new(folders);
    let next = || folders.lock().unwrap().pop();
    let work = || {
        while let Some(folder) = next() {
            // Needs Debian's Python, because kazoo is a package of Debian.
            let mut python = Command::new("/usr/bin/python3");
            python.current_dir(HERE).args(["-B", script, action, BINARY]).arg(&folder);
            let (has_passed, printed) = run(&mut python);
            assert!(has_passed, "{}:\n{printed}", folder.display());
        }
    };
    thread::scope(|scope| {
        for _ in 0..WORKERS {
            scope.spawn(work);
        }
    });
}

#[test]
fn ledger_files_of_releases_open_whole_and_no_key_runs_again() {
    check_with("ledgers.py", "check", "ledger.redb.gz");
}

#[test]
fn zookeeper_nodes_and_postgresql_rows_of_releases_open_whole_and_no_key_runs_again() {
    check_ledgers_in_servers(Releases::Later, "nodes.json.gz");
}

#[test]
fn zookeeper_nodes_of_the_first_releases_open_whole_and_no_key_runs_again() {
    check_ledgers_in_servers(Releases::First, "nodes.json.gz");
}

#[test]
fn ledgers_of_releases_in_postgresql_redis_and_etcd_open_whole_and_no_key_runs_again() {
    check_ledgers_in_servers(Releases::Later, "rows.gz");
}

#[test]
fn ledgers_of_the_first_releases_in_postgresql_redis_and_etcd_open_whole_and_no_key_runs_again() {
    check_ledgers_in_servers(Releases::First, "rows.gz");
}

#[test]
fn counts_keyless_responses_and_key_rules_of_releases_are_read_back() {
    check_with("short_lived.py", "check", "short-lived");
}

#[test]
fn keyless_requests_of_releases_are_still_told_apart_by_their_other_headers() {
    check_with("other_headers.py", "check", "other-headers");
}

#[test]
fn successes_and_failures_that_releases_counted_are_read_back() {
    check_with("successes.py", "check", "successes");
}

#[test]
fn findings_resend_marks_and_scopes_with_alternatives_of_releases_are_read_back() {
    check_with("findings.py", "check", "findings");
}

#[test]
fn a_response_that_a_release_stored_as_provisional_is_replayed() {
    check_with("provisional.py", "check", "provisional");
}

#[test]
fn exports_of_releases_are_imported_whole_and_no_key_runs_again() {
    check_with("ledgers.py", "check-export", "export.gz");
}

#[test]
fn a_move_that_a_release_began_keeps_both_ledgers_closed_and_can_be_finished() {
    check_with("ledgers.py", "check-move", "sealed");
}

#[test]
fn ledgers_that_a_release_stopped_stay_closed_and_keep_what_it_wrote_back() {
    check_with("failovers.py", "check", "stopped");
}

#[test]
fn an_idle_old_primary_that_a_release_fenced_stays_closed() {
    check_with("failovers.py", "check-idle", "idle");
}

#[test]
fn flags_settings_admin_routes_metrics_and_log_fields_of_the_last_release_are_still_there() {
    let baselines = entries(&Path::new(HERE).join("baseline"));
    check_each("interface.py", "check", baselines.into_iter().filter(|it| it.is_dir()).collect());
}
