//! An axum service whose payments are safe to retry, with its keys in PostgreSQL.
//!
//! ```console
//! $ export DATABASE_URL=postgres://oncegate@127.0.0.1/oncegate
//! $ cargo run -p oncegate-tower --features postgres --example postgres init   # only once
//! $ cargo run -p oncegate-tower --features postgres --example postgres
//! $ curl -i 127.0.0.1:3000/payments -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-1' -d 1999
//! ```
//!
//! The same request again gets the same response, also from another process. Each start lists the keys
//! whose outcome is unknown.

#![expect(clippy::print_stdout, reason = "a program for a terminal")]

use std::{env, error::Error};

use axum::{Router, http::StatusCode, routing::post};
use oncegate_tower::IdempotencyLayer;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let url = env::var("DATABASE_URL").map_err(|_| "set DATABASE_URL to a postgres:// URL")?;
    let builder = IdempotencyLayer::builder("payments")
        .scope(["x-api-key"])
        .set("idempotency.store_key", true)
        .postgres(&url);
    if env::args().nth(1).as_deref() == Some("init") {
        return Ok(builder.init().await?);
    }
    let once = builder.build().await?;

    for key in once.unknown_keys().list(None).await?.keys {
        println!("unknown: {:?}, id {}, token {}", key.key, key.id, key.fencing_token);
    }

    // Authenticate callers outside of this layer, because a replay does not reach the handler.
    let app = Router::new().route("/payments", post(pay)).layer(once.clone());
    let address = env::var("ADDRESS").unwrap_or_else(|_| "127.0.0.1:3000".to_owned());
    let listener = tokio::net::TcpListener::bind(address).await?;
    println!("listening on http://{}", listener.local_addr()?);
    let interrupted = async { drop(tokio::signal::ctrl_c().await) };
    axum::serve(listener, app).with_graceful_shutdown(interrupted).await?;
    once.shutdown().await?;
    Ok(())
}

async fn pay(amount: String) -> (StatusCode, String) {
    println!("charging {amount}");
    (StatusCode::CREATED, format!("paid {amount}\n"))
}
