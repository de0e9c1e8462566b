//! Uses `oncegate-tower` as the tutorial of the release teaches it, with ledger files that the release wrote.
//!
//! They have no `key_secret`, so their keys and references are not encrypted.

use std::{
    convert::Infallible,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::mpsc,
};

use bytes::Bytes;
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use oncegate_tower::{Builder, IdempotencyLayer, RequestBody, UnknownKey};
use tower::{Layer, ServiceExt, service_fn};

/// The names of the recorded files, each with its orders and the statuses that they got.
const LEDGERS: [(&str, &[(&str, u16)]); 2] = [
    ("receipts", &[("paid", 201), ("lost", 502)]),
    ("references", &[("failed", 500), ("found", 502), ("missing", 502)]),
];

const RECEIPT: &str = "idempotency-receipt";

fn recording(file: &str) -> PathBuf {
    Path::new(crate::HERE).join("releases/0.2.0/layer").join(file)
}

fn builder(ledger: &str, file: &Path) -> Builder {
    let builder = IdempotencyLayer::builder("payments")
        .scope(["x-api-key"])
        .key_from(["/order", "optional:/event"])
        .set("idempotency.store_key", true)
        .set("idempotency.references.order", "/order")
        .set("idempotency.retention.completed", "3650d")
        .set("idempotency.retention.unknown", "3650d")
        .file(file);
    // The recording is older than the default of `within`.
    if ledger == "receipts" { builder.set("idempotency.receipts.within", "3649d") } else { builder }
}

/// Sends a payment to a service that responds with `status`. Returns the status and the body that the
/// client gets, and the receipt of each run, which is empty without `receipts`.
async fn pay(once: &IdempotencyLayer, order: &str, status: u16) -> (u16, Bytes, Vec<String>) {
    let (runs, receipts) = mpsc::channel();
    let service = once.layer(service_fn(move |request: Request<RequestBody>| {
        let mut response = Response::builder().status(status);
        let receipt = request.headers().get(RECEIPT);
        runs.send(receipt.map_or("", |it| it.to_str().unwrap()).to_owned()).unwrap();
        if let Some(receipt) = receipt {
            response = response.header(RECEIPT, receipt);
        }
        async move { Ok::<_, Infallible>(response.body(format!("got {status}")).unwrap()) }
    }));
    let request = Request::post("/payments").header("host", "api.example.com");
    let body = Full::<Bytes>::from(format!(r#"{{"order": "{order}"}}"#));
    let request = request.header("x-api-key", "shop-1").body(body).unwrap();
    let (head, body) = service.oneshot(request).await.unwrap().into_parts();
    (head.status.as_u16(), body.collect().await.unwrap().to_bytes(), receipts.try_iter().collect())
}

/// Unpacks a recorded file, and opens it.
async fn restore(ledger: &str, folder: &Path) -> IdempotencyLayer {
    let file = folder.join("ledger.redb");
    let packed = File::open(recording(&format!("{ledger}.redb.gz"))).unwrap();
    io::copy(&mut GzDecoder::new(packed), &mut File::create(&file).unwrap()).unwrap();
    let id = fs::read_to_string(recording(&format!("{ledger}.id"))).unwrap();
    builder(ledger, &file).ledger_id(id.trim()).build().await.unwrap()
}

async fn unknown(once: &IdempotencyLayer, order: &str) -> UnknownKey {
    let page = once.unknown_keys().list(None).await.unwrap();
    assert!(page.unreadable.is_empty(), "{page:?}");
    let key = page.keys.into_iter().find(|key| key.references["order"] == order).unwrap();
    assert_eq!((key.path.as_deref(), &key.key), (Some("/payments"), &Some(format!("{order}/"))));
    key
}

#[tokio::test]
#[ignore = "records the files that are missing; run it only with the source of the release"]
async fn record() {
    fs::create_dir_all(recording("")).unwrap();
    for (ledger, orders) in LEDGERS {
        if recording(&format!("{ledger}.id")).exists() {
            continue;
        }
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("ledger.redb");
        builder(ledger, &file).init().await.unwrap();
        let once = builder(ledger, &file).build().await.unwrap();
        for &(order, status) in orders {
            let (got, _, receipts) = pay(&once, order, status).await;
            assert_eq!((got, receipts.len()), (status, 1));
            if order == "lost" {
                fs::write(recording("lost.receipt"), receipts.concat() + "\n").unwrap();
            }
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
async fn a_retry_carries_the_receipt_that_the_release_sent() {
    let folder = tempfile::tempdir().unwrap();
    let once = restore("receipts", folder.path()).await;
    let receipt = fs::read_to_string(recording("lost.receipt")).unwrap().trim().to_owned();
    assert_eq!(pay(&once, "paid", 200).await, (201, "got 201".into(), vec![]));
    assert_eq!(unknown(&once, "lost").await.attempt, 1);
    assert_eq!(pay(&once, "lost", 200).await, (200, "got 200".into(), vec![receipt]));
    assert_eq!(pay(&once, "lost", 201).await, (200, "got 200".into(), vec![]));
    once.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_service_settles_the_unknown_keys_that_the_release_stored() {
    let folder = tempfile::tempdir().unwrap();
    let once = restore("references", folder.path()).await;
    assert_eq!(pay(&once, "failed", 200).await, (500, "got 500".into(), vec![]));
    assert_eq!(pay(&once, "found", 200).await.0, 409);

    let (keys, found) = (once.unknown_keys(), unknown(&once, "found").await);
    let response = Response::builder().status(202).body(String::from("found")).unwrap();
    keys.resolve(&found.id, found.fencing_token, response, "in the database").await.unwrap();
    assert_eq!(pay(&once, "found", 200).await, (202, "found".into(), vec![]));
    let late = keys.release(&found.id, found.fencing_token, "not paid").await;
    assert_eq!(late.unwrap_err().code(), "key-completed");

    let missing = unknown(&once, "missing").await;
    keys.release(&missing.id, missing.fencing_token, "not paid").await.unwrap();
    assert_eq!(pay(&once, "missing", 200).await, (200, "got 200".into(), vec![String::new()]));
    once.shutdown().await.unwrap();
}
