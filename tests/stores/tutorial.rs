//! Runs the commands of `docs/tutorial.md` as they are written, with only the store filled in.

use std::{env, path::Path, process::Stdio, time::Duration};

use tokio::{process::Command, time::timeout};

use crate::support::{DATABASE, Kind, Store};

const PAGE: &str = include_str!("../../docs/tutorial.md");

/// Ends the tutorial's background jobs, also after a failure.
const START: &str =
    "set -e; exec 2>&1; trap 'set +e; jobs -rp | xargs -r kill -9; tail -n 20 ./*.log' EXIT";

fn blocks(language: &str) -> impl Iterator<Item = &'static str> {
    let blocks = PAGE.split("\n```").skip(1).step_by(2);
    blocks.filter_map(move |block| block.strip_prefix(language)?.strip_prefix('\n'))
}

/// One after the other, because the tutorial has fixed ports.
#[tokio::test]
async fn the_tutorial_ends_with_a_kill_that_charges_once() {
    assert!(PAGE.split_whitespace().count() <= 1500);
    for kind in [Kind::Postgres, Kind::ZooKeeper] {
        let (store, folder) = (Store::single(kind).await, tempfile::tempdir().unwrap());
        let address = match (kind, store.servers()[0]) {
            (Kind::Postgres, host) => format!("postgres://oncegate@{host}/{DATABASE}"),
            (_, host) => host.to_string(),
        };
        let choice = format!("LEDGER={} STORE={address}", kind.word());
        let commands = blocks("sh").filter(|block| !block.starts_with("LEDGER="));
        let script = [START, &choice, &commands.collect::<Vec<_>>().join("\n")].join("\n");

        let binaries = Path::new(env!("CARGO_BIN_EXE_oncegate")).parent().unwrap();
        let path = format!("{}:{}", binaries.display(), env::var("PATH").unwrap());
        let mut bash = Command::new("timeout");
        // It signals the whole process group.
        bash.args(["240", "bash", "-c", &script]).env("PATH", path);
        let ran = bash.current_dir(&folder).stdin(Stdio::null()).output();
        let output = timeout(Duration::from_mins(5), ran).await.unwrap().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success(), "{kind:?}:\n{printed}");

        assert!(printed.contains("passes, no warnings"), "{kind:?}:\n{printed}");
        assert_eq!(printed.matches(": committed ").count(), 2, "{kind:?}:\n{printed}");
        let mut rest = &*printed;
        // On a very slow machine, the first gateway stores the response before it is killed.
        for line in
            blocks("text").flat_map(str::lines).filter(|it| !it.contains("found the receipt"))
        {
            let found = rest.split_once(line);
            rest = found.unwrap_or_else(|| panic!("{kind:?}: no `{line}` in\n{printed}")).1;
        }
    }
}
