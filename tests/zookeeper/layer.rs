//! Services with the library's layer share their keys through ZooKeeper.

use std::time::Duration;

use oncegate::IdempotencyLayer;
use oncegate_testing::{ask, post, service::Service, soon};

use crate::support::Ensemble;

#[tokio::test]
async fn a_key_runs_once_in_two_services_that_agree_on_their_rules() {
    let (ensemble, service) = (Ensemble::shared().await, Service::default());
    let root = format!("/layer-{}", uuid::Uuid::new_v4());
    let builder = IdempotencyLayer::builder("payments")
        .scope(["x-api-key"])
        .zookeeper(ensemble.servers().iter().map(ToString::to_string), &root)
        .set("idempotency.store_key", true)
        .set("ledger.timeout", "1m")
        .set("ledger.zookeeper.session_timeout", "30s")
        .set("ledger.zookeeper.tick_time", "500ms");
    builder.init().await.unwrap();
    let old = builder.clone().build().await.unwrap();
    let builder = builder.ledger_id(&old.ledger_id().unwrap()).methods(["POST", "PATCH", "PUT"]);
    let new = builder.clone().build().await.unwrap();
    let (axum, hyper) = (service.with_axum(&old).await, service.with_hyper(&new).await);

    let request = post("k");
    let (one, other) = tokio::join!(ask(axum, &request), ask(hyper, &request));
    assert_eq!((one.status, other.status, service.count()), (200, 200, 1));
    let error = builder.scope(["x-tenant-api-key"]).build().await.unwrap_err().to_string();
    assert!(error.contains("another `scope`"), "{error}");

    soon("the old layer refuses what only the new one protects", async {
        while ask(axum, &post("put").method("PUT")).await.status != 503 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
    assert!(ask(axum, &request).await.is_replay());
    service.settles_unknown_keys(&new).await;
    old.shutdown().await.unwrap();
    new.shutdown().await.unwrap();
}
