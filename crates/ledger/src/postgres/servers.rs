//! The servers that the tests of the ledger and of the record store share.
//!
//! `ONCEGATE_TEST_PG` lists a primary and its standby. `tests/run.sh` starts them.

use std::{
    io::{BufRead, BufReader},
    path::Path,
    process::{Child, Command, Stdio},
    time::Duration,
};

use tokio::sync::RwLock;

/// A test that pauses a server or changes its settings needs it alone.
pub static TURN: RwLock<()> = RwLock::const_new(());

/// `PgBouncer` in transaction mode, in front of the primary. Stops when it is dropped.
pub struct Pooler {
    pub address: String,
    script: Child,
}

/// Runs SQL at a server when the test ends, also if it fails.
pub struct Finally(pub &'static str, pub &'static str);

pub fn hosts() -> Vec<String> {
    let servers = std::env::var("ONCEGATE_TEST_PG").unwrap_or_default();
    assert!(
        !servers.is_empty(),
        "ONCEGATE_TEST_PG lists no servers (host:port,...): run tests/run.sh, which starts some"
    );
    servers.split(',').map(str::to_owned).collect()
}

pub fn script() -> Command {
    Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/servers/postgres.sh"))
}

pub fn control(arguments: &[&str]) -> String {
    let output = script().args(arguments).output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "postgres.sh {arguments:?}: {errors}");
    String::from_utf8(output.stdout).unwrap()
}

/// Waits for something that a server does on its own.
pub async fn until(what: &str, mut is_done: impl AsyncFnMut() -> bool) {
    let done = async {
        while !is_done().await {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(2), done).await.expect(what);
}

/// Waits until the standby has everything that the primary has committed.
pub async fn replicated() {
    let end = control(&["sql", "1", "SELECT pg_current_wal_lsn()"]);
    let is_there = format!("SELECT pg_last_wal_replay_lsn() >= '{}'", end.trim());
    until(&is_there, async || control(&["sql", "2", &is_there]).trim() == "t").await;
}

// === impl Pooler ===

impl Pooler {
    /// Listens this far from the primary's port. -1 and 2 to 5 are free, each for one test.
    pub fn start(distance: i16) -> Self {
        let primary: u16 = hosts()[0].rsplit_once(':').unwrap().1.parse().unwrap();
        let port = primary.strict_add_signed(distance).to_string();
        let mut script = script();
        script.args(["pooler", &port]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut pooler =
            Self { address: format!("127.0.0.1:{port}"), script: script.spawn().unwrap() };
        BufReader::new(pooler.script.stdout.take().unwrap()).lines().next().unwrap().unwrap();
        pooler
    }
}

impl Drop for Pooler {
    fn drop(&mut self) {
        // Waiting closes the script's input, which ends it.
        drop(self.script.wait());
    }
}

impl Drop for Finally {
    fn drop(&mut self) {
        control(&["sql", self.0, self.1]);
    }
}
