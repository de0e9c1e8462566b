//! Runs the scripts of this folder, the demo's tour and the manual's first pages.

mod demo;
mod ensemble;
mod pages;
mod readme;
mod tour;

use std::{fs, path::PathBuf, process::Stdio, time::Duration};

use tokio::{process::Command, task::JoinSet, time::timeout};

use self::demo::Demo;

/// Much longer than any script takes, so that only a hang fails.
const TIMEOUT: Duration = Duration::from_mins(2);

/// The output and the exit code of a shell.
#[derive(Debug)]
struct Ran {
    code: Option<i32>,
    printed: String,
}

/// Runs bash with these arguments.
async fn bash(arguments: &[&str], environment: &[(&str, &str)]) -> Ran {
    let mut command = Command::new("bash");
    command.args(arguments).stdin(Stdio::null()).kill_on_drop(true);
    // Ignore the settings of the person who runs the tests.
    for name in
        ["API_KEY", "METHOD", "BODY", "OTHER_BODY", "CHARGES_PATH", "SCOPE_HEADER", "HANG_UP_AFTER"]
    {
        command.env_remove(name);
    }
    let output = command.envs(environment.iter().copied()).output();
    let Ok(output) = timeout(TIMEOUT, output).await else { panic!("{arguments:?} hangs") };
    let output = output.unwrap_or_else(|error| panic!("the smoke tests need bash: {error}"));
    let printed = [output.stdout, output.stderr].concat();
    Ran { code: output.status.code(), printed: String::from_utf8_lossy(&printed).into_owned() }
}

fn scripts() -> Vec<PathBuf> {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/smoke");
    let files = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    files
        .filter(|path| path.extension().is_some_and(|end| end == "sh"))
        .filter(|path| {
            path.file_name().is_some_and(|name| name != "lib.sh" && name != "zookeeper.sh")
        })
        .collect()
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn every_script_passes_against_the_demo() {
    let scripts = scripts();
    assert!(scripts.len() >= 7, "the scripts are not where they were: {scripts:?}");
    let mut running = JoinSet::new();
    for script in scripts {
        running.spawn(async move {
            let demo = Demo::start().await;
            let base_url = format!("http://{}", demo.gateway);
            let script = script.to_str().unwrap();
            let ran = bash(&[script], &[("BASE_URL", &base_url)]).await;
            assert_eq!(ran.code, Some(0), "{script} says\n{}", ran.printed);
            assert!(ran.printed.contains("ok "), "{script} checked nothing:\n{}", ran.printed);
        });
    }
    while let Some(ended) = running.join_next().await {
        ended.unwrap();
    }
}

#[tokio::test]
async fn the_scripts_send_the_method_that_they_are_given() {
    let demo = Demo::start().await;
    let base_url = format!("http://{}", demo.gateway);
    // The demo's API charges only for a POST.
    for script in scripts() {
        let settings = [("BASE_URL", &*base_url), ("METHOD", "PUT")];
        let ran = bash(&[script.to_str().unwrap()], &settings).await;
        assert_eq!(ran.code, Some(1), "{}", ran.printed);
    }
    assert_eq!(bash(&["-c", &format!("curl -s {base_url}/executions")], &[]).await.printed, "0\n");
}

#[tokio::test]
async fn a_script_that_finds_no_gateway_fails_and_says_so() {
    let script = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/smoke/replay.sh");
    // No program listens on port 1.
    let ran = bash(&[script.to_str().unwrap()], &[("BASE_URL", "http://127.0.0.1:1")]).await;
    assert_eq!(ran.code, Some(1), "{}", ran.printed);
    assert!(ran.printed.contains("FAIL  no answer from http://127.0.0.1:1"), "{}", ran.printed);
}
