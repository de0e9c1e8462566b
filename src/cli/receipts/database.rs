//! Reads the size and a digest of each table in the API's PostgreSQL database. Never writes.

use std::{collections::BTreeMap, env, sync::Arc};

use oncegate_core::BoxError;
use tokio_postgres::{Client, Config, IsolationLevel, NoTls, config::SslMode};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::client;

/// A partition is read through its parent, because two payments can land in different ones.
const TABLES: &str =
    "SELECT format('%I.%I', nspname, relname), nspname || '.' || relname, relname::text
    FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relkind IN ('r', 'p') AND NOT relispartition AND nspname !~ '^(pg_|information_schema$)'";

/// The digest reveals an update, such as that of a balance.
const MEASURE: &str =
    "SELECT count(*), coalesce(sum(hashtextextended(ROW(t.*)::text, 0)), 0)::text";

pub(super) struct Database {
    config: Config,
    ignored: Vec<String>,
}

#[derive(PartialEq, Eq)]
pub(super) struct Table {
    pub(super) rows: i64,
    digest: String,
}

// === impl Database ===

impl Database {
    /// The error doesn't quote the URL, which can have a password.
    pub(super) fn new(url: &str, ignored: &[String]) -> Result<Self, &'static str> {
        // Here `require` checks the certificate and its name, too.
        let config = url.replace("sslmode=verify-full", "sslmode=require").parse::<Config>();
        let mut config = config
            .ok()
            .filter(|it| !it.get_hosts().is_empty())
            .ok_or("--database: write a URL like `postgres://user@127.0.0.1:5432/shop`")?;
        if let (None, Ok(password)) = (config.get_password(), env::var("PGPASSWORD")) {
            config.password(password);
        }
        Ok(Self { config, ignored: ignored.to_vec() })
    }

    /// Reads all tables at one moment. Dropping the future ends the transaction.
    pub(super) async fn tables(&self) -> Result<BTreeMap<String, Table>, BoxError> {
        let mut client = self.connect().await?;
        let reading = client.build_transaction().isolation_level(IsolationLevel::RepeatableRead);
        let reading = reading.read_only(true).start().await?;
        // A policy then causes an error, instead of hiding rows.
        reading.batch_execute("SET LOCAL row_security = off").await?;
        let mut tables = BTreeMap::new();
        for names in reading.query(TABLES, &[]).await? {
            let (quoted, full, short): (&str, &str, &str) =
                (names.try_get(0)?, names.try_get(1)?, names.try_get(2)?);
            if !self.ignored.iter().any(|it| it == full || it == short) {
                let row = reading.query_one(&format!("{MEASURE} FROM {quoted} t"), &[]).await?;
                let table = Table { rows: row.try_get(0)?, digest: row.try_get(1)? };
                tables.insert(full.to_owned(), table);
            }
        }
        reading.rollback().await?;
        Ok(tables)
    }

    async fn connect(&self) -> Result<Client, BoxError> {
        if self.config.get_ssl_mode() == SslMode::Require {
            let tls = MakeRustlsConnect::new(Arc::unwrap_or_clone(client::system_tls().await?));
            let (client, connection) = self.config.connect(tls).await?;
            tokio::spawn(connection);
            return Ok(client);
        }
        let (client, connection) = self.config.connect(NoTls).await?;
        tokio::spawn(connection);
        Ok(client)
    }
}
