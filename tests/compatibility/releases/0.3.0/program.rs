//! Uses `Builder::keyless`, with a ledger file that the release wrote.
//!
//! The file has no `key_secret`, so its ids differ from those in the gateway's recordings.

use std::{
    convert::Infallible,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::mpsc,
    time::Duration,
};

use bytes::Bytes;
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use oncegate_tower::{Builder, IdempotencyLayer, RequestBody};
use tower::{Layer, ServiceExt, service_fn};

fn recording(file: &str) -> PathBuf {
    Path::new(crate::HERE).join("releases/0.3.0/layer").join(file)
}

fn builder(file: &Path) -> Builder {
    IdempotencyLayer::builder("checkout")
        .scope(["cookie:sid"])
        .keyless(Duration::from_hours(1))
        .set("allow", ["keyless-bytes", "scope-authorization"])
        .set("idempotency.keyless.unknown", "3650d")
        .file(file)
}

/// Sends a form to a service that responds with `status`. Returns the status that the client gets, and
/// how often the service ran.
async fn buy(once: &IdempotencyLayer, item: &str, status: u16) -> (u16, usize) {
    let (runs, counted) = mpsc::channel();
    let service = once.layer(service_fn(move |_: Request<RequestBody>| {
        runs.send(()).unwrap();
        let response = Response::builder().status(status);
        async move { Ok::<_, Infallible>(response.body(format!("got {status}")).unwrap()) }
    }));
    let request = Request::post("/checkout").header("host", "shop.example.com");
    let body = Full::<Bytes>::from(format!("item={item}"));
    let request = request.header("cookie", "sid=browser-1").body(body).unwrap();
    let (head, body) = service.oneshot(request).await.unwrap().into_parts();
    body.collect().await.unwrap();
    (head.status.as_u16(), counted.try_iter().count())
}

#[tokio::test]
#[ignore = "records the file if it is missing; run it only with the source of the release"]
async fn record() {
    if recording("keyless.id").exists() {
        return;
    }
    fs::create_dir_all(recording("")).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("ledger.redb");
    builder(&file).init().await.unwrap();
    let once = builder(&file).build().await.unwrap();
    assert_eq!(buy(&once, "lost", 502).await, (502, 1));
    let id = once.ledger_id().unwrap();
    once.shutdown().await.unwrap();
    let packed = File::create(recording("keyless.redb.gz")).unwrap();
    let mut packed = GzEncoder::new(packed, Compression::best());
    io::copy(&mut File::open(file).unwrap(), &mut packed).unwrap();
    packed.finish().unwrap();
    fs::write(recording("keyless.id"), id + "\n").unwrap();
}

#[tokio::test]
async fn a_request_without_a_key_that_the_release_left_unknown_does_not_run_again() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("ledger.redb");
    let packed = File::open(recording("keyless.redb.gz")).unwrap();
    io::copy(&mut GzDecoder::new(packed), &mut File::create(&file).unwrap()).unwrap();
    let id = fs::read_to_string(recording("keyless.id")).unwrap();
    let once = builder(&file).ledger_id(id.trim()).build().await.unwrap();
    assert_eq!(buy(&once, "lost", 201).await, (409, 0));
    assert_eq!(buy(&once, "new", 201).await, (201, 1));
    assert_eq!(buy(&once, "new", 200).await, (201, 0));
    once.shutdown().await.unwrap();
}
