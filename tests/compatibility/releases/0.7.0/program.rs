//! Gives the layer the setting `circuit_breaker`. It stores nothing, so this program needs no ledger file.

use oncegate_tower::IdempotencyLayer;

#[tokio::test]
async fn the_layer_accepts_a_circuit_breaker() {
    let folder = tempfile::tempdir().unwrap();
    let builder = IdempotencyLayer::builder("payments")
        .scope(["x-api-key"])
        .set("idempotency.circuit_breaker", true)
        .file(folder.path().join("ledger.redb"));
    builder.build().await.unwrap().shutdown().await.unwrap();
}
