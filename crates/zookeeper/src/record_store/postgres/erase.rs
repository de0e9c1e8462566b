//! Replaces a response with its tombstone, through a function that the schema's owner has added.

use oncegate_core::{domain::AttemptId, telemetry::records::Operation};
use tokio_postgres::{error::SqlState, types::Type};

use super::{Connection, Postgres, day};
use crate::record_store::{Copied, StoreError};

/// Creates the function.
pub const ERASE_SCHEMA: &str = include_str!("erase.sql");

const ERASE: &str = "SELECT oncegate.erase($1, $2, $3, $4) FROM pg_advisory_xact_lock($5)";

// === impl Postgres ===

impl Postgres {
    /// Returns false if the function is missing, or if this role may not call it.
    pub(super) async fn write_tombstone(
        &self,
        tombstone: &Copied,
        bodies: &[AttemptId],
    ) -> Result<bool, StoreError> {
        self.add_day(day(tombstone.expires_at)).await?;
        let (key, expires_at) =
            (&tombstone.key.as_bytes()[..], tombstone.expires_at.to_system_time());
        let bodies: Vec<&[u8]> = bodies.iter().map(|id| &id.as_bytes()[..]).collect();
        self.write(Operation::Copy, async |connection: &Connection| {
            let parameters: &[(&(dyn tokio_postgres::types::ToSql + Sync), Type)] = &[
                (&key, Type::BYTEA),
                (&expires_at, Type::TIMESTAMPTZ),
                (&tombstone.value, Type::BYTEA),
                (&bodies, Type::BYTEA_ARRAY),
                (&self.write_lock, Type::INT8),
            ];
            let lacking = [SqlState::UNDEFINED_FUNCTION, SqlState::INSUFFICIENT_PRIVILEGE];
            match connection.client.execute_typed(ERASE, parameters).await {
                Err(error) if error.code().is_some_and(|code| lacking.contains(code)) => Ok(false),
                written => written.map(|_| true),
            }
        })
        .await
    }
}
