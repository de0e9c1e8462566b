//! Recognizes other databases that speak the protocol of PostgreSQL.

use tokio_postgres::Client;

use super::error::{Explanation, Failure, Purpose, explained};

/// Each with a part of its `version()`.
const UNSUPPORTED: [(&str, &str); 2] = [("CockroachDB", "CockroachDB"), ("YugabyteDB", "-YB-")];

/// Fails for a database that is known not to be PostgreSQL. Ask this first, because such a database
/// can refuse any other question.
pub async fn ensure_postgres(client: &Client, purpose: Purpose, host: &str) -> Result<(), Failure> {
    let row = client.query_typed_one("SELECT version()", &[]).await;
    let version = row.and_then(|row| row.try_get::<_, String>(0));
    let version = version.map_err(|error| explained(purpose, host, &error))?;
    match UNSUPPORTED.iter().find(|(_, mark)| version.contains(mark)) {
        Some((product, _)) => Err(Failure::Unusable(Explanation::new(
            format!("{host} runs {product}, which is not supported"),
            "use PostgreSQL",
        ))),
        None => Ok(()),
    }
}
