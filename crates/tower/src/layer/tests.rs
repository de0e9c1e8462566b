//! What a layer does in the background, with a clock that the public builder can't set.

use std::{convert::Infallible, time::Duration};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use oncegate_core::domain::Clock;
use tokio::time;
use tower::{Layer, ServiceExt, service_fn};

use super::{Builder, IdempotencyLayer};
use crate::common::Surroundings;

async fn open_a_month_ago(builder: &Builder) -> IdempotencyLayer {
    let then = Clock::system().wall().before(Duration::from_hours(30 * 24));
    let around = Surroundings { clock: Clock::following_tokio(then), ..Surroundings::REAL };
    let settings = builder.options.read(&builder.name).unwrap();
    IdempotencyLayer::open(&settings, &around).await.unwrap()
}

async fn lose_a_response(layer: &IdempotencyLayer) {
    let lose = service_fn(|_| async {
        Ok::<_, Infallible>(Response::builder().status(504).body(Full::<Bytes>::default()).unwrap())
    });
    let request = Request::post("/pay").header("x-api-key", "a").header("idempotency-key", "k");
    let request = request.body(Full::<Bytes>::default()).unwrap();
    assert_eq!(layer.layer(lose).oneshot(request).await.unwrap().status(), 504);
}

#[tokio::test]
async fn a_previous_secret_stays_for_a_retention_after_an_old_key_was_resolved() {
    let folder = tempfile::tempdir().unwrap();
    let old =
        IdempotencyLayer::builder("pay").scope(["x-api-key"]).file(folder.path().join("keys"));
    old.init().await.unwrap();
    let new = old.clone().set("key_secret", "correct-horse-battery");
    let both = new.clone().set("previous_key_secret", "none");
    let layer = open_a_month_ago(&old).await;
    lose_a_response(&layer).await;
    layer.shutdown().await.unwrap();
    open_a_month_ago(&both).await.shutdown().await.unwrap();
    let error = new.rebind().await.unwrap_err().to_string();
    assert!(error.contains("has an unknown key"), "{error}");

    let layer = both.build().await.unwrap();
    // Paused time moves on only when the census has nothing left to do.
    time::pause();
    time::sleep(Duration::from_millis(10)).await;
    time::resume();
    let key = layer.unknown_keys().list(None).await.unwrap().keys.remove(0);
    let paid = Response::builder().status(201).body("paid").unwrap();
    layer.unknown_keys().resolve(&key.id, key.fencing_token, paid, "found").await.unwrap();
    layer.shutdown().await.unwrap();

    let error = new.rebind().await.unwrap_err().to_string();
    assert!(error.contains("can have keys under its old ids until"), "{error}");
}
