//! Uses the layer as the documentation of the release teaches it, with ledger files that the release wrote.

use std::{
    convert::Infallible,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use axum::{Router, routing::post};
use bytes::Bytes;
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use oncegate::{Builder, Claims, Error, Idempotency, IdempotencyLayer, RequestBody, ResponseBody};
use serde_json::json;
use tower::{Layer, ServiceExt, service_fn};

/// The names of the recorded files. Each has a `builder`.
const LEDGERS: [&str; 2] = ["headers", "claims"];

/// Only the first caller sends the optional header.
const CALLERS: [&str; 2] = ["shop-1", "shop-2"];

fn recording(file: &str) -> PathBuf {
    Path::new(crate::HERE).join("releases/e9ff9d30/layer").join(file)
}

fn builder(ledger: &str, file: &Path) -> Builder {
    let builder = IdempotencyLayer::builder("payments")
        .file(file)
        .set("idempotency.retention.completed", "3650d");
    if ledger == "headers" {
        return builder.scope(["x-api-key", "optional:stripe-account"]);
    }
    builder
        .scope(["claim:account"])
        .key_from(["/order"])
        .methods(["POST", "PUT"])
        .set("key_secret", "the-secret-of-this-recording")
        .set("answer_secrets", vec!["dGhlIG5ld2VyIHNlY3JldCwgb25seSBmb3IgdGVzdHM="])
}

fn payment(ledger: &str, caller: &str, amount: u32) -> Request<Full<Bytes>> {
    let mut request = Request::post("/payments").header("host", "api.example.com");
    if ledger == "claims" {
        request = request.extension(Claims::new().with("account", caller));
    } else {
        request = request.header("x-api-key", caller).header("idempotency-key", "order-1");
    }
    if caller == CALLERS[0] {
        request = request.header("stripe-account", "account-1");
    }
    request.body(Full::from(format!(r#"{{"order": "order-1", "amount": {amount}}}"#))).unwrap()
}

/// Returns the status and the body of the response, and how often the request ran.
async fn pay(
    once: &IdempotencyLayer,
    request: Request<Full<Bytes>>,
    receipt: &'static str,
) -> (u16, Bytes, usize) {
    let executions = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&executions);
    let service: Idempotency<_> = once.layer(service_fn(move |_: Request<RequestBody>| {
        counter.fetch_add(1, Ordering::Relaxed);
        async move { Ok::<_, Infallible>(Response::new(receipt.to_owned())) }
    }));
    let response: Response<ResponseBody<String>> = service.oneshot(request).await.unwrap();
    let status = response.status().as_u16();
    let body = response.into_body().collect().await.unwrap().to_bytes();
    (status, body, executions.load(Ordering::Relaxed))
}

/// Unpacks a recorded file, and returns a builder that accepts only that ledger.
fn restore(ledger: &str, folder: &Path) -> Builder {
    let file = folder.join("ledger.redb");
    let packed = File::open(recording(&format!("{ledger}.redb.gz"))).unwrap();
    io::copy(&mut GzDecoder::new(packed), &mut File::create(&file).unwrap()).unwrap();
    let id = fs::read_to_string(recording(&format!("{ledger}.id"))).unwrap();
    builder(ledger, &file).ledger_id(id.trim())
}

#[tokio::test]
#[ignore = "records the files that are missing; run it only with the source of the release"]
async fn record() {
    fs::create_dir_all(recording("")).unwrap();
    for ledger in LEDGERS.into_iter().filter(|it| !recording(&format!("{it}.id")).exists()) {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("ledger.redb");
        builder(ledger, &file).init().await.unwrap();
        let once = builder(ledger, &file).build().await.unwrap();
        for caller in CALLERS {
            let paid = pay(&once, payment(ledger, caller, 5), caller).await;
            assert_eq!(paid, (200, caller.into(), 1));
        }
        let id = once.ledger_id().unwrap();
        once.shutdown().await.unwrap();
        let packed = File::create(recording(&format!("{ledger}.redb.gz"))).unwrap();
        let mut packed = GzEncoder::new(packed, Compression::best());
        io::copy(&mut File::open(file).unwrap(), &mut packed).unwrap();
        packed.finish().unwrap();
        fs::write(recording(&format!("{ledger}.id")), id + "\n").unwrap();
    }
}

#[tokio::test]
async fn the_layer_finds_the_keys_that_the_release_stored() {
    for ledger in LEDGERS {
        let folder = tempfile::tempdir().unwrap();
        let builder = restore(ledger, folder.path());
        // The second start reads whatever the first one has migrated.
        for new_caller in ["shop-3", "shop-4"] {
            let once = builder.clone().build().await.unwrap();
            for caller in CALLERS {
                let retry = pay(&once, payment(ledger, caller, 5), "again").await;
                assert_eq!(retry, (200, caller.into(), 0), "{ledger}");
                assert_eq!(pay(&once, payment(ledger, caller, 6), "again").await.0, 422);
            }
            let new = pay(&once, payment(ledger, new_caller, 5), "new").await;
            assert_eq!(new, (200, "new".into(), 1), "{ledger}");
            once.shutdown().await.unwrap();
        }
    }
}

#[tokio::test]
async fn the_layer_refuses_other_key_rules_than_the_release_stored() {
    for ledger in LEDGERS {
        let folder = tempfile::tempdir().unwrap();
        let same = restore(ledger, folder.path());
        for (setting, value) in [
            ("idempotency.scope", json!(["authorization"])),
            ("idempotency.header", json!("x-payment-key")),
            ("idempotency.namespace", json!("refunds")),
            ("methods", json!(["PATCH"])),
            ("key_secret", json!("another-secret-of-this-recording")),
        ] {
            let allowed = same.clone().set("allow", "scope-authorization");
            let other = allowed.set(setting, value).build().await;
            let refusal = other.err().map_or_default(|error| error.to_string());
            assert!(refusal.contains("rebind"), "{ledger}, {setting}: {refusal}");
        }
        same.build().await.unwrap().shutdown().await.unwrap();
    }
}

/// Calls the methods with type parameters, whose types `cargo semver-checks` doesn't compare.
#[expect(dead_code, reason = "it only has to compile")]
async fn serve(url: &str, hosts: Vec<String>) -> Result<Router, Error> {
    let builder = IdempotencyLayer::builder("payments")
        .scope(vec![String::from("x-api-key")])
        .set("limits.max_in_flight", 500)
        .file(PathBuf::from("keys.redb"))
        .zookeeper(["zk1:2181"], "/payments")
        .redis(&hosts, "payments")
        .etcd(hosts, "/payments")
        .postgres(url);
    builder.init().await?;
    let once = tokio::spawn(builder.build()).await.unwrap()?;
    Ok(Router::new().route("/payments", post(async || "paid")).layer(once))
}
