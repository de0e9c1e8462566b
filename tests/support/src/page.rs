//! Runs the commands of a page of the manual, and compares their output with what the page shows.

use std::{env, path::Path, process::Stdio, time::Duration};

use tokio::{process::Command, time::timeout};

use crate::gateway::binary;

/// Ends the page's background jobs, also after a failure.
const START: &str =
    "set -e; exec 2>&1; trap 'set +e; jobs -rp | xargs -r kill -9; tail -n 20 ./*.log' EXIT";

/// The parts of a page that are fenced as this language.
pub fn blocks<'a>(page: &'a str, language: &str) -> Vec<&'a str> {
    let blocks = page.split("\n```").skip(1).step_by(2);
    blocks.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

/// Runs a script in an empty folder, with this build as `oncegate`. Returns its output.
/// Each command must succeed.
pub async fn run(script: &str) -> String {
    let (folder, binary) = (tempfile::tempdir().unwrap(), binary());
    let binaries = Path::new(&binary).parent().unwrap();
    let path = format!("{}:{}", binaries.display(), env::var("PATH").unwrap());
    let script = format!("{START}\n{script}");
    let mut bash = Command::new("timeout");
    // It signals the whole process group.
    bash.args(["240", "bash", "-c", &script]).env("PATH", path);
    let ran = bash.current_dir(&folder).stdin(Stdio::null()).output();
    let output = timeout(Duration::from_mins(5), ran).await.unwrap().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{printed}");
    printed
}

/// The lines of output that a page shows.
pub fn shown(page: &str) -> Vec<&str> {
    blocks(page, "text").into_iter().flat_map(str::lines).collect()
}

/// Checks that the output has these lines in this order. An ellipsis stands for any text.
#[track_caller]
pub fn assert_shows(printed: &str, lines: &[&str]) {
    let mut rest = printed;
    for part in lines.iter().flat_map(|line| line.split('…')) {
        let Some((_, after)) = rest.split_once(part) else { panic!("no `{part}` in\n{printed}") };
        rest = after;
    }
}
