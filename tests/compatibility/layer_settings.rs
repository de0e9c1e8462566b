//! Gives the layer settings that the other tests give only to the gateway.

use std::{convert::Infallible, sync::mpsc, time::Duration};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use oncegate_tower::{IdempotencyLayer, RequestBody};
use tower::{Layer, ServiceExt, service_fn};

/// Sends a form with `step` in a header that the layer doesn't list. Returns how often the service ran.
async fn send(once: &IdempotencyLayer, step: &str) -> usize {
    let (runs, counted) = mpsc::channel();
    let service = once.layer(service_fn(move |_: Request<RequestBody>| {
        runs.send(()).unwrap();
        let response = Response::builder().status(201);
        async move { Ok::<_, Infallible>(response.body("done".to_owned()).unwrap()) }
    }));
    let request = Request::post("/checkout").header("host", "shop.example.com");
    let request = request.header("cookie", "sid=browser-1").header("x-step", step);
    let request = request.body(Full::<Bytes>::from("item=7")).unwrap();
    let (head, body) = service.oneshot(request).await.unwrap().into_parts();
    body.collect().await.unwrap();
    assert_eq!(head.status.as_u16(), 201);
    counted.try_iter().count()
}

#[tokio::test]
async fn a_payment_runs_once_after_a_validation_with_the_same_body() {
    let folder = tempfile::tempdir().unwrap();
    let builder = IdempotencyLayer::builder("checkout")
        .scope(["cookie:sid"])
        .keyless(Duration::from_hours(1))
        .set("allow", ["keyless-bytes", "scope-authorization"])
        .set("idempotency.keyless.other_headers", "compare")
        .file(folder.path().join("ledger.redb"));
    builder.init().await.unwrap();
    let once = builder.build().await.unwrap();
    assert_eq!(send(&once, "validate").await, 1);
    assert_eq!(send(&once, "pay").await, 1);
    assert_eq!(send(&once, "pay").await, 0);
    once.shutdown().await.unwrap();
}

#[tokio::test]
async fn the_layer_accepts_a_circuit_breaker() {
    let folder = tempfile::tempdir().unwrap();
    let builder = IdempotencyLayer::builder("payments")
        .scope(["x-api-key"])
        .set("idempotency.circuit_breaker", true)
        .file(folder.path().join("ledger.redb"));
    builder.init().await.unwrap();
    builder.build().await.unwrap().shutdown().await.unwrap();
}
