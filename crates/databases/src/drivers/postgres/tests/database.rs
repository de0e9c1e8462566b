//! A database for one test.

use std::{
    any::Any,
    cell::RefCell,
    sync::{Arc, Weak},
};

use oncegate_ledger::{
    BoxFuture, Finding,
    postgres::{
        Address, Login, Purpose, Task, connect,
        servers::{TURN, control, hosts, script, until},
    },
};
use tokio_postgres::Client;
use uuid::Uuid;

use crate::{
    drivers::postgres::Settings,
    store::{Driver, Store, StoreError},
};

/// Belongs to the role `oncegate`. Is deleted when it is dropped.
#[derive(Debug)]
pub(super) struct Database {
    pub(super) settings: Settings,
    _turn: Arc<Turn>,
}

/// A guard of [`TURN`].
type Turn = Box<dyn Any + Send + Sync>;

thread_local! {
    /// A test's second database shares this. It could otherwise wait for a test that waits for the first.
    static TURN_OF_TEST: RefCell<Weak<Turn>> = const { RefCell::new(Weak::new()) };
}

const CREATE_ROLE: &str = "DO $$ BEGIN CREATE ROLE oncegate LOGIN; \
    EXCEPTION WHEN duplicate_object OR unique_violation THEN NULL; END $$";

// === impl Database ===

impl Database {
    pub(super) async fn empty() -> Self {
        let turn = match TURN_OF_TEST.with_borrow(Weak::upgrade) {
            Some(turn) => turn,
            None => Arc::new(Box::new(TURN.read().await) as Turn),
        };
        TURN_OF_TEST.set(Arc::downgrade(&turn));
        Self::create(turn)
    }

    pub(super) async fn prepared() -> Self {
        let database = Self::empty().await;
        database.prepare().await.unwrap();
        database
    }

    /// A prepared database, while no other test uses the servers.
    pub(super) async fn alone() -> Self {
        let turn = Arc::new(Box::new(TURN.write().await) as Turn);
        TURN_OF_TEST.set(Arc::downgrade(&turn));
        let database = Self::create(turn);
        database.prepare().await.unwrap();
        database
    }

    fn create(turn: Arc<Turn>) -> Self {
        let (hosts, database) = (hosts(), format!("test_{}", Uuid::new_v4().simple()));
        control(&[
            "sql",
            "1",
            &format!("{CREATE_ROLE}; CREATE DATABASE {database} OWNER oncegate"),
        ]);
        let login = Login {
            hosts,
            database,
            user: "oncegate".to_owned(),
            password: None,
            tls: None,
            name_check: oncegate_core::tls::NameCheck::Host,
        };
        Self { settings: Settings { login }, _turn: turn }
    }

    pub(super) fn name(&self) -> &str {
        &self.settings.login.database
    }

    /// The same database at other addresses.
    pub(super) fn at(&self, hosts: &[&str]) -> Settings {
        let hosts = hosts.iter().map(|host| (*host).to_owned()).collect();
        Settings { login: Login { hosts, ..self.settings.login.clone() } }
    }

    /// Runs SQL at the primary, as a superuser.
    pub(super) fn sql(&self, sql: &str) -> String {
        control(&["sql", "1", sql, self.name()]).trim().to_owned()
    }

    /// Waits until the query returns true.
    pub(super) async fn until(&self, query: &str) {
        until(query, async || self.sql(query) == "t").await;
    }

    /// Connects to the primary as a superuser.
    pub(super) async fn administrator(&self) -> (Client, Task) {
        let login = Login { user: "postgres".to_owned(), ..self.settings.login.clone() };
        connect(&login, Purpose::Ledger, &login.hosts[0], Address::First).await.unwrap()
    }
}

impl Driver for Database {
    fn kind(&self) -> &'static str {
        self.settings.kind()
    }

    fn place(&self) -> String {
        self.settings.place()
    }

    fn servers(&self) -> &[String] {
        self.settings.servers()
    }

    fn is_kept_by_age(&self) -> bool {
        self.settings.is_kept_by_age()
    }

    fn connect(&self) -> Box<dyn Store> {
        self.settings.connect()
    }

    fn prepare(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        self.settings.prepare()
    }

    fn examine(&self) -> BoxFuture<'_, Vec<Finding>> {
        self.settings.examine()
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        let sql = format!("DROP DATABASE {} WITH (FORCE)", self.name());
        drop(script().args(["sql", "1", &sql]).output());
    }
}
