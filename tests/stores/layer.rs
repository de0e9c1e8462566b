//! Services with the library's layer share their keys through a store.

use oncegate::{Builder, IdempotencyLayer};
use oncegate_testing::{ask, post, service::Service};

use crate::support::{DATABASE, Kind, Store};

on_each_store!(two_services_create_one_ledger_and_run_a_key_once);

fn builder(store: &Store) -> Builder {
    let host = store.servers()[0].to_string();
    let builder = IdempotencyLayer::builder("payments").scope(["x-api-key"]);
    let builder = match store.kind {
        Kind::Postgres => builder.postgres(&format!("postgres://oncegate@{host}/{DATABASE}")),
        Kind::Redis => builder.redis([host], "payments"),
        Kind::Etcd => builder.etcd([host], "/payments"),
        Kind::ZooKeeper => panic!("tests/zookeeper has this test"),
    };
    builder.set("ledger.timeout", "1m").set("idempotency.store_key", true)
}

async fn two_services_create_one_ledger_and_run_a_key_once(kind: Kind) {
    let (store, service) = (Store::single(kind).await, Service::default());
    let builder = builder(&store);
    let pinned = builder.clone().ledger_id(&uuid::Uuid::new_v4().to_string());
    assert!(pinned.init().await.is_err(), "a ledger with an id is never created");

    tokio::try_join!(builder.init(), builder.init()).unwrap();
    let (one, other) = tokio::try_join!(builder.clone().build(), builder.clone().build()).unwrap();
    let (axum, hyper) = (service.with_axum(&one).await, service.with_hyper(&other).await);
    let request = post("k");
    let (first, second) = tokio::join!(ask(axum, &request), ask(hyper, &request));
    assert_eq!((first.status, second.status, service.count()), (200, 200, 1));
    let id = one.ledger_id().unwrap();
    tokio::try_join!(one.shutdown(), other.shutdown()).unwrap();

    let builder = builder.ledger_id(&id);
    builder.init().await.unwrap();
    let restarted = builder.clone().build().await.unwrap();
    let retry = ask(service.with_axum(&restarted).await, &request).await;
    assert!(retry.is_replay());
    assert_eq!((retry.body, service.count()), (first.body, 1));
    let error = builder.scope(["x-tenant-api-key"]).build().await.unwrap_err().to_string();
    assert!(error.contains("another `scope`"), "{error}");
    service.settles_unknown_keys(&restarted).await;
    restarted.shutdown().await.unwrap();
}
