//! Creates the table and the functions, or prints them for the owner of the database.

use oncegate_ledger::postgres::{Purpose, explained};
use tokio_postgres::{Client, error::SqlState};

use crate::store::StoreError;

/// What `oncegate ledger schema` prints.
pub const SCHEMA: &str = concat!(
    "-- Creates the schema of oncegate's ledger. The owner of the database runs it, with PostgreSQL 14\n",
    "-- or later. Then run `oncegate ledger init`.\n",
    "BEGIN;\n",
    include_str!("schema.sql"),
    "\n-- The gateways' role must exist. If it has another name, replace `oncegate` in these lines.\n",
    "GRANT USAGE ON SCHEMA oncegate_ledger TO oncegate;\n",
    "GRANT USAGE ON SEQUENCE oncegate_ledger.revision TO oncegate;\n",
    "GRANT SELECT, INSERT, UPDATE, DELETE ON oncegate_ledger.entry TO oncegate;\n",
    "GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA oncegate_ledger TO oncegate;\n",
    "COMMIT;\n",
);

/// The oldest major version of PostgreSQL that can run the schema.
const MIN_RELEASE: i32 = 14;

/// Needs no right on the schema.
const STATE: &str = "SELECT current_setting('server_version_num')::int / 10000, \
    EXISTS (SELECT FROM pg_tables WHERE schemaname = 'oncegate_ledger' AND tablename = 'entry')";

/// Creates the schema in one transaction, unless it exists.
pub(super) async fn create(client: &Client, host: &str) -> Result<(), StoreError> {
    if exists(client, host).await? {
        return Ok(());
    }
    let Err(error) = client.batch_execute(include_str!("schema.sql")).await else { return Ok(()) };
    // The statements wait for another gateway that runs them, and fail when it has committed.
    if error.as_db_error().is_some() && exists(client, host).await? {
        return Ok(());
    }
    Err(match error.as_db_error() {
        Some(said) if *said.code() == SqlState::INSUFFICIENT_PRIVILEGE => {
            StoreError::Unusable(format!(
                "{host}: {}; let the owner of the database run what `oncegate ledger schema` prints",
                said.message()
            ))
        }
        Some(_) | None => explained(Purpose::Ledger, host, &error).into(),
    })
}

/// Fails if the server is too old.
pub(super) async fn exists(client: &Client, host: &str) -> Result<bool, StoreError> {
    let state = client.query_typed_one(STATE, &[]).await;
    let state = state.and_then(|row| Ok((row.try_get(0)?, row.try_get(1)?)));
    let (release, exists): (i32, bool) =
        state.map_err(|error| explained(Purpose::Ledger, host, &error))?;
    if release < MIN_RELEASE {
        return Err(StoreError::Unusable(format!(
            "{host} runs PostgreSQL {release}; upgrade it to {MIN_RELEASE} or later"
        )));
    }
    Ok(exists)
}
