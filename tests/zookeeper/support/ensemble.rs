//! Controls the ZooKeeper servers of the tests, and reads their counters.

use std::{collections::HashMap, net::SocketAddr, path::Path, process::Command};

use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard},
};

use super::Wires;
use crate::shared::{poll_interval, soon};

/// The tests of this process share one ensemble. A test that breaks it needs it alone.
static TURN: RwLock<()> = RwLock::const_new(());

/// The ensemble, for the duration of one test.
#[derive(Debug)]
pub(crate) struct Ensemble {
    turn: Turn,
    servers: Vec<SocketAddr>,
    /// Variables for the script.
    environment: Vec<(&'static str, String)>,
}

#[derive(Debug)]
enum Turn {
    Shared {
        _guard: RwLockReadGuard<'static, ()>,
    },
    Alone {
        _guard: RwLockWriteGuard<'static, ()>,
    },
    /// Servers for this test only, in a folder that is deleted with it.
    Own {
        folder: TempDir,
        _guard: Option<MutexGuard<'static, ()>>,
    },
    /// Belongs to another deployment of the same test.
    Lent,
}

/// The servers that a command applies to.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Which {
    All,
    Number(usize),
}

const SCRIPT: &str = "tests/ensemble.sh";

/// Only one test at a time may have its own servers.
static OWN: Mutex<()> = Mutex::const_new(());

/// The ports above those of the shared ensemble.
fn own_port() -> u16 {
    let port = std::env::var("ONCEGATE_ZK_PORT").map_or(22180, |port| port.parse().unwrap());
    port + 50
}

