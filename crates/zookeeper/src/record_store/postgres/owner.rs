//! Reads which deployment has claimed the store.

use tokio_postgres::Client;
use uuid::Uuid;

use crate::record_store::Binding;

pub(super) async fn read(client: &Client) -> Result<Option<Binding>, tokio_postgres::Error> {
    let row = client.query_typed_one("SELECT id, deployment FROM oncegate.store", &[]).await?;
    let (store, deployment): (Uuid, Option<Uuid>) = (row.try_get(0)?, row.try_get(1)?);
    Ok(deployment.map(|deployment| Binding { deployment, store }))
}
