//! Protects an axum service without a gateway: its payments are safe to retry.
//!
//! ```console
//! $ cargo run --example axum init   # only once
//! $ cargo run --example axum
//! $ curl -i 127.0.0.1:3000/v1/payments -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-1' -H 'Content-Type: application/json' -d '{"amount": 1999}'
//! $ curl -i 127.0.0.1:3000/v1/payments -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-1' -H 'Content-Type: application/json' -d '{"amount": 1999}'
//! $ curl -i 127.0.0.1:3000/v1/payments -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-1' -H 'Content-Type: application/json' -d '{"amount": 1}'
//! $ curl -i 127.0.0.1:3000/v1/payments -H 'X-Api-Key: shop-1' -H 'Content-Type: application/json' -d '{"amount": 1999}'
//! $ curl 127.0.0.1:3000/v1/payments
//! ```
//!
//! 1. The first request pays: 201.
//! 2. The second gets the same answer, with `idempotent-replayed: true`. This also works after a
//!    restart, because the keys are stored in a file.
//! 3. The third has the same key but another amount: 422.
//! 4. The fourth has no key: 400.
//! 5. The last one prints the number of payments: 1.

#![expect(clippy::print_stdout, reason = "a program for a terminal")]

use std::{
    error::Error,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use axum::{
    Json, Router,
    extract::State,
    routing::{get, post},
};
use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use oncegate::IdempotencyLayer;
use serde_json::{Value, json};

const ADDRESS: &str = "127.0.0.1:3000";

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let file = std::env::temp_dir().join("oncegate-axum-example.redb");
    let builder = IdempotencyLayer::builder("payments").scope(["x-api-key"]).file(&file);
    // At each start, `init` would replace a lost file with an empty one, and retries would run again.
    if std::env::args().nth(1).as_deref() == Some("init") {
        return Ok(builder.init().await?);
    }
    // Authenticate callers outside of this layer, because a replay does not reach the handler.
    let once = builder.build().await?;

    let payments = Arc::new(AtomicU64::new(0));
    let app = Router::new()
        .route("/v1/payments", post(pay).layer(once.clone()))
        .route("/v1/payments", get(count))
        .with_state(payments);

    let listener = tokio::net::TcpListener::bind(ADDRESS).await?;
    println!("listening on http://{ADDRESS}, storing keys in {}", file.display());
    axum::serve(listener, app).with_graceful_shutdown(interrupted()).await?;

    // Payments continue when their client hangs up. Wait until they are finished and stored.
    once.shutdown().await?;
    Ok(())
}

async fn pay(
    State(payments): State<Arc<AtomicU64>>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<(StatusCode, Json<Value>), (StatusCode, String)> {
    let order: Value = serde_json::from_slice(&body)
        .map_err(|error| (StatusCode::BAD_REQUEST, format!("send JSON: {error}\n")))?;
    let number = payments.fetch_add(1, Ordering::Relaxed) + 1;
    // Send this token to your payment provider. It can then refuse requests with a lower one.
    let token = headers.get("idempotency-fencing-token").and_then(|token| token.to_str().ok());
    let payment = json!({ "payment": number, "order": order, "token": token });
    Ok((StatusCode::CREATED, Json(payment)))
}

async fn count(State(payments): State<Arc<AtomicU64>>) -> String {
    format!("{}\n", payments.load(Ordering::Relaxed))
}

async fn interrupted() {
    if let Err(error) = tokio::signal::ctrl_c().await {
        println!("Ctrl-C does not work: {error}");
    }
}
