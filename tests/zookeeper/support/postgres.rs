//! Databases for the record stores of the tests.

use std::{path::Path, time::Duration};

use oncegate_testing::{run, soon};
use tempfile::TempDir;
use tokio::sync::{Mutex, MutexGuard};
use tokio_postgres::{Client, NoTls};

/// A database with the schema of the record store.
#[derive(Debug)]
pub(crate) struct Database {
    pub(crate) name: String,
    servers: Servers,
}

/// A primary and its standby.
#[derive(Debug)]
struct Servers {
    addresses: Vec<String>,
    /// Variables for the script.
    environment: Vec<(&'static str, String)>,
    /// Of servers for one test only.
    folder: Option<TempDir>,
}

const SCRIPT: &str = "tests/servers/postgres.sh";

const POLL_INTERVAL: Duration = Duration::from_millis(50);

fn control(arguments: &[&str], environment: &[(&'static str, String)]) -> String {
    oncegate_testing::script::run(SCRIPT, arguments, environment)
}

// === impl Database ===

impl Database {
    /// Uses the servers that tests/run.sh has started.
    pub(crate) async fn new() -> Self {
        let addresses = std::env::var("ONCEGATE_TEST_PG")
            .unwrap_or_else(|_| panic!("these tests need PostgreSQL: run them with tests/run.sh"));
        let addresses = addresses.split(',').map(str::to_owned).collect();
        Self::on(Servers { addresses, environment: Vec::new(), folder: None }).await
    }

    /// Starts two more servers, which the test may break. Servers that run at the same time need
    /// different numbers, from 1 to 4.
    pub(crate) async fn alone(number: u16) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let port = std::env::var("ONCEGATE_PG_PORT").map_or(22270, |port| port.parse().unwrap());
        let port: u16 = port + 2 * number;
        let environment = vec![
            ("ONCEGATE_PG_DIR", folder.path().to_str().unwrap().to_owned()),
            ("ONCEGATE_PG_PORT", port.to_string()),
        ];
        let addresses = (1..=2).map(|number| format!("127.0.0.1:{}", port + number)).collect();
        let servers = Servers { addresses, environment, folder: Some(folder) };
        servers.control(&["start"]).await;
        Self::on(servers).await
    }

    async fn on(servers: Servers) -> Self {
        let name = format!("test_{}", uuid::Uuid::new_v4().simple());
        let database = Self { name, servers };
        database.control(&["sql", "1", &format!("CREATE DATABASE {}", database.name)]).await;
        let schema = run(&["records", "schema"]).await;
        assert!(schema.status.success());
        database.sql(&String::from_utf8(schema.stdout).unwrap()).await;
        database.replicated().await;
        database
    }

    /// The line of `ledger` for these servers, by their numbers. Answers leave ZooKeeper after 20 to
    /// 30 s, as soon as the session timeout allows.
    pub(crate) fn records(&self, servers: &[usize], fields: &str) -> String {
        let hosts: Vec<_> = servers.iter().map(|number| self.address(*number)).collect();
        let (hosts, name) = (hosts.join(", "), &self.name);
        format!(
            "records: {{ postgres: {{ hosts: [{hosts}], database: {name}, {fields} }}, overlap: 20s, \
             max_waiting: 20 }}"
        )
    }

    /// Lets the gateways' role create a ledger. Returns the fields of `ledger.postgres`.
    pub(crate) async fn for_ledger(&self) -> String {
        self.sql(&format!("GRANT CREATE ON DATABASE {} TO oncegate", self.name)).await;
        format!("hosts: [{}], database: {}", self.address(1), self.name)
    }

    pub(crate) fn address(&self, server: usize) -> &str {
        &self.servers.addresses[server - 1]
    }

    async fn control(&self, arguments: &[&str]) -> String {
        self.servers.control(arguments).await
    }

    /// Runs a command for a server of this test, like `pause`.
    pub(crate) async fn server(&self, command: &str, number: usize) {
        assert!(self.servers.folder.is_some(), "{command} needs servers of the test's own");
        self.control(&[command, &number.to_string()]).await;
    }

    /// Runs a command for this database, like `backup`.
    pub(crate) async fn database(&self, command: &str) {
        self.control(&[command, &self.name]).await;
    }

    /// Lets the servers accept TLS. They keep this certificate until the result is dropped.
    pub(crate) async fn tls(&self, certificate: &Path, private_key: &Path) -> MutexGuard<'_, ()> {
        static TURNS: Mutex<()> = Mutex::const_new(());
        let turn = TURNS.lock().await;
        let (certificate, key) = (certificate.to_str().unwrap(), private_key.to_str().unwrap());
        self.control(&["tls", certificate, key]).await;
        turn
    }

    /// Runs SQL on the primary as the owner.
    pub(crate) async fn sql(&self, sql: &str) {
        self.control(&["sql", "1", sql, &self.name]).await;
    }

    /// Runs SQL on the standby.
    pub(crate) async fn sql_on_standby(&self, sql: &str) -> String {
        self.control(&["sql", "2", sql]).await.trim().to_owned()
    }

    /// Waits until the standby has everything that the primary has committed.
    pub(crate) async fn replicated(&self) {
        let end = self.control(&["sql", "1", "SELECT pg_current_wal_lsn()"]).await;
        let is_there = format!("SELECT pg_last_wal_replay_lsn() >= '{}'", end.trim());
        let replicated = async {
            while self.sql_on_standby(&is_there).await != "t" {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        soon("a standby that has everything", replicated).await;
    }

    /// Waits until this query on the primary returns true.
    pub(crate) async fn until(&self, query: &str) {
        let client = self.connect().await;
        let is_true = async {
            while !client.query_one(query, &[]).await.unwrap().get::<_, bool>(0) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        soon(query, is_true).await;
    }

    /// Connects to the primary as the owner.
    pub(crate) async fn connect(&self) -> Client {
        let (host, port) = self.address(1).split_once(':').unwrap();
        let to = format!("host={host} port={port} user=postgres dbname={}", self.name);
        let (client, connection) = tokio_postgres::connect(&to, NoTls).await.unwrap();
        tokio::spawn(connection);
        client
    }
}

// === impl Servers ===

impl Servers {
    /// Runs a command of the script, which has its own time limits.
    async fn control(&self, arguments: &[&str]) -> String {
        let environment = self.environment.clone();
        let arguments: Vec<_> = arguments.iter().copied().map(str::to_owned).collect();
        let done = tokio::task::spawn_blocking(move || {
            let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
            control(&arguments, &environment)
        });
        done.await.unwrap()
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        // The folder is deleted after this.
        if self.folder.is_some() {
            control(&["destroy"], &self.environment);
        }
    }
}
