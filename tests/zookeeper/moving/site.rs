//! A ledger of any kind, with its gateways and its commands.

use std::process::{Output, Stdio};

use oncegate_testing::{Config, Gateway, Home, post, soon};
use tokio::{
    io::AsyncWriteExt,
    process::{Child, Command},
};
use uuid::Uuid;

use crate::support::Database;

/// For `ledger`, so that a busy machine fails no command.
pub(super) const LONG_TIMEOUT: &str = "timeout: 20s";

/// For a gateway that must refuse a payment, which it does only after this time.
pub(super) const SHORT_TIMEOUT: &str = "timeout: 2s";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Embedded,
    ZooKeeper,
    /// ZooKeeper with a record store.
    Records,
    Postgres,
    Redis,
    Etcd,
}

/// A place for a ledger, on the servers that all tests share.
pub(super) struct Site {
    pub(super) home: Home,
    _database: Option<Database>,
}

/// How a command has ended.
#[derive(Debug)]
pub(super) struct Ended(Output);

pub(super) fn servers(variable: &str) -> String {
    let servers = std::env::var(variable);
    servers.unwrap_or_else(|_| panic!("{variable} is not set: run these tests with tests/run.sh"))
}

/// Waits for the end of a command, after it has got the rest of its input.
pub(super) async fn finish(mut child: Child, input: &[u8]) -> Ended {
    let mut stdin = child.stdin.take().unwrap();
    // A command that fails doesn't read on.
    let feeding = async move { stdin.write_all(input).await.ok() };
    let ended = async { tokio::join!(feeding, child.wait_with_output()).1 };
    Ended(soon("the end of a command", ended).await.unwrap())
}

// === impl Site ===

impl Site {
    /// Creates no ledger.
    pub(super) async fn new(kind: Kind, config: &Config) -> Self {
        let (home, name) = (Home::new(), format!("move-{}", Uuid::new_v4().simple()));
        let has_database = matches!(kind, Kind::Records | Kind::Postgres);
        let database = if has_database { Some(Database::new().await) } else { None };
        // An export waits for the end of all sessions.
        let timeout = "session_timeout: 8s";
        let zookeeper = || {
            let servers = servers("ONCEGATE_TEST_ZK");
            let section = format!("servers: [{servers}], root: /{name}, tick_time: 500ms");
            format!("zookeeper, zookeeper: {{ {section}, {timeout} }}")
        };
        let ledger = match kind {
            Kind::Embedded => {
                format!("embedded, embedded: {{ path: {} }}", home.ledger().display())
            }
            Kind::ZooKeeper => zookeeper(),
            Kind::Records => {
                format!("{}, {}", zookeeper(), database.as_ref().unwrap().records(&[1], ""))
            }
            Kind::Postgres => {
                let login = database.as_ref().unwrap().for_ledger().await;
                format!("postgres, postgres: {{ {login}, {timeout} }}")
            }
            Kind::Redis => {
                let hosts = servers("ONCEGATE_TEST_REDIS");
                format!("redis, redis: {{ hosts: [{hosts}], prefix: {name}, {timeout} }}")
            }
            Kind::Etcd => {
                let hosts = servers("ONCEGATE_TEST_ETCD");
                format!("etcd, etcd: {{ hosts: [{hosts}], prefix: /{name}, {timeout} }}")
            }
        };
        let text = config.text("").replace("embedded, embedded: { durability: memory }", &ledger);
        std::fs::write(home.file(), text).unwrap();
        Self { home, _database: database }
    }

    /// A new ledger, and a gateway that serves from it.
    pub(super) async fn serving(kind: Kind, config: &Config) -> (Self, Gateway) {
        let site = Self::new(kind, config).await;
        site.run(&["ledger", "init"]).await.succeeded();
        let gateway = site.start().await;
        gateway.ready().await;
        (site, gateway)
    }

    /// A ledger that waits for an import, and its id.
    pub(super) async fn importing(kind: Kind, config: &Config) -> (Self, String) {
        let site = Self::new(kind, config).await;
        let id = site.run(&["ledger", "init", "--importing"]).await.succeeded();
        (site, id.trim().to_owned())
    }

    pub(super) async fn start(&self) -> Gateway {
        self.home.start_with(&std::fs::read_to_string(self.home.file()).unwrap()).await
    }

    /// Starts a gateway, and checks that it waits for a reason with these words.
    pub(super) async fn start_waiting(&self, words: &str) -> Gateway {
        let text = std::fs::read_to_string(self.home.file()).unwrap();
        let gateway = self.home.start_with(&text.replace(LONG_TIMEOUT, SHORT_TIMEOUT)).await;
        std::fs::write(self.home.file(), text).unwrap();
        let has_reason = async || {
            String::from_utf8(gateway.ask_admin("/readyz").await.body).unwrap().contains(words)
        };
        oncegate_testing::eventually(words, has_reason).await;
        assert_eq!(gateway.ask_admin("/readyz?exclude=ledger").await.status, 200);
        let answer = gateway.ask(&post("too-early")).await;
        assert_eq!((answer.status, answer.code()), (503, "ledger-unavailable".into()));
        gateway
    }

    pub(super) fn spawn(&self, arguments: &[&str]) -> Child {
        let mut command = Command::new(env!("CARGO_BIN_EXE_oncegate"));
        command.args(arguments).arg("--config").arg(self.home.file()).kill_on_drop(true);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    }

    pub(super) async fn run(&self, arguments: &[&str]) -> Ended {
        finish(self.spawn(arguments), b"").await
    }

    pub(super) async fn export(&self, id: &str) -> Vec<u8> {
        let Ended(output) = self.run(&["ledger", "export", "--seal-for", id]).await;
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    pub(super) async fn import(&self, export: &[u8]) -> Ended {
        finish(self.spawn(&["ledger", "import"]), export).await
    }

    /// Runs the pipeline of the documentation. Returns its output.
    pub(super) async fn pipe(&self, target: &Self, id: &str) -> String {
        let script = r#"set -o pipefail
            "$0" ledger export --seal-for "$1" --config "$2" | "$0" ledger import --config "$3""#;
        let mut command = Command::new("bash");
        command.args(["-c", script, env!("CARGO_BIN_EXE_oncegate"), id]);
        let output = command.args([self.home.file(), target.home.file()]).output();
        Ended(soon("the end of a move", output).await.unwrap()).succeeded()
    }

    pub(super) async fn unseal(&self, target: &Self) -> Ended {
        self.run(&["ledger", "unseal", "--target", target.home.file().to_str().unwrap()]).await
    }
}

// === impl Ended ===

impl Ended {
    /// Returns the standard output.
    #[track_caller]
    pub(super) fn succeeded(self) -> String {
        assert!(self.0.status.success(), "{}", self.text());
        String::from_utf8(self.0.stdout).unwrap()
    }

    #[track_caller]
    pub(super) fn failed(&self, words: &str) {
        let text = self.text();
        assert!(self.0.status.code() == Some(1) && text.contains(words), "{words}: {text}");
    }

    pub(super) fn text(&self) -> String {
        String::from_utf8_lossy(&[&self.0.stdout[..], &self.0.stderr].concat()).into_owned()
    }
}
