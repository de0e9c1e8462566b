//! Runs a test in a process of its own.

use std::{env, process::Command, thread};

const IS_ALONE: &str = "ONCEGATE_TEST_IS_ALONE";

/// Runs the current test again in a new process, and checks that it passes. The caller then has nothing left to do.
/// In that new process, this returns `false`.
///
/// A test needs this to read the history of a key. All tests of a process share that history, and it forgets a key
/// after a few thousand others.
pub(super) fn has_passed_alone() -> bool {
    if env::var_os(IS_ALONE).is_some() {
        return false;
    }
    let thread = thread::current();
    let test = thread.name().expect("the thread of a test has its name");
    let mut command = Command::new(env::current_exe().unwrap());

    let output = command.args(["--exact", test]).env(IS_ALONE, "1").output().unwrap();

    let report = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && report.contains(" 1 passed"), "{report}{errors}");
    true
}
