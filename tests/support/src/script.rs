//! Runs the scripts that control the servers of the tests.

use std::process::Command;

/// Returns the output of a command, which must succeed. The scripts have their own time limits.
pub fn run(script: &str, arguments: &[&str], environment: &[(impl AsRef<str>, String)]) -> String {
    let path = crate::in_repository(script);
    let environment = environment.iter().map(|(name, value)| (name.as_ref(), value));
    let output = Command::new(path).args(arguments).envs(environment).output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{script} {arguments:?}: {errors}");
    String::from_utf8(output.stdout).unwrap()
}