fn control(arguments: &[&str], environment: &[(&'static str, String)]) -> String {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join(SCRIPT);
    let environment = environment.iter().map(|(name, value)| (name, value));
    let output = Command::new(script).args(arguments).envs(environment).output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{SCRIPT} {arguments:?}: {errors}");
    String::from_utf8(output.stdout).unwrap()
}

// === impl Ensemble ===

impl Ensemble {
    /// Shares the servers with other tests, which must not break them.
    pub(crate) async fn shared() -> Self {
        Self::of(Turn::Shared { _guard: TURN.read().await })
    }

    /// Has the servers alone. They are repaired at the end.
    pub(crate) async fn alone() -> Self {
        Self::of(Turn::Alone { _guard: TURN.write().await })
    }

    /// Starts three more servers that are connected through `Wires`.
    pub(crate) async fn own() -> (Self, Wires) {
        Self::own_with("", &[]).await
    }

    /// The same, with more lines in their configuration and more environment variables.
    pub(crate) async fn own_with(
        lines: &str,
        environment: &[(&'static str, String)],
    ) -> (Self, Wires) {
        let words = environment.iter().map(|(name, value)| format!("{name}={value}"));
        let words = words.collect::<Vec<_>>().join(" ");
        let guard = OWN.lock().await;
        let folder = tempfile::tempdir().unwrap();
        let port = own_port();
        let wires = Wires::between(port + 10).await;
        let environment = vec![
            ("ONCEGATE_ZK_DIR", folder.path().to_str().unwrap().to_owned()),
            ("ONCEGATE_ZK_PORT", port.to_string()),
            ("ONCEGATE_ZK_VIA", wires.described()),
            ("ONCEGATE_ZK_CONFIG", lines.to_owned()),
            ("ONCEGATE_ZK_ENV", words),
        ];
        let servers =
            (1..=3).map(|number| SocketAddr::from(([127, 0, 0, 1], port + number))).collect();
        let turn = Turn::Own { folder, _guard: Some(guard) };
        let ensemble = Self { turn, servers, environment };
        ensemble.begin().await;
        (ensemble, wires)
    }

    /// Starts one more server, with more lines in its configuration.
    pub(crate) async fn single(lines: &str) -> Self {
        Self::single_at(Self::plain(), lines).await
    }

    /// Starts one more server that uses TLS at its address. It has the key and certificate in
    /// `key_store`, and accepts clients whose certificates `trust_store` has signed. Both are PEM.
    pub(crate) async fn secure(key_store: &Path, trust_store: &Path) -> Self {
        let secure = SocketAddr::from(([127, 0, 0, 1], own_port() + 5));
        let lines = format!(
            "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n\
             secureClientPort={}\nsecureClientPortAddress=127.0.0.1\n\
             ssl.keyStore.type=PEM\nssl.keyStore.location={}\n\
             ssl.trustStore.type=PEM\nssl.trustStore.location={}\nssl.clientAuth=need",
            secure.port(),
            key_store.display(),
            trust_store.display()
        );
        Self::single_at(secure, &lines).await
    }

    /// Starts one more server for a long test, which keeps no other test waiting. Each such test needs
    /// another number, from 1 to 4.
    pub(crate) async fn beside(number: u16) -> Self {
        let port = own_port() + 30 + number;
        let address = SocketAddr::from(([127, 0, 0, 1], port + 1));
        Self::one(address, port, "", None).await
    }

    /// The same servers, for one more deployment of the test that has them.
    pub(crate) fn lend(&self) -> Self {
        let environment = self.environment.clone();
        Self { turn: Turn::Lent, servers: self.servers.clone(), environment }
    }

    async fn single_at(address: SocketAddr, lines: &str) -> Self {
        Self::one(address, own_port(), lines, Some(OWN.lock().await)).await
    }

    async fn one(
        address: SocketAddr,
        port: u16,
        lines: &str,
        guard: Option<MutexGuard<'static, ()>>,
    ) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let environment = vec![
            ("ONCEGATE_ZK_DIR", folder.path().to_str().unwrap().to_owned()),
            ("ONCEGATE_ZK_PORT", port.to_string()),
            ("ONCEGATE_ZK_SERVERS", "1".to_owned()),
            ("ONCEGATE_ZK_CONFIG", lines.to_owned()),
        ];
        let turn = Turn::Own { folder, _guard: guard };
        let ensemble = Self { turn, servers: vec![address], environment };
        ensemble.begin().await;
        ensemble
    }

    /// The address without TLS of a [`single`](Self::single) or [`secure`](Self::secure) server.
    pub(crate) fn plain() -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], own_port() + 1))
    }

    /// The script has its own time limit.
    async fn begin(&self) {
        let environment = self.environment.clone();
        let started = tokio::task::spawn_blocking(move || control(&["start"], &environment));
        started.await.unwrap();
    }

    fn of(turn: Turn) -> Self {
        let servers = std::env::var("ONCEGATE_TEST_ZK").unwrap_or_else(|_| {
            panic!(
                "these tests need a ZooKeeper ensemble: run them with tests/run.sh, or start one \
                 with {SCRIPT} and set ONCEGATE_TEST_ZK to the output of `{SCRIPT} servers`"
            )
        });
        let servers = servers.split(',').map(|server| server.parse().unwrap()).collect();
        Self { turn, servers, environment: Vec::new() }
    }

    pub(crate) fn servers(&self) -> &[SocketAddr] {
        &self.servers
    }

    async fn control(&self, command: &'static str, which: Which) {
        assert!(
            !matches!(self.turn, Turn::Shared { .. } | Turn::Lent),
            "{command} needs the ensemble alone"
        );
        let environment = self.environment.clone();
        let which = match which {
            Which::All => "all".to_owned(),
            Which::Number(number) => number.to_string(),
        };
        let done = tokio::task::spawn_blocking(move || control(&[command, &which], &environment));
        soon(command, done).await.unwrap();
    }

    /// Sends `kill -9`, and waits for the end.
    pub(crate) async fn kill(&self, which: Which) {
        self.control("kill", which).await;
    }

    pub(crate) async fn pause(&self, which: Which) {
        self.control("pause", which).await;
    }

    pub(crate) async fn resume(&self, which: Which) {
        self.control("resume", which).await;
    }

    /// Adds a line to the configuration of one of its [`own`](Self::own) servers, and restarts it.
    pub(crate) async fn configure(&self, number: usize, line: &str) {
        let Turn::Own { folder, .. } = &self.turn else {
            panic!("only a test's own servers can be configured");
        };
        let file = folder.path().join(number.to_string()).join("zoo.cfg");
        let lines = std::fs::read_to_string(&file).unwrap();
        std::fs::write(&file, format!("{lines}{line}\n")).unwrap();
        self.restart(Which::Number(number)).await;
    }

    /// Copies the leader's data.
    pub(crate) async fn backup(&self) {
        self.control("backup", self.leader().await).await;
    }

    /// Restarts all servers with the data of the backup.
    pub(crate) async fn restore(&self) {
        self.control("restore", Which::All).await;
    }

    /// Restarts all servers without data.
    pub(crate) async fn wipe(&self) {
        self.control("wipe", Which::All).await;
    }

    /// Waits until it serves.
    pub(crate) async fn restart(&self, which: Which) {
        self.control("restart", which).await;
    }

    /// Resumes or starts every server, and waits until all serve.
    pub(crate) async fn heal(&self) {
        let environment = self.environment.clone();
        let healed = tokio::task::spawn_blocking(move || control(&["heal"], &environment));
        soon("all servers", healed).await.unwrap();
    }

    /// The number of the leader.
    pub(crate) async fn leader(&self) -> Which {
        let number = tokio::task::spawn_blocking({
            let environment = self.environment.clone();
            move || control(&["leader"], &environment)
        });
        let number = soon("the leader's number", number).await.unwrap();
        Which::Number(number.trim().parse().unwrap())
    }

    /// The sum of a counter over all servers.
    pub(crate) async fn sum(&self, counter: &str) -> i64 {
        let mut sum = 0;
        for server in &self.servers {
            let counters = mntr(*server).await;
            sum += counters[counter].parse::<i64>().unwrap();
        }
        sum
    }

    /// The number of the newest transaction.
    pub(crate) async fn zxid(&self) -> i64 {
        let mut newest = 0;
        for server in &self.servers {
            let text = word(*server, "srvr").await;
            let zxid = text.lines().find_map(|line| line.strip_prefix("Zxid: 0x")).unwrap();
            newest = newest.max(i64::from_str_radix(zxid, 16).unwrap());
        }
        newest
    }

    /// How many requests the servers received from this session.
    pub(crate) async fn received_from(&self, session: &str) -> i64 {
        let session = format!("sid={session},");
        let mut received = 0;
        for server in &self.servers {
            let text = word(*server, "cons").await;
            for connection in text.lines().filter(|line| line.contains(&session)) {
                let (_, rest) = connection.split_once("recved=").unwrap();
                received += rest.split(',').next().unwrap().parse::<i64>().unwrap();
            }
        }
        received
    }

    /// Waits until somebody watches this node.
    pub(crate) async fn watched(&self, path: &str) {
        let watched = async {
            loop {
                for server in &self.servers {
                    if word(*server, "wchp").await.lines().any(|line| line == path) {
                        return;
                    }
                }
                poll_interval().await;
            }
        };
        soon("a watch", watched).await;
    }

    /// Waits until the sum of a counter meets a condition.
    pub(crate) async fn sum_is(&self, counter: &str, is_meant: impl Fn(i64) -> bool) -> i64 {
        let reached = async {
            loop {
                let sum = self.sum(counter).await;
                if is_meant(sum) {
                    return sum;
                }
                poll_interval().await;
            }
        };
        soon(counter, reached).await
    }
}

impl Drop for Ensemble {
    fn drop(&mut self) {
        // The guard is released, and the folder deleted, after this.
        match self.turn {
            Turn::Shared { .. } | Turn::Lent => {}
            Turn::Alone { .. } => drop(control(&["heal"], &[])),
            Turn::Own { .. } => drop(control(&["destroy"], &self.environment)),
        }
    }
}

/// All counters of one server.
async fn mntr(server: SocketAddr) -> HashMap<String, String> {
    let text = word(server, "mntr").await;
    let pairs = text.lines().filter_map(|line| line.split_once('\t'));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Sends one of the servers' four-letter commands.
pub(crate) async fn word(server: SocketAddr, word: &str) -> String {
    let asked = async {
        let mut stream = TcpStream::connect(server).await.unwrap();
        stream.write_all(word.as_bytes()).await.unwrap();
        let mut text = String::new();
        stream.read_to_string(&mut text).await.unwrap();
        text
    };
    soon(word, asked).await
}
