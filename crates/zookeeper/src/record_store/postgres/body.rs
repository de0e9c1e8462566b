//! Large bodies, which are stored before their records.

use bytes::Bytes;
use oncegate_core::{
    domain::{AttemptId, Timestamp},
    telemetry::records::Operation,
};
use tokio::time::timeout;
use tokio_postgres::types::Type;

use super::{Connection, Postgres, day};
use crate::record_store::StoreError;

/// A body has the id of an attempt, which is shorter than a key's.
const PUT: &str = "INSERT INTO oncegate.record \
    SELECT $1, $2, $3 FROM pg_advisory_xact_lock($4) ON CONFLICT DO NOTHING";

// === impl Postgres ===

impl Postgres {
    /// Takes as long as a look at most: a client waits for its answer.
    pub(super) async fn write_body(
        &self,
        id: AttemptId,
        expires_at: Timestamp,
        body: &Bytes,
    ) -> Result<(), StoreError> {
        let written = async {
            self.add_day(day(expires_at)).await?;
            self.write(Operation::Body, async |connection: &Connection| {
                let (id, body) = (&id.as_bytes()[..], &body[..]);
                let expires_at = expires_at.to_system_time();
                let parameters: &[(&(dyn tokio_postgres::types::ToSql + Sync), Type)] = &[
                    (&id, Type::BYTEA),
                    (&expires_at, Type::TIMESTAMPTZ),
                    (&body, Type::BYTEA),
                    (&self.write_lock, Type::INT8),
                ];
                connection.client.execute_typed(PUT, parameters).await
            })
            .await
        };
        let written = timeout(self.settings.timeout, written).await;
        written.unwrap_or_else(|_elapsed| {
            Err(StoreError::Unavailable("it does not store a body in time".to_owned()))
        })?;
        Ok(())
    }

    /// Asks all servers, because a standby may lag behind.
    pub(super) async fn read_body(&self, id: AttemptId) -> Result<Option<Bytes>, StoreError> {
        let at_any_time = Timestamp::from_millis(0);
        if let Ok((Some(body), _)) = self.look_anywhere((id.as_bytes(), at_any_time, None)).await {
            return Ok(Some(body));
        }
        self.write(Operation::Body, async |connection: &Connection| {
            Ok(connection.look((id.as_bytes(), at_any_time, None)).await?.value)
        })
        .await
    }
}
